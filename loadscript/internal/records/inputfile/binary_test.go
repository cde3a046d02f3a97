package inputfile

import (
	"bytes"
	"strings"
	"testing"
)

func TestFramed(t *testing.T) {
	list, err := Framed([]byte("\x00\x00\x00\x03a\nb\x00\x00\x00\x00\x00\x00\x00\x01\x00"), 100)
	if err != nil || len(list) != 3 || string(list[0]) != "a\nb" || len(list[1]) != 0 || string(list[2]) != "\x00" {
		t.Errorf("%q, %v", list, err)
	}
	if _, err := Framed([]byte("\x00\x00\x00\x01a\x00\x00\x00\x05ab"), 100); err == nil ||
		!strings.Contains(err.Error(), "record 2, at byte 5") {
		t.Errorf("%v", err)
	}
}

// Framed either accounts for every byte or returns an error.
func FuzzFramed(f *testing.F) {
	f.Add([]byte("\x00\x00\x00\x01a"))
	f.Add([]byte("\xff\xff\xff\xff"))
	f.Fuzz(func(t *testing.T, raw []byte) {
		list, err := Framed(raw, 1<<20)
		if err != nil || bytes.HasPrefix(raw, []byte("\x1f\x8b")) {
			return
		}
		n := 0
		for _, r := range list {
			n += 4 + len(r)
		}
		if n != len(raw) {
			t.Errorf("%d records of %d bytes take %d", len(list), len(raw), n)
		}
	})
}
