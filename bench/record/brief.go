package main

import (
	"io"
	"os"
)

// isTerminal reports whether a person reads w, rather than benchstat.
func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	st, err := f.Stat()
	return err == nil && st.Mode()&os.ModeCharDevice != 0
}

// namesOnly passes on text without the figures of its result lines. It does not wait for the end of a line, because go
// test may print a benchmark's name before it runs it.
type namesOnly struct {
	w    io.Writer
	head []byte // the start of the current line
	mute bool   // the rest of the current line is figures
}

const resultPrefix = "Benchmark"

// Write implements io.Writer.
func (n *namesOnly) Write(b []byte) (int, error) {
	var kept []byte
	for _, c := range b {
		switch {
		case c == '\n':
			n.head, n.mute = n.head[:0], false
		case len(n.head) < len(resultPrefix):
			n.head = append(n.head, c)
		case string(n.head) == resultPrefix && c == '\t':
			n.mute = true
		}
		if !n.mute {
			kept = append(kept, c)
		}
	}
	_, err := n.w.Write(kept)
	return len(b), err
}
