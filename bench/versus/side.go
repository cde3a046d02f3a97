package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/bench/internal/command"
	"github.com/streambus/streambus/bench/support/regression"
	"github.com/streambus/streambus/internal/tempdir"
)

// suite is the benchmarks of one package.
type suite struct {
	pkg       string
	divisor   time.Duration // of -round; without I/O, many short pairs decide sooner than a few long ones
	selection string        // the default of -bench
}

var suites = []suite{
	{"wire", 30, "^BenchmarkProtocol_"},
	{"engine", 1, "^BenchmarkStorage_Write$/^durability=fsync$/^record=1KiB$/^writers=64x1$/^partitions=1$|" +
		"^BenchmarkStorage_Read$/^hot$/^batch=16KiB$"},
	{"bench", 1, "^BenchmarkProducer_Throughput$/^client=franz-go$/^durability=fsync$/^record=100B$|" +
		"^BenchmarkProducer_Send$/^durability=fsync$/^record=1KiB$|" +
		"^BenchmarkConsumer_Throughput$/^durability=fsync$/^batch=16KiB$/^partitions=1$|" +
		"^BenchmarkE2E_Latency$/^durability=fsync$/^record=100B$/^rate=10000$|" +
		"^BenchmarkConcurrent_Producers$/^durability=fsync$/^producers=8$"},
}

// suites returns the suites that -only selects.
func (o *options) suites() []suite {
	return slices.DeleteFunc(slices.Clone(suites), func(s suite) bool { return o.only != "" && o.only != s.pkg })
}

const (
	commitFile, resultsFile = "commit", "results.txt"
	// brokerFile marks a baseline from a release whose storage and client benchmarks count rounds instead of records.
	brokerFile = "streambus"
)

// builtIn reports whether dir has the suite's program.
func (s suite) builtIn(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, s.pkg+".test"))
	return err == nil
}

var (
	benchmarkFunc = regexp.MustCompile(`(?m)^func (Benchmark\w*)`)
	// subBenchmarks matches from a slash to the end of that alternative of a -bench pattern.
	subBenchmarks = regexp.MustCompile(`/(\([^()]*\)|[^|])*`)
)

// selects reports whether a -bench pattern can match a benchmark in the source directory. If in doubt, it returns true.
func selects(pattern, dir string) bool {
	top, err := regexp.Compile(subBenchmarks.ReplaceAllString(pattern, ""))
	files, _ := filepath.Glob(filepath.Join(dir, "*_test.go")) // the pattern is valid
	return err != nil || slices.ContainsFunc(files, func(file string) bool {
		source, err := os.ReadFile(file)
		return err != nil || slices.ContainsFunc(benchmarkFunc.FindAllSubmatch(source, -1), func(m [][]byte) bool { return top.Match(m[1]) })
	})
}

// build builds the packages with selected benchmarks into dir, which it empties first.
func (o *options) build(ctx context.Context, dir string) error {
	if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o755)); err != nil {
		return err
	}
	for _, s := range slices.DeleteFunc(o.suites(), func(s suite) bool { return !selects(o.bench, s.pkg) }) {
		fmt.Fprintln(o.errs, "building ./"+s.pkg)
		cmd := exec.CommandContext(ctx, "go", "test", "-c", "-vet=off", "-tags", o.tags, "-ldflags=-checklinkname=0",
			"-o", filepath.Join(dir, s.pkg+".test"), "./"+s.pkg)
		cmd.Stderr = o.errs
		if err := cmd.Run(); err != nil {
			return fmt.Errorf("build ./%s: %w", s.pkg, err)
		}
	}
	commit, err := exec.CommandContext(ctx, "git", "describe", "--always", "--dirty", "--abbrev=12").Output()
	if err != nil {
		commit = []byte("unknown")
	}
	return os.WriteFile(filepath.Join(dir, commitFile), bytes.TrimSpace(commit), 0o644)
}

// side is the build of one version.
type side struct {
	dir     string
	found   regression.Samples // the selected benchmarks
	suites  map[string]suite   // by benchmark
	results []byte             // in the Go benchmark format
}

// open finds the selected benchmarks of the programs in dir. Only running a benchmark reveals its sub-benchmarks.
func (o *options) open(ctx context.Context, dir string) (*side, error) {
	commit, err := os.ReadFile(filepath.Join(dir, commitFile))
	if err != nil {
		return nil, err
	}
	s := &side{dir: dir, found: regression.Samples{}, suites: map[string]suite{},
		results: fmt.Appendf(nil, "# commit: %s\n# date: %s\n", commit, time.Now().UTC().Format(time.RFC3339))}
	for _, su := range slices.DeleteFunc(o.suites(), func(su suite) bool { return !su.builtIn(dir) }) {
		_, found, err := s.run(ctx, su.pkg, cmp.Or(o.bench, su.selection), "1x")
		if err != nil {
			return nil, err
		}
		for name := range found {
			s.found[name], s.suites[name] = found[name], su
		}
	}
	if len(s.found) == 0 {
		return nil, fmt.Errorf("no benchmark of commit %s matches %q: list them with go test -list Benchmark ./wire ./engine ./bench", commit, o.bench)
	}
	return s, nil
}

// sample runs one benchmark once.
func (s *side) sample(ctx context.Context, name string, round time.Duration) (regression.Samples, error) {
	su, pattern := s.suites[name], "^Benchmark"+strings.ReplaceAll(regexp.QuoteMeta(name), "/", "$/^")+"$"
	text, got, err := s.run(ctx, su.pkg, pattern, (round / su.divisor).String())
	if err == nil && got[name] == nil {
		err = fmt.Errorf("%s: %s gave no result:\n%s", s.dir, name, text)
	}
	s.results = append(s.results, text...)
	// The pattern also matches benchmarks whose names extend this one.
	return regression.Samples{name: got[name]}, err
}

// run runs a package's benchmarks in a temporary directory, and returns their output and their results.
func (s *side) run(ctx context.Context, pkg, pattern, benchtime string) ([]byte, regression.Samples, error) {
	program, err := filepath.Abs(filepath.Join(s.dir, pkg+".test"))
	if err != nil {
		return nil, nil, err
	}
	tmp, err := os.MkdirTemp(tempdir.OnDisk(), "streambus-bench-")
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = os.RemoveAll(tmp) }()
	var stderr bytes.Buffer
	cmd := command.New(ctx, program, "-test.run", "^$", "-test.bench", pattern, "-test.benchtime", benchtime, "-test.benchmem")
	cmd.Dir, cmd.Env, cmd.Stderr = tmp, append(os.Environ(), "TMPDIR="+tmp, "GOTMPDIR="+tmp), &stderr
	cmd.WaitDelay = 10 * time.Second
	text, err := cmd.Output()
	if err != nil {
		return nil, nil, fmt.Errorf("%s %s: %w\n%s%s", program, pattern, err, text, &stderr)
	}
	got, err := regression.Parse(text, program)
	return text, got, err
}
