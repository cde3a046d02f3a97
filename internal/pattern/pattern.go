// Package pattern compiles the regular expressions of untrusted clients within a memory limit. The length of the text
// does not bound that memory, because compiling expands counted repetitions: 2 KB can become 350 MiB.
package pattern

import (
	"errors"
	"regexp"
	"regexp/syntax"
	"strings"
)

// MaxBytes is the usual limit for one expression. It allows about 5,000 characters once repetitions are expanded.
const MaxBytes = 1 << 20

// ErrTooLarge means that an expression needs more memory than its limit.
var ErrTooLarge = errors.New("the pattern is too complex; shorten it, or use smaller repetition counts")

// Upper estimates of memory, which TestBytesBoundTheHeap checks.
const (
	fixedBytes        = 1 << 10
	instructionBytes  = 160
	nodeBytes         = 128      // of the syntax tree, to which the program refers
	textBytes         = 128      // for parsing one byte
	unicodeClassBytes = 16 << 10 // for parsing a class such as \pL
)

// Pattern is a valid RE2 expression that has not been compiled yet.
type Pattern struct {
	Tree         *syntax.Regexp
	Instructions int   // estimated size of the program, and so of the work for each byte of input
	Bytes        int64 // upper estimate of the memory of the compiled expression

	text string
}

// Parse checks an expression. Its own memory is also in proportion to maxBytes. Errors: ErrTooLarge, *syntax.Error.
func Parse(text string, maxBytes int64) (Pattern, error) {
	classes := strings.Count(text, `\p`) + strings.Count(text, `\P`)
	if textBytes*int64(len(text))+unicodeClassBytes*int64(classes) > maxBytes {
		return Pattern{}, ErrTooLarge
	}
	tree, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		return Pattern{}, err
	}
	n, bytes := measure(tree)
	if bytes += fixedBytes + 2*int64(len(text)) + instructionBytes*int64(n); bytes > maxBytes {
		return Pattern{}, ErrTooLarge
	}
	return Pattern{tree, n, bytes, text}, nil
}

// measure returns the instructions of a tree, and its own bytes. The parser has limited nested repetitions to 1,000 in
// total.
func measure(re *syntax.Regexp) (instructions int, bytes int64) {
	instructions, bytes = 1, nodeBytes+4*int64(cap(re.Rune))
	if re.Op == syntax.OpLiteral {
		return len(re.Rune), bytes
	}
	for _, sub := range re.Sub {
		n, b := measure(sub)
		instructions, bytes = instructions+n, bytes+b
	}
	if re.Op == syntax.OpRepeat {
		instructions *= max(re.Min, re.Max, 1)
	}
	return instructions, bytes
}

// noOnePass is an empty group. At the start of an expression it keeps package regexp from building a one-pass program,
// which copies a character class for each repetition and can be quadratic in size.
const noOnePass = "()"

// Compile returns an expression that matches anywhere in its input. Its groups are numbered from 2.
func (p Pattern) Compile() (*regexp.Regexp, error) { return regexp.Compile(noOnePass + p.text) }

// CompileWhole is Compile for an expression that must match all of its input.
func (p Pattern) CompileWhole() (*regexp.Regexp, error) {
	return regexp.Compile(noOnePass + `\A(?:` + p.text + `)\z`) // the text is valid alone, so it cannot close the group
}
