package main

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/script"
	"github.com/streambus/streambus/loadscript/internal/script/sandbox"
)

const testLong = `Runs the functions named test_… in the given …_test.star files, or in all such files under the given directories
(default: the current directory). Tests inspect the plans of scripts and do not use the network.

  def test_short_spike():
      p = plan("spike.star", duration = "1m")
      assert.eq(p.duration, dur("1m"))
      assert.true(p.peak_rate <= 10000, msg = "the spike is too high")

plan(SCRIPT, **PARAMETERS) returns records, duration, peak_rate, bytes, fault_times and scenarios. Each scenario has
the same totals, plus name, stages, thresholds and verify. assert has eq, ne, true, contains and fails.
The exit code is 0 if all tests pass and 107 otherwise.`

func newTest(stdout, stderr io.Writer) *cobra.Command {
	var run string
	var allowRead []string
	var asJSON, verbose bool
	cmd := &cobra.Command{
		Use: "test [FILE | DIR]…", Short: "Run script tests", Long: testLong,
		Example: `  loadscript test
  loadscript test scripts --run spike -v`,
		RunE: func(cmd *cobra.Command, args []string) error {
			only, err := regexp.Compile(run)
			if err != nil {
				return usagef("--run %s: %v", run, err)
			}
			files, err := testFiles(args)
			if err != nil {
				return err
			}
			return runTests(cmd.Context(), files, allowRead, only, asJSON, verbose, stdout, stderr)
		},
	}
	cmd.Flags().StringVar(&run, "run", "", "run only tests whose names match this `pattern`")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the results as JSON")
	cmd.Flags().BoolVarP(&verbose, "verbose", "v", false, "list every test")
	addAllowRead(cmd.Flags(), &allowRead)
	return cmd
}

// testFiles returns the test files that the arguments name or contain.
func testFiles(args []string) ([]string, error) {
	if len(args) == 0 {
		args = []string{"."}
	}
	var files []string
	for _, a := range args {
		st, err := os.Stat(a)
		switch {
		case err != nil:
			return nil, usagef("%s: no such file or directory", a)
		case !st.IsDir() && !strings.HasSuffix(a, script.TestSuffix):
			return nil, usagef("%s is not a test file: the name must end in %s", a, script.TestSuffix)
		case !st.IsDir():
			files = append(files, a)
			continue
		}
		err = filepath.WalkDir(a, func(path string, d fs.DirEntry, err error) error {
			if err == nil && !d.IsDir() && strings.HasSuffix(path, script.TestSuffix) {
				files = append(files, path)
			}
			return err
		})
		if err != nil {
			return nil, usagef("%v", err)
		}
	}
	if len(files) == 0 {
		return nil, usagef("no *%s files in %s", script.TestSuffix, strings.Join(args, ", "))
	}
	return files, nil
}

// fileTests holds the results of one test file.
type fileTests struct {
	File   string              `json:"file"`
	Tests  []script.TestResult `json:"tests"`
	Errors script.Errors       `json:"errors,omitempty"` // errors in the file itself
}

func runTests(ctx context.Context, files, allowRead []string, only *regexp.Regexp, asJSON, verbose bool, stdout, stderr io.Writer) error {
	worst := plan.ExitPass
	all := []fileTests{}
	for _, file := range files {
		results, err := sandbox.ReadTests(ctx, script.Options{Path: file, Print: stderr, AllowRead: allowRead}, only)
		diags, wrong := err.(script.Errors)
		if err != nil && !wrong {
			return loadError(ctx, file, err, stderr)
		}
		f := fileTests{File: file, Tests: results, Errors: diags}
		all = append(all, f)
		if f.failed() {
			worst = plan.ExitScript
		}
		if !asJSON {
			f.print(stdout, verbose)
		}
	}
	if asJSON {
		if err := writeJSON(stdout, all); err != nil {
			return err
		}
	}
	if worst != plan.ExitPass {
		return &exit{code: worst}
	}
	return nil
}

func (f fileTests) failed() bool {
	for _, t := range f.Tests {
		if len(t.Failures) > 0 {
			return true
		}
	}
	return len(f.Errors) > 0
}

func (f fileTests) print(w io.Writer, verbose bool) {
	if len(f.Errors) > 0 {
		f.Errors.Print(w)
		fmt.Fprintf(w, "FAIL  %s\n", f.File)
		return
	}
	bad := 0
	for _, t := range f.Tests {
		switch {
		case len(t.Failures) > 0:
			bad++
			fmt.Fprintf(w, "FAIL  %s: %s\n", f.File, t.Name)
			for _, d := range t.Failures {
				script.Errors{d}.Print(w)
			}
		case verbose:
			fmt.Fprintf(w, "ok    %s: %s\n", f.File, t.Name)
		}
	}
	switch {
	case bad > 0:
		fmt.Fprintf(w, "FAIL  %s: %d of %d tests\n", f.File, bad, len(f.Tests))
	case len(f.Tests) == 0:
		fmt.Fprintf(w, "ok    %s: no tests to run\n", f.File)
	default:
		fmt.Fprintf(w, "ok    %s: %d tests\n", f.File, len(f.Tests))
	}
}
