// Record runs Go benchmarks, preceded by "# key: value" comments that describe the commit and the machine. With -record
// it saves the output in bench/results; no other program writes there.
//
//	go run ./bench/record -name storage [-record] -- <arguments of go test>
//	go run ./bench/record -name load [-record] -exec -- <program and arguments>
//	go run ./bench/record -space 25GB
//
// Each suite's outputs for the current commit are saved in bin/benchmarks, for reports, even if it fails part-way. The
// benchmarks get a temporary directory on a disk, which is removed afterwards; set TMPDIR to choose the disk to
// measure. A suite does not start unless that disk has -space free; without a command, record checks only that.
// Use benchstat or tools/benchreport to evaluate the results.
package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/bench/internal/command"
	"github.com/streambus/streambus/bench/support/checks"
	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/internal/tempdir"
)

const (
	recordedDir = "bench/results"
	incomplete  = "# incomplete: " // starts the output of a suite that failed
)

func main() { command.Main("record", run) }

// request is the parsed command line.
type request struct {
	name    string // suite name, used in the file name
	dir     string // where to record results; empty to not record
	last    string // where to save the latest output of each suite
	brief   bool   // print progress instead of figures
	list    bool   // the benchmarks can list themselves
	program bool   // command is not go test
	summary string // command that tabulates the saved output; may be empty
	space   int64  // free bytes that the suite needs
	command []string
}

func parse(args []string, errs io.Writer) (q request, err error) {
	f := flag.NewFlagSet("record", flag.ContinueOnError)
	f.SetOutput(errs)
	f.StringVar(&q.name, "name", "", "name of the suite, as in bench/results/DATE-NAME-COMMIT.txt")
	keep := f.Bool("record", false, "save the output in -dir")
	f.StringVar(&q.dir, "dir", recordedDir, "directory for recorded results")
	f.StringVar(&q.last, "last", "bin/benchmarks", "directory for the latest output of each suite")
	f.BoolVar(&q.brief, "brief", false, "print progress instead of the results, unless standard output alone is redirected")
	f.StringVar(&q.summary, "summary", "", "command to run at the end, with the saved output as its last argument")
	f.BoolVar(&q.list, "list", false, "count the benchmarks first, in a run with BENCH_LIST=1")
	f.BoolVar(&q.program, "exec", false, "the arguments are a program to run, not arguments of go test")
	space := f.String("space", "", "free disk space that the suite needs, by default 1GiB; several sizes, separated by spaces, add up")
	if err := f.Parse(args); err != nil {
		return q, err
	}
	for size := range strings.FieldsSeq(cmp.Or(*space, "1GiB")) {
		n, err := checks.ParseBytes(size)
		if err != nil {
			return q, fmt.Errorf("-space: %w", err)
		}
		q.space += n
	}
	if *space != "" && q.name == "" && f.NArg() == 0 {
		return q, nil
	}
	if q.command = f.Args(); q.name == "" || strings.ContainsAny(q.name, "/ ") || len(q.command) == 0 {
		return q, fmt.Errorf("want -name NAME (no slash, no space) and, after --, the arguments of go test")
	}
	if !q.program {
		q.command = append([]string{"go", "test"}, q.command...)
	}
	if !*keep {
		q.dir = ""
	}
	return q, nil
}

