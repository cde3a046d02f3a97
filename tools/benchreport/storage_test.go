package main

import (
	"io"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestStorageTableShowsTheDevice(t *testing.T) {
	in := record(t, t.TempDir(), "s.txt", "2026-01-01T00:00:00Z", "BenchmarkStorage_Write/durability=fsync/record=1KiB/partitions=4-2 5 "+
		"200 MB/s 800 device-MB/s 190000 records/s 1500 p50-us 0.25 x-device 0.2 x-device:min 0.3 x-device:max")
	var out strings.Builder
	if err := run([]string{"storage", in}, &out, io.Discard); err != nil {
		t.Fatal(err)
	}
	const want = "records/s p50 ms p99 ms MB/s device MB/s ratio (range) fsync 1KiB p=4 190,000 1.5 - 200 800 0.25 (0.2 to 0.3) Figures"
	if !strings.Contains(strings.Join(strings.Fields(out.String()), " "), want) {
		t.Errorf("got\n%s", out.String())
	}
}

// Each recorded storage benchmark must have a complete row that fits a terminal.
func TestStorageTablesCoverTheSuite(t *testing.T) {
	files, _ := filepath.Glob("../../bench/results/*-storage-*.txt") // the pattern is valid
	s, err := readFiles(files)
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := writeStorage(s.newest(), &out); err != nil {
		t.Fatal(err)
	}
	if rows := strings.Count(out.String(), " to "); rows != len(s.newest()) || strings.Contains(out.String(), " - ") {
		t.Errorf("%d rows for %d benchmarks, or a missing figure:\n%s", rows, len(s.newest()), out.String())
	}
	for line := range strings.Lines(out.String()) {
		if utf8.RuneCountInString(line) > 120 {
			t.Errorf("too wide: %s", line)
		}
	}
}
