package layout

import (
	"bytes"
	"io"
	"slices"
	"strings"
)

// isText reports whether a layout that ends in a newline describes text. One with a binary number does not, and one
// that spells out a carriage return has chosen its line ends.
func isText(tokens []token) bool {
	return !slices.ContainsFunc(tokens, func(t token) bool {
		if t.verb == 'h' {
			inner, _ := split(t.arg) // compile has checked it
			return !isText(inner)
		}
		return binaries[t.arg] > 0 || bytes.IndexByte(t.text, '\r') >= 0
	})
}

// findRecord moves to the start of the next record, or returns io.EOF if there is none.
func (r *Reader) findRecord() error {
	_, err := r.in.Peek(1)
	if err == nil && r.blank != "" && r.count > 0 && r.blankToEnd() {
		return io.EOF
	}
	return err
}

// startsWith reports whether prefix comes next. It peeks no further than needed, because the input may be interactive.
func (r *Reader) startsWith(prefix string) bool {
	for n := 1; n <= len(prefix); n++ {
		if b, _ := r.in.Peek(n); string(b) != prefix[:n] { // the next read repeats any error
			return false
		}
	}
	return true
}

// blankToEnd reports whether only blank bytes remain. It looks at most one buffer ahead.
func (r *Reader) blankToEnd() bool {
	if r.at < r.data {
		return false
	}
	for n := 0; ; n++ {
		b, err := r.in.Peek(n + 1)
		if err != nil || strings.IndexByte(r.blank, b[n]) < 0 {
			r.data = r.at + int64(n)
			return err == io.EOF
		}
	}
}

// lastLine appends a missing final newline, so that "printf hello" yields a record like "echo hello".
type lastLine struct {
	in   io.Reader
	last byte // last byte read; 0 if no newline is owed
}

// Read implements io.Reader.
func (l *lastLine) Read(b []byte) (int, error) {
	n, err := l.in.Read(b)
	if n > 0 {
		l.last = b[n-1]
		if l.last == '\n' {
			l.last = 0
		}
		return n, nil // the next Read repeats any error
	}
	if err == io.EOF && l.last != 0 && len(b) > 0 {
		b[0], l.last = '\n', 0
		return 1, nil
	}
	return 0, err
}
