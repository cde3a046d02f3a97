package jsontext

import (
	"iter"
	"slices"
	"strings"
)

// tokens yields the offset and text of each string with its quotes, each comment, and each other byte. The text need not
// be valid.
func tokens(text string) iter.Seq2[int, string] {
	return func(yield func(int, string) bool) {
		for at, n := 0, 0; at < len(text); at += n {
			rest := text[at:]
			switch n = 1; {
			case rest[0] == '"':
				for ; n < len(rest) && rest[n] != '"'; n++ {
					if rest[n] == '\\' {
						n++
					}
				}
				n = min(n+1, len(rest))
			case strings.HasPrefix(rest, "//"):
				if n = strings.IndexAny(rest, "\r\n"); n < 0 {
					n = len(rest)
				}
			case strings.HasPrefix(rest, "/*"):
				if n = strings.Index(rest[2:], "*/") + 4; n < 4 {
					return // it is not closed, so no parser gets further
				}
			}
			if !yield(at, rest[:n]) {
				return
			}
		}
	}
}

// BlankComments returns text with spaces in place of its // and /* comments. Line numbers stay the same.
func BlankComments(text string) []byte {
	out := []byte(text)
	for at, token := range tokens(text) {
		for i := 0; token[0] == '/' && len(token) > 1 && i < len(token); i++ {
			if token[i] != '\n' {
				out[at+i] = ' '
			}
		}
	}
	return out
}

// Census counts the parts of a text that determine the memory of its parsed form.
type Census struct {
	Objects, Arrays int64
	Values          int64 // members of objects and elements of arrays
	Exponents       int64 // numbers such as 1e300, which can stand for hundreds of digits
	Marked          int64 // string values of the keys that Count was given
	LongestMarked   int64 // in bytes
}

// Count takes the census of a text, which need not be valid, without allocating. A key with an escape counts as marked.
func Count(text string, marked ...string) (c Census) {
	var key string
	var previous byte
	for _, token := range tokens(text) {
		switch token[0] {
		case ' ', '\t', '\r', '\n', '/':
			continue
		case '{':
			c.Objects, c.Values = c.Objects+1, c.Values+1
		case '[':
			c.Arrays, c.Values = c.Arrays+1, c.Values+1
		case ',':
			c.Values++
		case 'e', 'E':
			if previous >= '0' && previous <= '9' {
				c.Exponents++
			}
		case '"':
			if previous != ':' {
				key = strings.Trim(token, `"`)
			} else if slices.Contains(marked, key) || strings.Contains(key, `\`) {
				c.Marked, c.LongestMarked = c.Marked+1, max(c.LongestMarked, int64(len(token)))
			}
		}
		previous = token[0]
	}
	return c
}
