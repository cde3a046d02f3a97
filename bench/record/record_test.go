package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/streambus/streambus/bench/support/checks"
)

func TestPreflightListsFailedChecks(t *testing.T) {
	all := []checks.Result{{Condition: "swap", Required: "off", Current: "on"}, {Condition: "governor", Passed: true}}
	if got := preflight(all); got != "swap is on (off)" {
		t.Errorf("got %q", got)
	}
	if got := preflight(all[1:]); got != "passed" {
		t.Errorf("got %q", got)
	}
}

func TestJournalIsNeverGuessed(t *testing.T) {
	for fs, want := range map[string]string{"xfs": "yes", "tmpfs": "none", "ext4": "", "": ""} {
		if m := (mount{FSType: fs}); m.journal() != want || m.drive() != "" {
			t.Errorf("%q without a device: journal %q, drive %q", fs, m.journal(), m.drive())
		}
	}
}

func TestResultsAreNeverOverwritten(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "results")
	for i, want := range []string{"a.txt", "a-2.txt", "a-3.txt"} {
		name, err := keep(dir, "a", []byte{byte('0' + i)})
		if err != nil || filepath.Base(name) != want {
			t.Fatalf("result %d went to %s: %v", i, name, err)
		}
	}
	if b, err := os.ReadFile(filepath.Join(dir, "a.txt")); err != nil || string(b) != "0" {
		t.Errorf("the first result holds %q: %v", b, err)
	}
}

func TestEarlierOutputsStayUntilTheCommitChanges(t *testing.T) {
	q := request{name: "x", last: t.TempDir()}
	for i, code := range []string{"a", "a", "a-dirty", "a", "b", "b"} {
		output := "# commit: " + code + "\n" + strings.Repeat("BenchmarkX 1\n", i+1)
		err := q.replaceLast([]byte(output))
		files, _ := os.ReadDir(q.last)
		if want := []int{1, 2, 3, 4, 1, 2}[i]; err != nil || len(files) != want || read(q.lastFile()) != output {
			t.Fatalf("run %d: %v, %v; want %d files", i, files, err, want)
		}
	}
}

func TestProgressCountsBenchmarksAndShowsFailures(t *testing.T) {
	var out bytes.Buffer
	w := &progress{out: &out, counts: true, expected: 1}
	for _, part := range []string{"# go: 1\npkg: x\nBench", "markA/b=1-2\t", "5\t7 ns/op\nBenchmarkA/b=1-2 5 8 ns/op\n",
		"BenchmarkB 1 2 ns/op\n--- FAIL: BenchmarkC\nok  \tx\t1s\n"} {
		if _, err := w.Write([]byte(part)); err != nil {
			t.Fatal(err)
		}
	}
	if want := "[1/1] A b=1\n[2] B\n--- FAIL: BenchmarkC\n"; out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}

func TestBenchmarksAreListedOnce(t *testing.T) {
	q := request{list: true, command: []string{"sh", "-c", `test "$BENCH_LIST $0" = "1 -test.count=1" && echo BenchmarkA/1-2 1`}}
	if got := q.expectedCases(t.Context()); got != 1 {
		t.Errorf("a suite lists one benchmark, but %d are expected", got)
	}
}

func TestCommandLine(t *testing.T) {
	var out bytes.Buffer
	for _, bad := range [][]string{{}, {"-name", "x"}, {"--", "./engine"}, {"-name", "a/b", "--", "./engine"}, {"-none"}} {
		if _, err := parse(bad, &out); err == nil {
			t.Errorf("%v was accepted", bad)
		}
	}
	q, err := parse([]string{"-name", "storage", "--", "-bench", "X", "./engine"}, &out)
	if err != nil || q.dir != "" || strings.Join(q.command, " ") != "go test -bench X ./engine" {
		t.Errorf("got %+v, %v", q, err)
	}
	if q, err = parse([]string{"-name", "storage", "-record", "--", "./engine"}, &out); err != nil || q.dir != "bench/results" {
		t.Errorf("got %+v, %v", q, err)
	}
}

func TestASuiteWithoutItsSpaceDoesNotStart(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	var out bytes.Buffer
	for _, suite := range [][]string{nil, {"-name", "x", "-last", dir, "-exec", "--", "echo", "BenchmarkX 1"}} {
		err := run(t.Context(), append([]string{"-space", "900TiB 99TiB"}, suite...), &out, &out)
		if err == nil || !strings.Contains(err.Error(), "need 999") || !strings.Contains(err.Error(), dir) {
			t.Errorf("%q: %v", suite, err)
		}
	}
	if err := run(t.Context(), []string{"-space", "1"}, &out, &out); err != nil || out.Len() > 0 {
		t.Errorf("%v, printed %q", err, &out)
	}
}
