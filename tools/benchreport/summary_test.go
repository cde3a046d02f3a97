package main

import (
	"flag"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/streambus/streambus/internal/testsupport/golden"
)

var rewrite = flag.Bool("rewrite", false, "rewrite the golden files")

func summaryOf(t *testing.T, file string, width int) (set, string) {
	t.Helper()
	s, err := readFiles([]string{file})
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := writeSummary(s.pooled(), width, &out); err != nil {
		t.Fatal(err)
	}
	golden.Fits(t, file, out.String(), width)
	return s, out.String()
}

func TestSummaryGolden(t *testing.T) {
	golden.Terminal(t, "summary", *rewrite, func(width int) string {
		_, got := summaryOf(t, "testdata/results.txt", width)
		return got
	})
}

func TestManualQuotesTheSummary(t *testing.T) {
	_, sample, found := strings.Cut(textOf(t, "../../docs/benchmarking.md"), "```text\n")
	if !found {
		t.Fatal("the manual has no sample")
	}
	sample, _, _ = strings.Cut(sample, "```")
	_, got := summaryOf(t, "testdata/results.txt", 80)
	wantAll(t, strings.Join(strings.Fields(got), " "), strings.Split(strings.Join(strings.Fields(sample), " "), "…")...)
}

func TestReadmeQuotesTheRecordedStorageSummary(t *testing.T) {
	files, _ := filepath.Glob(recorded + "/*-storage-*.txt") // the pattern is valid
	_, sample, found := strings.Cut(textOf(t, "../../README.md"), "```text\nFlushed")
	if len(files) == 0 || !found {
		t.Fatalf("%d recorded storage runs; the README has a sample: %t", len(files), found)
	}
	_, got := summaryOf(t, files[len(files)-1], 80)
	wantAll(t, got, strings.SplitN(sample, "\n", 3)[:2]...)
}

// storage.txt is a default run of the storage suite, without the units that the summary does not show.
func TestStorageSummaryIsOneScreen(t *testing.T) {
	s, got := summaryOf(t, "testdata/storage.txt", 80)
	if rows, lines := strings.Count(got, "\n  "), strings.Count(got, "\n"); rows != len(screenRows) || lines > 24 {
		t.Errorf("%d rows in %d lines:\n%s", rows, lines, got)
	}

	s[0].config["filesystem"] = "tmpfs on /tmp"
	wantAll(t, strings.Join(s[:1].pooled().warnings(), "\n"), "measures memory (tmpfs)")
}

// A suite's redirected output has its summary too, and benchstat must still read it.
func TestSummariesFitAndDoNotDisturbResults(t *testing.T) {
	for _, file := range recordedFiles() {
		want, summary := summaryOf(t, file, 80)
		both := filepath.Join(t.TempDir(), filepath.Base(file))
		if err := os.WriteFile(both, []byte(summary+textOf(t, file)), 0o644); err != nil {
			t.Fatal(err)
		}
		if got, err := readFiles([]string{both}); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: the summary changes the results (%v)", file, err)
		}
	}
}
