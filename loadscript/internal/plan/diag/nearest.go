// Package diag has text helpers for diagnostics: spelling suggestions and truncation.
package diag

import (
	"strings"
	"unicode/utf8"

	"github.com/streambus/streambus/internal/text"
)

// Nearest returns the candidate that name is most likely a typo of, or "". It ignores case, treats dashes as
// underscores, counts a transposition as one edit, and allows one edit per three letters (at least one). Ties go to the
// first candidate.
func Nearest(name string, candidates []string) string {
	fold := func(s string) string { return strings.ToLower(strings.ReplaceAll(s, "-", "_")) }
	want := []rune(fold(name))
	if len(want) > 64 {
		return ""
	}
	best, bestDist := "", max(1, len(want)/3)+1
	for _, c := range candidates {
		if c == name {
			continue
		}
		have := []rune(fold(c))
		if len(have) > 64 {
			continue
		}
		if d := text.Distance(string(want), string(have)); d < bestDist && (d < len(have) || d == 0) {
			best, bestDist = c, d
		}
	}
	if best == "" && len(want) >= 3 { // "comp" for "compression", "partition_count" for "partitions"
		for _, c := range candidates {
			if f := fold(c); c != name && len(f) >= 3 && (strings.HasPrefix(f, string(want)) || strings.HasPrefix(string(want), f)) {
				return c
			}
		}
	}
	return best
}

// Clip shortens s to at most n characters, ending it with an ellipsis.
func Clip(s string, n int) string {
	if utf8.RuneCountInString(s) <= n {
		return s
	}
	return string([]rune(s)[:n-1]) + "…"
}
