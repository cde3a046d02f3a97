package avro

import (
	"bytes"
	"encoding/json"
	"unicode/utf8"
)

// token is a JSON value in a flat list. An array is followed by its elements, an object by its names and values in
// turn. Unlike a tree of maps, the list is reused from one document to the next.
type token struct {
	text  []byte // the whole value as written
	next  int    // index of the token after this value
	count int    // number of elements or members
}

// tokenize appends the tokens of the value that starts at text[at], after any separators, and returns the offset after
// it. The text must be valid JSON, which also bounds the recursion.
func tokenize(tokens []token, text []byte, at int) ([]token, int) {
	at = skipSeparators(text, at)
	self, start, count := len(tokens), at, 0
	tokens = append(tokens, token{})
	switch text[at] {
	case '{', '[':
		for at = skipSeparators(text, at+1); text[at] != '}' && text[at] != ']'; at = skipSeparators(text, at) {
			tokens, at = tokenize(tokens, text, at)
			count++
		}
		at++
		if text[start] == '{' {
			count /= 2
		}
	case '"':
		for at++; text[at] != '"'; at++ {
			if text[at] == '\\' {
				at++
			}
		}
		at++
	default:
		for at < len(text) && !isSeparator(text[at]) && text[at] != '}' && text[at] != ']' {
			at++
		}
	}
	tokens[self] = token{text[start:at], len(tokens), count}
	return tokens, at
}

func isSeparator(c byte) bool { return c <= ' ' || c == ',' || c == ':' }

func skipSeparators(text []byte, at int) int {
	for isSeparator(text[at]) {
		at++
	}
	return at
}

func (v token) isNumber() bool { return v.text[0] == '-' || v.text[0] >= '0' && v.text[0] <= '9' }

// unquote returns the content of a string as UTF-8; ok is false for other values. It allocates only for escapes and
// invalid UTF-8.
func (v token) unquote() (content []byte, ok bool) {
	if v.text[0] != '"' {
		return nil, false
	}
	content = v.text[1 : len(v.text)-1]
	if bytes.IndexByte(content, '\\') < 0 && utf8.Valid(content) {
		return content, true
	}
	var s string
	err := json.Unmarshal(v.text, &s)
	return []byte(s), err == nil
}
