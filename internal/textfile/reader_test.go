package textfile

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestNewReader(t *testing.T) {
	const text = "ä😀\r\n"
	const le, be = "\xe4\x00\x3d\xd8\x00\xde\r\x00\n\x00", "\x00\xe4\xd8\x3d\xde\x00\x00\r\x00\n"
	for name, c := range map[string]struct{ in, want string }{
		"empty":                 {"", ""},
		"UTF-8":                 {text, text},
		"UTF-8 with a mark":     {"\ufeff" + text, text},
		"only a mark":           {"\ufeff", ""},
		"a later mark":          {"a\ufeff", "a\ufeff"},
		"UTF-16LE":              {"\xff\xfe" + le, text},
		"UTF-16BE":              {"\xfe\xff" + be, text},
		"long UTF-16":           {"\xff\xfe" + strings.Repeat(le, 2000), strings.Repeat(text, 2000)},
		"truncated UTF-16":      {"\xff\xfea\x00b", "a\ufffd"},
		"UTF-16 without a mark": {le, le},
		"Latin-1":               {"gr\xf6\xdfe", "gr\xf6\xdfe"},
		"Latin-1 after a mark":  {"\ufeffgr\xf6\xdfe", "gr\xf6\xdfe"},
		"half a mark":           {"\xef\xbb", "\xef\xbb"},
	} {
		if got := string(ToUTF8([]byte(c.in))); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
		got, err := io.ReadAll(NewReader(iotest.OneByteReader(strings.NewReader(c.in))))
		if string(got) != c.want || err != nil {
			t.Errorf("%s, byte by byte: got %q, %v, want %q", name, got, err, c.want)
		}
	}
}

// terminal has one line, and fails the test where a real one would wait for the next.
type terminal struct {
	t    *testing.T
	line string
}

func (r *terminal) Read(p []byte) (int, error) {
	if r.line == "" {
		r.t.Fatal("the reader waits for a second line")
	}
	n := copy(p, r.line)
	r.line = r.line[n:]
	return n, nil
}

func TestFirstLineIsNotHeldBack(t *testing.T) {
	for typed, want := range map[string]string{"\n": "", "a\n": "a", "ä\n": "ä", "\xff\xfea\x00\n\x00": "a"} {
		if got, err := ReadLine(&terminal{t, typed}); got != want || err != nil {
			t.Errorf("%q: got %q, %v, want %q", typed, got, err, want)
		}
	}
}
