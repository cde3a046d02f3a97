package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"unicode"

	"github.com/bazel-contrib/buildtools/v10/build"
	"github.com/rogpeppe/go-internal/diff"
	"github.com/spf13/cobra"

	"github.com/streambus/streambus/internal/textfile"
	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/script"
)

// formatFlags mirror gofmt's flags.
type formatFlags struct{ list, diff, write bool }

func newFmt(stdin io.Reader, stdout, stderr io.Writer) *cobra.Command {
	var f formatFlags
	cmd := &cobra.Command{
		Use: "fmt [FILE | DIR]…", Short: "Format scripts",
		Long: `Formats scripts in buildifier style. By default it prints the result to stdout; -l lists the files that would change,
-d shows a diff, and only -w modifies files. Without arguments it reads stdin. A file is left unchanged, and the exit
code is 107, if it has a syntax error or if the formatted text would not be the same program.
With -l or -d, the exit code is 99 if a file would change.`,
		Example: `  loadscript fmt -w scripts
  loadscript fmt -d scripts/spike.star`,
		RunE: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				if f.write {
					return usagef("-w needs files: stdin cannot be written back")
				}
				text, err := io.ReadAll(stdin)
				if err != nil {
					return err
				}
				return exitWith(f.one("stdin", text, stdout, stderr))
			}
			files, err := scriptFiles(args)
			if err != nil {
				return err
			}
			return f.all(files, stdout, stderr)
		},
	}
	flags := cmd.Flags()
	flags.BoolVarP(&f.list, "list", "l", false, "list the files that would change")
	flags.BoolVarP(&f.diff, "diff", "d", false, "show a diff of the changes")
	flags.BoolVarP(&f.write, "write", "w", false, "rewrite the files in place")
	return cmd
}

// scriptFiles returns the named files, and all scripts under the named directories.
func scriptFiles(args []string) ([]string, error) {
	var files []string
	for _, a := range args {
		st, err := os.Stat(a)
		if err != nil {
			return nil, usagef("%s: no such file or directory", a)
		}
		if !st.IsDir() {
			files = append(files, a)
			continue
		}
		err = filepath.WalkDir(a, func(path string, d fs.DirEntry, err error) error {
			if err == nil && !d.IsDir() && strings.HasSuffix(path, ".star") {
				files = append(files, path)
			}
			return err
		})
		if err != nil {
			return nil, usagef("%v", err)
		}
	}
	return files, nil
}

func (f *formatFlags) all(files []string, stdout, stderr io.Writer) error {
	worst := plan.ExitPass
	for _, path := range files {
		text, err := os.ReadFile(path)
		if err != nil {
			return &exit{code: plan.ExitConfig, msg: err.Error()}
		}
		worst = plan.Worse(worst, f.one(path, text, stdout, stderr))
	}
	return exitWith(worst)
}

// exitWith returns the error for an exit code whose reason has been printed, or nil for success.
func exitWith(code plan.ExitCode) error {
	if code == plan.ExitPass {
		return nil
	}
	return &exit{code: code}
}

// one formats one text, and prints or writes what the flags ask for.
func (f *formatFlags) one(name string, text []byte, stdout, stderr io.Writer) plan.ExitCode {
	formatted, problems := format(name, text)
	if problems != nil {
		problems.Print(stderr)
		return plan.ExitScript
	}
	changed := !bytes.Equal(text, formatted)
	switch {
	case f.list && changed:
		fmt.Fprintln(stdout, name)
	case f.diff && changed:
		stdout.Write(diff.Diff(name, text, name+" formatted", formatted))
	case !f.list && !f.diff && !f.write:
		stdout.Write(formatted)
	}
	switch {
	case changed && f.write:
		if err := writeBack(name, formatted); err != nil {
			output.Printf(stderr, "loadscript: %v\n", err)
			return plan.ExitInternal
		}
	case changed && (f.list || f.diff):
		return plan.ExitThreshold
	}
	return plan.ExitPass
}

// format formats like buildifier, without its Bazel-specific rewrites. Buildifier has a parser of its own, so format
// returns a result only if the interpreter's parser reads it as the same program.
func format(name string, src []byte) ([]byte, script.Errors) {
	src = textfile.ToUTF8(src) // decode as run does
	if problems, ok := errors.AsType[script.Errors](script.CheckSyntax(name, src)); ok {
		return nil, problems
	}
	lines := strings.Split(string(src), "\n")
	refuse := func(line int, why string) script.Errors {
		line = min(max(line, 1), len(lines))
		return script.Errors{{Pos: plan.Pos{File: name, Line: line, Column: 1}, Width: 1,
			Source: strings.TrimSuffix(lines[line-1], "\r"), Message: "not formatted: " + why}}
	}

	// A pattern such as lib/* also matches schemas and samples. They are valid Starlark, but its style breaks them.
	if !strings.HasSuffix(name, ".star") && json.Valid(src) {
		return nil, refuse(1, "this is JSON, not a script")
	}

	// Buildifier takes no tab for indentation, and no CRLF after a backslash.
	file, err := build.ParseDefault(name, script.IndentWithSpaces(bytes.ReplaceAll(src, []byte("\r\n"), []byte("\n"))))
	if err != nil {
		where, _ := errors.AsType[build.ParseError](err)
		return nil, refuse(where.Pos.Line, "the syntax is valid, but the formatter does not support it")
	}
	build.Walk(file, func(e build.Expr, _ []build.Expr) { keepNonASCII(e) })
	formatted := build.FormatWithoutRewriting(file)
	if line, same := script.SameProgram(src, formatted); !same {
		return nil, refuse(line, "the formatter would change the meaning of the script")
	}
	return formatted, nil
}

// keepNonASCII gives a non-ASCII string in single quotes its double quotes. Buildifier would otherwise quote it again,
// with octal escapes that the interpreter forbids.
func keepNonASCII(e build.Expr) {
	s, ok := e.(*build.StringExpr)
	if !ok || !strings.HasPrefix(s.Token, "'") || strings.Contains(s.Value, `"`) {
		return
	}
	if strings.ContainsFunc(s.Value, func(r rune) bool { return r > unicode.MaxASCII }) {
		quotes := `"`
		if s.TripleQuote {
			quotes = `"""`
		}
		s.Token = quotes + s.Token[len(quotes):len(s.Token)-len(quotes)] + quotes
	}
}

// writeBack replaces a file atomically and keeps its permissions.
func writeBack(path string, text []byte) error {
	path, err := filepath.EvalSymlinks(path) // replace the target, not the link
	if err != nil {
		return err
	}
	st, err := os.Stat(path)
	if err != nil {
		return err
	}
	tmp, err := os.CreateTemp(filepath.Dir(path), ".fmt-*")
	if err != nil {
		return err
	}
	defer os.Remove(tmp.Name())
	_, err = tmp.Write(text)
	err = errors.Join(err, tmp.Chmod(st.Mode().Perm()), tmp.Sync(), tmp.Close())
	if err != nil {
		return err
	}
	return os.Rename(tmp.Name(), path)
}
