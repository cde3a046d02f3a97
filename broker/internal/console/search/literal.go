package search

import (
	"bytes"
	"regexp/syntax"
	"strings"
	"unicode/utf8"
)

// A literal is text that every match of a pattern contains. Looking for it first is many times faster than
// package regexp, which does so only for a case-sensitive prefix. The zero literal occurs in everything.
type literal struct {
	text []byte // ASCII
	fold bool   // ignore case
}

// requiredLiteral returns the longest literal that a pattern obviously requires.
func requiredLiteral(re *syntax.Regexp) (longest literal) {
	switch re.Op {
	case syntax.OpLiteral:
		fold := re.Flags&syntax.FoldCase != 0
		// K and S also fold to the Kelvin sign and the long s.
		unusable := func(r rune) bool { return r >= utf8.RuneSelf || fold && strings.ContainsRune("kKsS", r) }
		for run := range strings.FieldsFuncSeq(string(re.Rune), unusable) {
			if len(run) > len(longest.text) {
				longest = literal{[]byte(run), fold}
			}
		}
	case syntax.OpConcat, syntax.OpCapture, syntax.OpPlus:
		for _, sub := range re.Sub {
			if l := requiredLiteral(sub); len(l.text) > len(longest.text) {
				longest = l
			}
		}
	}
	return longest
}

// mayOccurIn is false only if data lacks the literal.
func (l literal) mayOccurIn(data []byte) bool {
	if !l.fold {
		return bytes.Contains(data, l.text)
	}
	const lower = 0x20 // the bit that distinguishes the cases of a letter
	n := len(l.text)
	first, last := l.text[0]|lower, l.text[n-1]|lower
	for i := 0; i+n <= len(data); i++ {
		if data[i]|lower == first && data[i+n-1]|lower == last && bytes.EqualFold(data[i:i+n], l.text) {
			return true
		}
	}
	return false
}
