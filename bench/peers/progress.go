//go:build linux

package main

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"
)

// progress prints a line that starts with the elapsed time.
func (s *suite) progress(format string, args ...any) {
	seconds := int(time.Since(s.began).Seconds())
	fmt.Fprintf(s.errs, "%2d:%02d  %s\n", seconds/60, seconds%60, fmt.Sprintf(format, args...))
}

// note records a round's figures, and prints the main one.
func (s *suite) note(round int, side string, got figures) {
	s.got.add(round, side, got)
	s.progress("  %-20s  %s", side, got.headline())
}

// announce prints the start of a load, which is number i, from 0, of the n loads of a round.
func (s *suite) announce(round, i, n int, name string) {
	s.progress("[%d/%d] %s, round %d of %d", round*n+i+1, s.count*n, name, round+1, s.count)
}

// headline formats the most telling of the figures.
func (got figures) headline() string {
	for _, m := range []struct {
		prefix, format string
		scale          float64
	}{
		{"produce/", "%.0f MB/s", 1}, {"burst/", "%.0f MB/s in a burst", 1}, {"sustained/", "%.0f MB/s sustained", 1},
		{"synced/", "%.0f MB/s", 1}, {"consume/", "%.0f MB/s", 1}, {"e2e-p99/", "p99 %.1f ms", 1e-3},
		{"RSS-", "%.0f MB resident", 1}, {"start/", "started in %.2f s", 1},
	} {
		for _, key := range slices.Sorted(maps.Keys(got)) {
			if !strings.HasPrefix(key, m.prefix) {
				continue
			}
			if math.IsInf(got[key], 1) {
				return "overloaded"
			}
			return fmt.Sprintf(m.format, got[key]*m.scale)
		}
	}
	return "done"
}