func run(ctx context.Context, args []string, out, errs io.Writer) error {
	q, err := parse(args, errs)
	if err != nil {
		return err
	}
	parent := tempdir.OnDisk()
	if err := requireSpace(parent, q.space); err != nil || q.command == nil {
		return err
	}
	tmp, err := os.MkdirTemp(parent, "streambus-bench-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(tmp) }()
	checkout, err := os.Getwd()
	if err != nil {
		return err
	}
	checks.AwaitIdle(ctx)
	c := describe(ctx, tmp, q.space)
	c.set("command", strings.ReplaceAll(commandLine(q.command), checkout+"/", "$PWD/")) // so that it runs in any checkout
	var kept bytes.Buffer
	shown := out
	if q.brief && !feedsProgram(out, errs) {
		width := cmp.Or(columns.Of(out), 120)
		shown = &progress{out: out, counts: !q.program, expected: q.expectedCases(ctx)}
		fmt.Fprint(errs, columns.Wrap("Preflight: ", c.value("preflight"), width))
	}
	both := io.MultiWriter(shown, &kept)
	fmt.Fprintf(errs, "Running the %s suite in %s\n", q.name, parent)
	if _, err := io.WriteString(both, c.String()); err != nil {
		return err
	}
	failure := execute(ctx, q.command, tmp, both, errs)
	err = q.save(kept.Bytes(), c.value("commit"), failure, errs)
	if q.summary != "" && resultLine.Match(kept.Bytes()) && ctx.Err() == nil {
		err = errors.Join(err, execute(ctx, append(strings.Fields(q.summary), q.lastFile()), tmp, out, errs))
	}
	return err
}

// requireSpace fails unless dir has need bytes free.
func requireSpace(dir string, need int64) error {
	if _, err := os.Stat(dir); err != nil {
		return fmt.Errorf("%w; set TMPDIR to a directory on the disk to measure", err)
	}
	if r, _ := checks.DiskSpace(dir, need); !r.Passed {
		return fmt.Errorf("the benchmarks need %s of free disk space, but %s has %s; free some, or set TMPDIR to a larger disk "+
			"(or raise VOLUME_SIZE); if the selected cases need less, say so with NEED_SPACE=SIZE", humanize.Bytes(need), dir, r.Current)
	}
	return nil
}

// commandLine joins a command's arguments, and quotes those that contain spaces.
func commandLine(args []string) string {
	words := slices.Clone(args)
	for i, w := range words {
		if strings.Contains(w, " ") {
			words[i] = strconv.Quote(w)
		}
	}
	return strings.Join(words, " ")
}

// lastFile returns the path of the suite's latest output.
func (q *request) lastFile() string { return filepath.Join(q.last, q.name+".txt") }

// save stores the output of a suite that ended with failure, which may be nil. A failed suite is never recorded.
func (q *request) save(output []byte, commit string, failure error, errs io.Writer) error {
	switch measured := resultLine.Match(output); {
	case !measured && failure != nil:
		return fmt.Errorf("%w; nothing is recorded", failure)
	case !measured:
		return errors.New("no benchmark was run, so nothing is recorded; list them with go test -list . PACKAGE, and note that each / in BENCH starts a sub-benchmark pattern")
	case failure != nil:
		output = append(fmt.Appendf(nil, "%s%v\n", incomplete, failure), output...)
	}
	last := q.lastFile()
	if err := q.replaceLast(output); err != nil {
		return errors.Join(failure, err)
	}
	if failure != nil {
		return fmt.Errorf("%w; the other results are in %s, and are not recorded", failure, last)
	}
	if q.dir == "" {
		fmt.Fprintf(errs, "Saved in %s; RECORD=1 would also record it.\n", last)
		return nil
	}
	name, err := keep(q.dir, fmt.Sprintf("%s-%s-%s", time.Now().UTC().Format(time.DateOnly), q.name, commit), output)
	if err == nil {
		fmt.Fprintln(errs, "Recorded in", name)
	}
	return err
}

// commitLine matches the commit of an output, without -dirty: changes that are undone must not have cost any rounds.
var commitLine = regexp.MustCompile(`(?m)^# commit: [0-9a-f]+`)

// replaceLast saves a suite's latest output. The previous one stays as NAME.earlier.txt or NAME.earlier-N.txt, so that
// reports pool them, until the suite runs on another commit.
func (q *request) replaceLast(output []byte) error {
	stem, previous := q.name+".earlier", []byte(read(q.lastFile()))
	err := os.MkdirAll(q.last, 0o755)
	if id := commitLine.Find(previous); id != nil && bytes.Equal(id, commitLine.Find(output)) {
		_, err = keep(q.last, stem, previous)
	} else {
		outdated, _ := filepath.Glob(filepath.Join(q.last, stem+"*.txt")) // a bad pattern matches nothing
		for _, name := range outdated {
			err = errors.Join(err, os.Remove(name))
		}
	}
	if err != nil {
		return err
	}
	return os.WriteFile(q.lastFile(), output, 0o644)
}

// execute runs the benchmarks.
func execute(ctx context.Context, args []string, tmp string, out, errs io.Writer) error {
	// testing.TB.TempDir prefers GOTMPDIR to TMPDIR. Only the go command keeps it, since TMPDIR may be mounted noexec.
	if len(args) > 1 && args[0] == "go" && args[1] == "test" {
		args = slices.Insert(slices.Clone(args), 2, "-exec", "env GOTMPDIR=")
	}
	cmd := command.New(ctx, args[0], args[1:]...)
	cmd.Env = append(os.Environ(), "TMPDIR="+tmp, "BENCH_ALL=1") // see testenv.Heavy
	cmd.Stdout, cmd.Stderr = out, errs
	cmd.WaitDelay = 10 * time.Second
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s: %w", args[0], err)
	}
	return nil
}

// keep writes b to a new file. It never overwrites a recorded result.
func keep(dir, stem string, b []byte) (name string, err error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	const maxFiles = 1000
	for n := 1; n <= maxFiles; n++ {
		name = filepath.Join(dir, stem+".txt")
		if n > 1 {
			name = filepath.Join(dir, fmt.Sprintf("%s-%d.txt", stem, n))
		}
		f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
		if errors.Is(err, os.ErrExist) {
			continue
		} else if err != nil {
			return "", err
		}
		_, err = f.Write(b)
		return name, errors.Join(err, f.Close())
	}
	return "", fmt.Errorf("%s already has %d results for this day and commit; remove some", dir, maxFiles)
}

// feedsProgram reports whether standard output alone is redirected, as in `make benchmark-storage >new.txt`. Its reader
// then expects the raw lines. A terminal, or a log that has both streams, is for a person.
func feedsProgram(out, errs io.Writer) bool {
	stat := func(w io.Writer) os.FileInfo {
		f, _ := w.(*os.File)
		info, _ := f.Stat() // nil for another writer
		return info
	}
	return columns.Of(out) == 0 && !os.SameFile(stat(out), stat(errs))
}
