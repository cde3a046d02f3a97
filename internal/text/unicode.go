package text

import (
	"bytes"
	"unicode/utf16"
	"unicode/utf8"
)

// ByteOrderMark is U+FEFF in UTF-8. Some editors write it at the start of a file.
const ByteOrderMark = "\ufeff"

const (
	markUTF16LE = "\xff\xfe"
	markUTF16BE = "\xfe\xff"
)

// IsUTF16 reports whether raw starts like UTF-16 text, with or without a byte order mark.
func IsUTF16(raw []byte) bool {
	return bytes.HasPrefix(raw, []byte(markUTF16LE)) || bytes.HasPrefix(raw, []byte(markUTF16BE)) || looksUTF16(raw, 0) || looksUTF16(raw, 1)
}

// ToUTF8 returns a file's content as UTF-8 without a byte order mark, converting from UTF-16 if needed. It does not copy
// UTF-8 input.
func ToUTF8(raw []byte) []byte {
	if text, ok := bytes.CutPrefix(raw, []byte(ByteOrderMark)); ok {
		return text
	}
	switch {
	case bytes.HasPrefix(raw, []byte(markUTF16LE)):
		return fromUTF16(raw[2:], 0, 1)
	case bytes.HasPrefix(raw, []byte(markUTF16BE)):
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
