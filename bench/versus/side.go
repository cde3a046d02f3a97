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

	"github.com/streambus/streambus/bench/support/regression"
	"github.com/streambus/streambus/internal/stats"
)

// suite is the benchmarks of one package.
type suite struct {
	pkg       string
	divisor   time.Duration // of -round; without I/O, many short pairs decide sooner than a few long ones
	selection []string      // the default of -bench
}

var suites = []suite{
	{"wire", 4, []string{
		"Protocol_Decode/api=Produce/partitions=10x10",
		"Protocol_Decode/api=Fetch/partitions=10x10",
		"Protocol_Encode/api=FetchResponse/partitions=10x10",
		"Protocol_Compress/codec=lz4/batch=16KiB/decompress",
		"Protocol_Compress/codec=zstd/batch=16KiB/decompress",
	}},
	{"engine", 1, []string{
		"Storage_Write/durability=fsync/record=1KiB/writers=64x1/partitions=1",
		"Storage_Write/durability=fsync/record=1KiB/writers=64x5/partitions=64/sustained",
		"Storage_Read/hot/batch=16KiB",
		"Storage_Sequential/first/readers=64",
		"Storage_Random/cold/batch=4KiB/readers=8",
		"Storage_Index/cached/batch=4KiB",
	}},
	{"bench", 1, []string{
		"Producer_Throughput/client=franz-go/durability=fsync/record=100B",
		"Consumer_Throughput/durability=fsync/batch=16KiB/partitions=1",
	}},
}

// matching returns the -bench pattern for the named benchmarks, and for those whose names extend them.
func matching(names ...string) string {
	var patterns []string
	for _, name := range names {
		patterns = append(patterns, "^Benchmark"+strings.ReplaceAll(regexp.QuoteMeta(name), "/", "$/^")+"$")
	}
	return strings.Join(patterns, "|")
}

const commitFile, resultsFile = "commit", "results.txt"

// program returns the path of the suite's program in dir.
func (s suite) program(dir string) string { return filepath.Join(dir, s.pkg+".test") }

// builtIn reports whether dir has the suite's program.
func (s suite) builtIn(dir string) bool {
	_, err := os.Stat(s.program(dir))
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
	for _, s := range slices.DeleteFunc(slices.Clone(suites), func(s suite) bool { return !selects(o.bench, s.pkg) }) {
		fmt.Fprintln(o.errs, "building ./"+s.pkg)
		cmd := exec.CommandContext(ctx, "go", "test", "-c", "-vet=off", "-tags", o.tags, "-ldflags=-checklinkname=0",
			"-o", s.program(dir), "./"+s.pkg)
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
	found   regression.Samples // the selected benchmarks, with their latest results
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
	for _, su := range slices.DeleteFunc(slices.Clone(suites), func(su suite) bool { return !su.builtIn(dir) }) {
		p, err := start(ctx, su.program(dir), cmp.Or(o.bench, matching(su.selection...)), (o.round / su.divisor).String(), 1)
		if err != nil {
			return nil, err
		}
		found, err := p.all()
		p.close()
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

// measure starts a new process of each side for one benchmark, and takes -count samples from them in turn. It passes each
// round's samples to add, in the order of the sides.
func (o *options) measure(ctx context.Context, sides []*side, name string, add func([]regression.Samples)) error {
	// All sides do the same number of operations, which take the first side about -round.
	first, su := sides[0], sides[0].suites[name]
	operations := max(int((o.round/su.divisor).Seconds()/stats.Median(first.found[name]["sec/op"])), 1)

	running := make([]*process, len(sides))
	var times []float64
	for round := range o.count {
		got := make([]regression.Samples, len(sides))
		for turn := range sides {
			// The sides take turns at going first, because the second one finds warmer caches.
			i := (turn + round) % len(sides)
			var err error
			if running[i] == nil {
				running[i], err = start(ctx, su.program(sides[i].dir), matching(name), fmt.Sprint(operations, "x"), 2*o.count)
				if err != nil {
					return err
				}
				defer running[i].close()
			}
			got[i], err = running[i].sample(name)
			if err != nil {
				return err
			}
		}
		times = append(times, got[0][name]["sec/op"]...)
		add(got)
	}

	first.found[name]["sec/op"] = times
	for i, s := range sides {
		s.results = append(s.results, running[i].output...)
	}
	return nil
}
