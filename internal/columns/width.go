package columns

import (
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/width"
)

var colour = regexp.MustCompile("\x1b\\[[0-9;]*m")

// Width returns the number of terminal columns that s takes: none for colour codes and combining marks, and two for a
// wide character. It overestimates joined emoji, on whose width terminals disagree.
func Width(s string) (columns int) {
	if strings.ContainsRune(s, '\x1b') {
		s = colour.ReplaceAllString(s, "")
	}
	for _, r := range s {
		columns += runeWidth(r)
	}
	return columns
}

func runeWidth(r rune) int {
	if r < utf8.RuneSelf {
		return 1
	}
	if unicode.In(r, unicode.Mn, unicode.Me, unicode.Cf) {
		return 0
	}
	if kind := width.LookupRune(r).Kind(); kind == width.EastAsianWide || kind == width.EastAsianFullwidth {
		return 2
	}
	return 1
}
