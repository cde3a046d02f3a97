package saved

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"unicode/utf16"
	"unicode/utf8"
)

// Text returns a file's content as UTF-8 without a byte order mark, converting from UTF-16 if needed. It does not copy
// UTF-8 input.
func Text(raw []byte) []byte {
	if text, ok := bytes.CutPrefix(raw, []byte("\xef\xbb\xbf")); ok {
		return text
	}
	switch {
	case bytes.HasPrefix(raw, []byte("\xff\xfe")):
		return fromUTF16(raw[2:], 0, 1)
	case bytes.HasPrefix(raw, []byte("\xfe\xff")):
		return fromUTF16(raw[2:], 1, 0)
	case looksUTF16(raw, 1):
		return fromUTF16(raw, 0, 1)
	case looksUTF16(raw, 0):
		return fromUTF16(raw, 1, 0)
	}
	return raw
}

// looksUTF16 reports whether raw starts like UTF-16 without a byte order mark: exactly every second byte, starting at
// from, is 0.
func looksUTF16(raw []byte, from int) bool {
	head := raw[:min(len(raw), 64)&^1]
	for i, c := range head {
		if (c == 0) != (i%2 == from) {
			return false
		}
	}
	return len(head) >= 4
}

// fromUTF16 decodes code units whose low and high bytes are at the given offsets.
func fromUTF16(raw []byte, low, high int) []byte {
	text := make([]byte, 0, len(raw)/2+len(raw)/8)
	unit := func(i int) rune { return rune(raw[i+low]) | rune(raw[i+high])<<8 }
	for i := 0; i+1 < len(raw); i += 2 {
		r := unit(i)
		if utf16.IsSurrogate(r) {
			next := rune(utf8.RuneError)
			if i+3 < len(raw) {
				next = unit(i + 2)
			}
			if r = utf16.DecodeRune(r, next); r != utf8.RuneError {
				i += 2
			}
		}
		text = utf8.AppendRune(text, r)
	}
	return text
}

// CheckUTF8 reports the first line that is not UTF-8. A file in a legacy code page would otherwise lose characters
// silently.
func CheckUTF8(text []byte) error {
	if utf8.Valid(text) {
		return nil
	}
	line := 1
	for rest := text; ; {
		r, n := utf8.DecodeRune(rest)
		if r == utf8.RuneError && n <= 1 {
			return fmt.Errorf("is not UTF-8 in line %d (byte 0x%02x): save it as UTF-8", line, rest[0])
		}
		if r == '\n' {
			line++
		}
		rest = rest[n:]
	}
}

// unsupportedFormats are recognized by their magic bytes.
var unsupportedFormats = []struct{ magic, name string }{
	{"\x28\xb5\x2f\xfd", "zstd"}, {"BZh", "bzip2"}, {"\xfd7zXZ", "xz"}, {"PK\x03\x04", "a zip archive or a spreadsheet file"},
	{"\x04\x22\x4d\x18", "lz4"}, {"PAR1", "Parquet"}, {"Obj\x01", "Avro's container format"},
}

// unpack decompresses gzip, up to limit bytes, and rejects other container formats by name.
func unpack(raw []byte, limit int) ([]byte, error) {
	for _, p := range unsupportedFormats {
		if bytes.HasPrefix(raw, []byte(p.magic)) {
			return nil, fmt.Errorf("is %s: extract it first, or save it as text with one record per line", p.name)
		}
	}
	if !bytes.HasPrefix(raw, []byte("\x1f\x8b")) {
		return raw, nil
	}
	z, err := gzip.NewReader(bytes.NewReader(raw))
	if err != nil {
		return nil, fmt.Errorf("is a corrupt gzip file: %w", err)
	}
	text, err := io.ReadAll(io.LimitReader(z, int64(limit)+1))
	if err != nil {
		return nil, fmt.Errorf("is a corrupt gzip file: %w", err)
	}
	if len(text) > limit {
		return nil, errTooLarge(limit)
	}
	return text, nil
}

func errTooLarge(limit int) error {
	return errors.New("is larger than " + fmt.Sprint(limit>>20) + "MiB when decompressed")
}
