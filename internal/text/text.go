// Package text has the text helpers that the programs share: plurals, lists, quoting and edit distance.
package text

import (
	"fmt"
	"strings"
)

// SingleQuote returns a word that a POSIX shell reads as s.
func SingleQuote(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }

// Plural returns n followed by noun, with an "s" appended unless n is 1.
func Plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// Distance returns the edit distance between s and t in characters. An insertion, a deletion, a substitution and a
// transposition of neighbours each count as one edit (optimal string alignment).
func Distance(s, t string) int {
	a, b := []rune(s), []rune(t)
	before, prev, cur := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range prev {
		prev[j] = j
	}
	for i := 1; i <= len(a); i++ {
		cur[0] = i
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			cur[j] = min(prev[j]+1, cur[j-1]+1, prev[j-1]+cost)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				cur[j] = min(cur[j], before[j-2]+1)
			}
		}
		before, prev, cur = prev, cur, before
	}
	return prev[len(b)]
}
