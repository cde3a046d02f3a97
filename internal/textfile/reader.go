package textfile

import (
	"bytes"
	"io"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// NewReader returns the text of r in UTF-8. A byte-order mark at the start selects UTF-8 or UTF-16, and is dropped.
// Without one, every byte passes unchanged.
func NewReader(r io.Reader) io.Reader {
	return transform.NewReader(r, &interactive{Transformer: unicode.BOMOverride(transform.Nop)})
}

// interactive keeps BOMOverride from waiting for three bytes if the first is ASCII, which starts no mark. A short first
// line from a terminal or a pipe would otherwise be held back until the second arrives.
type interactive struct {
	transform.Transformer
	started bool
}

// Transform implements transform.Transformer.
func (t *interactive) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	unmarked := !t.started && len(src) > 0 && src[0] < utf8.RuneSelf
	t.started = true
	return t.Transformer.Transform(dst, src, atEOF || unmarked)
}

// ToUTF8 is NewReader for content in memory.
func ToUTF8(content []byte) []byte {
	text := bytes.NewBuffer(make([]byte, 0, len(content)+bytes.MinRead))
	_, _ = text.ReadFrom(NewReader(bytes.NewReader(content))) // The decoder replaces invalid UTF-16, and never fails.
	return text.Bytes()
}
