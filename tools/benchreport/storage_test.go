package main

import (
	"io"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestStorageTablesShowTheFairBoundAndBothBackEnds(t *testing.T) {
	const name, bare = "BenchmarkStorage_Write/durability=fsync/record=1KiB/partitions=4", " 800 device-MB/s 400 bare-group-MB/s " +
		"190000 records/s 1500 p50-us 0.5 x-bare-group 0.4 x-bare-group:min 0.6 x-bare-group:max 0.1 x-bare-append"
	in := record(t, t.TempDir(), "s.txt", "2026-01-01T00:00:00Z",
		name+"/io=uring-2 5 200 MB/s 3 CPU-s/GB 250 bare-partitioned-MB/s 0.8 x-bare-partitioned"+bare+"\n"+name+"/io=sync-2 5 100 MB/s 4 CPU-s/GB"+bare)
	var out strings.Builder
	if err := run([]string{"storage", in}, &out, io.Discard); err != nil {
		t.Fatal(err)
	}
	got := strings.Join(strings.Fields(out.String()), " ")
	for _, want := range []string{
		"records/s p50 ms p99 ms MB/s bare MB/s ratio (range) fsync 1KiB p=4 io=sync 190,000 1.5 - 100 400 0.5 (0.4 to 0.6) fsync",
		"(0.4 to 0.6) Flushed appends", "ratio fsync 1KiB p=4 io=uring 200 250 0.8 io_uring beside system calls", "CPU ratio Write fsync 1KiB p=4 200 100 2 0.75 Figures",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("want %q in\n%s", want, out.String())
		}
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
	if rows := len(regexp.MustCompile(`\d to \d`).FindAllString(out.String(), -1)); rows != len(s.newest()) || strings.Contains(out.String(), " - ") {
		t.Errorf("%d rows for %d benchmarks, or a missing figure:\n%s", rows, len(s.newest()), out.String())
	}
	for line := range strings.Lines(out.String()) {
		if utf8.RuneCountInString(line) > 120 {
			t.Errorf("too wide: %s", line)
		}
	}
}
