package main

import (
	"io"
	"strings"
	"testing"
)

func TestASecondRecordingCannotHideAFirst(t *testing.T) {
	const (
		bench = "BenchmarkTargets/rate=10000/record=1KiB/security=tls/replicas=3-2 "
		slow  = bench + "1 30 run-s 327000 p99-us 4000 sink-p99-us 400000 worst-us 390000 worst-disk-us"
		fast  = bench + "3 30 run-s 3000 p99-us 4000 sink-p99-us 9000 worst-us 0 worst-disk-us"
		load  = " | 10,000 records/s of 1 KiB, three replicas, TLS: end-to-end p99 | "

		pooled, apart = "| MISSED at times" + load + "3 ms | < 50 ms (bare server: 4 ms) | 3 ms–327 ms (4) |", "| MISSED" + load + "327 ms |"
		replaced      = "| met" + load + "3 ms |"
	)
	for _, c := range []struct{ first, second, want string }{
		{"commit: a", "commit: a", pooled},
		{"commit: a\ncommand: go test -benchtime 1x -bench .", "commit: a\ncommand: go test -benchtime 3x -bench rate", pooled},
		{"commit: a-dirty\nchanges: 1", "commit: a-dirty\nchanges: 1", pooled},
		{"commit: a", "commit: a\nprocessor: faster", apart},
		{"commit: a", "commit: a\nvolume: cloud", apart},
		{"commit: a\ncommand: x -round=30s", "commit: a\ncommand: x -round=31s", apart},
		{"commit: a", "commit: b", replaced},
		{"commit: a-dirty\nchanges: 1", "commit: a-dirty\nchanges: 2", replaced},
		{"commit: a-dirty", "commit: a-dirty", replaced},
	} {
		dir := t.TempDir()
		record(t, dir, "first.txt", "2026-01-01T00:00:00Z", c.first, "machine: m", slow)
		second := record(t, dir, "a-second.txt", "2026-01-02T00:00:00Z", c.second, "machine: m", "journal: none", fast)
		page := pageOf(t, dir)
		wantAll(t, page, c.want, "journal: none")
		if kept := c.want != replaced; strings.Contains(page, "first.txt") != kept || strings.Contains(page, "| disk | 400 ms |") != kept {
			t.Errorf("%q, then %q: want the first run and its stall: %t\n%s", c.first, c.second, kept, page)
		}
		var out strings.Builder
		err := run([]string{"summary", "-pool", dir, second}, &out, io.Discard)
		if text := out.String(); err != nil || strings.Contains(text, sometimesMissed) != (c.want == pooled) || !strings.Contains(text, "FUA") {
			t.Errorf("%q, then %q: %v\n%s", c.first, c.second, err, text)
		}
	}
}

func TestHeldBy(t *testing.T) {
	for ms, want := range map[[3]float64]string{ // the worst request, and the parts of the disk and of the machine
		{0, 0, 0}: "unknown", {49, 49, 0}: "no stall", {200, 100, 0}: "disk", {200, 200, 100}: "machine",
		{200, 60, 50}: "disk", {200, 50, 60}: "machine", {200, 50, 49}: "broker", {50, 0, 0}: "broker",
	} {
		if got := heldBy(map[string]float64{"worst-us": ms[0] * 1e3, "worst-disk-us": ms[1] * 1e3, "worst-machine-us": ms[2] * 1e3}); got != want {
			t.Errorf("%v: got %s, want %s", ms, got, want)
		}
	}
}
