package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestTechniquesAreJudgedByTheirPairs(t *testing.T) {
	const commit, send = "GroupCommit/record=1KiB/writers=64", "Send/cached/response=1MiB"
	for _, c := range []struct {
		bench, unit string
		ratio       float64
		rounds      int
		want        string
	}{
		{commit, "MB/s", 1.3, 24, "1.30 better"},
		{commit, "MB/s", 1.05, 24, "1.05 within margin"},
		{commit, "MB/s", 0.5, 24, "0.50 worse"},
		{commit, "MB/s", 0.5, 1, "0.50 undecided"},
		{send, "CPU-s/GB", 0.5, 24, "0.50 better"},
	} {
		// The machine's speed varies more than the sides differ, and one round has a stall.
		var lines strings.Builder
		for i := range c.rounds {
			without := 100 * float64(1+i%5)
			with := without * c.ratio
			if i == 7 {
				with /= 10
			}
			fmt.Fprintf(&lines, "BenchmarkStorage_%s 1 %g %s %g without-%[3]s\n", c.bench, with, c.unit, without)
		}
		_, got := summaryOf(t, record(t, t.TempDir(), "techniques.txt", "2026-01-01T00:00:00Z", lines.String()), 80)
		wantAll(t, strings.Join(strings.Fields(got), " "), c.want)
	}
}

func TestALikelyGainIsNotWithinTheMargin(t *testing.T) {
	var lines strings.Builder
	for i := range 24 {
		fmt.Fprintf(&lines, "BenchmarkStorage_Send/cached/response=1MiB 1 %d CPU-s/GB 100 without-CPU-s/GB\n", []int{70, 70, 100}[i%3])
	}
	_, got := summaryOf(t, record(t, t.TempDir(), "techniques.txt", "2026-01-01T00:00:00Z", lines.String()), 80)
	wantAll(t, strings.Join(strings.Fields(got), " "), "0.70 undecided")
}
