package search

import (
	"bytes"
	"cmp"
	"encoding/json"
	"strconv"
)

// lookup returns the JSON text of the value at path, or nil. It reads only as far as that value and does not validate,
// which is many times faster than decoding. Of duplicate names, the first counts.
func lookup(b []byte, path []string) []byte {
	at := skipSpace(b, 0)
	for _, name := range path {
		switch {
		case at < len(b) && b[at] == '{':
			at = findMember(b, at+1, name)
		case at < len(b) && b[at] == '[':
			at = findElement(b, at+1, name)
		default:
			return nil
		}
	}
	if end := skipValue(b, at); end > at && end <= len(b) {
		return b[at:end]
	}
	return nil
}

// anyMember reports whether is holds for the scalar value of some member with this name, at any depth.
func anyMember(b []byte, name string, is func(value []byte) bool) bool {
	for at := 0; at < len(b); {
		n := bytes.IndexByte(b[at:], '"')
		if n < 0 {
			break
		}
		start, end := at+n, skipString(b, at+n)
		if at = skipSpace(b, end); at >= len(b) || b[at] != ':' || end-start-2 < len(name) || string(unquote(b[start:end])) != name {
			continue
		}
		if at = skipSpace(b, at+1); at < len(b) && b[at] != '{' && b[at] != '[' {
			value := at
			if at = skipValue(b, at); at <= len(b) && at > value && is(b[value:at]) {
				return true
			}
		}
	}
	return false
}

// The functions below take and return positions in b. A position beyond len(b) means failure.

func findMember(b []byte, at int, name string) int {
	for at = skipSpace(b, at); at < len(b) && b[at] == '"'; {
		end := skipString(b, at)
		colon := skipSpace(b, end)
		if colon >= len(b) || b[colon] != ':' {
			break
		}
		value := skipSpace(b, colon+1)
		if end-at-2 >= len(name) && string(unquote(b[at:end])) == name {
			return value
		}
		at = nextItem(b, value)
	}
	return len(b) + 1
}

func findElement(b []byte, at int, index string) int {
	n, err := strconv.Atoi(index)
	if err != nil || n < 0 {
		return len(b) + 1
	}
	for at = skipSpace(b, at); n > 0 && at < len(b); n-- {
		at = nextItem(b, at)
	}
	return at
}

// nextItem skips a value and the comma after it.
func nextItem(b []byte, at int) int {
	if at = skipSpace(b, skipValue(b, at)); at < len(b) && b[at] == ',' {
		return skipSpace(b, at+1)
	}
	return len(b) + 1
}

func skipSpace(b []byte, at int) int {
	for at < len(b) && b[at] <= ' ' {
		at++
	}
	return at
}

func skipString(b []byte, at int) int {
	for at++; at < len(b); at++ {
		n := bytes.IndexByte(b[at:], '"')
		if n < 0 {
			break
		}
		at += n
		backslashes := 0
		for b[at-1-backslashes] == '\\' { // ends at the opening quote
			backslashes++
		}
		if backslashes%2 == 0 {
			return at + 1
		}
	}
	return len(b) + 1
}

func skipValue(b []byte, at int) int {
	for depth := 0; at < len(b); {
		switch c := b[at]; {
		case c == '"':
			at = skipString(b, at)
			if depth == 0 {
				return at
			}
			continue
		case c == '{' || c == '[':
			depth++
		case depth == 0 && (c == ',' || c == '}' || c == ']' || c <= ' '):
			return at
		case c == '}' || c == ']':
			depth--
			if depth == 0 {
				return at + 1
			}
		}
		at++
	}
	return len(b) + 1
}

// unquote returns the content of a JSON string, and any other value unchanged.
func unquote(b []byte) []byte {
	if len(b) < 2 || b[0] != '"' {
		return b
	}
	if bytes.IndexByte(b, '\\') < 0 {
		return b[1 : len(b)-1]
	}
	var s string
	if json.Unmarshal(b, &s) != nil {
		return b
	}
	return []byte(s)
}

// decimal is a number of any precision: sign × 0.digits × 10^exponent, where the digits are head followed by tail and
// start with a nonzero one. A float64 would confuse neighboring 64-bit IDs.
type decimal struct {
	sign       int
	head, tail []byte
	exponent   int
}

// parseDecimal parses a JSON number. The result aliases b.
func parseDecimal(b []byte) (d decimal, ok bool) {
	digits := func() (run []byte) {
		n := 0
		for n < len(b) && '0' <= b[n] && b[n] <= '9' {
			n++
		}
		run, b = b[:n], b[n:]
		return run
	}
	d.sign = 1
	if len(b) > 0 && b[0] == '-' {
		d.sign, b = -1, b[1:]
	}
	if d.head = digits(); len(d.head) == 0 || len(d.head) > 1 && d.head[0] == '0' { // 007 is an ID, not a number
		return d, false
	}
	if len(b) > 0 && b[0] == '.' {
		b = b[1:]
		if d.tail = digits(); len(d.tail) == 0 {
			return d, false
		}
	}
	if len(b) > 0 {
		if b[0] != 'e' && b[0] != 'E' || len(b) > 8 {
			return d, false
		}
		var err error
		if d.exponent, err = strconv.Atoi(string(b[1:])); err != nil {
			return d, false
		}
	}
	if d.head[0] != '0' {
		d.exponent += len(d.head)
		return d, true
	}
	significant := bytes.TrimLeft(d.tail, "0")
	d.exponent -= len(d.tail) - len(significant)
	d.head, d.tail = nil, significant
	if len(significant) == 0 {
		return decimal{}, true
	}
	return d, true
}

func (d *decimal) digit(i int) byte {
	switch {
	case i < len(d.head):
		return d.head[i]
	case i < len(d.head)+len(d.tail):
		return d.tail[i-len(d.head)]
	}
	return '0'
}

func (d *decimal) compare(o *decimal) int {
	if d.sign != o.sign {
		return cmp.Compare(d.sign, o.sign)
	}
	order := cmp.Compare(d.exponent, o.exponent)
	for i := 0; order == 0 && i < max(len(d.head)+len(d.tail), len(o.head)+len(o.tail)); i++ {
		order = cmp.Compare(d.digit(i), o.digit(i))
	}
	return order * d.sign
}
