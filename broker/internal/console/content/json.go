package content

import (
	"bytes"
	"encoding/hex"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// MayBeJSON reports whether data starts like a JSON object, array or string. It may be only the start of one.
func MayBeJSON(data []byte) bool {
	data = bytes.TrimLeft(data, " \t\r\n")
	return len(data) > 0 && (data[0] == '{' || data[0] == '[' || data[0] == '"')
}

// Escaped reports whether Readable or Unescaped may change data.
func Escaped(data []byte) bool { return MayBeJSON(data) && bytes.IndexByte(data, '\\') >= 0 }

// Readable appends JSON with characters in place of the escapes that it does not need, such as the \u00fc of Python, the
// \u003c of Go and the \/ of PHP. Quotes, backslashes and invisible characters stay escaped.
func Readable(dst, json []byte) []byte { return unescape(dst, json, needsEscape) }

// Unescaped appends JSON with characters in place of all escapes. The result is for searching, and is no longer JSON.
func Unescaped(dst, json []byte) []byte { return unescape(dst, json, func(rune) bool { return false }) }

// Canonical appends the Readable form without spaces between tokens.
func Canonical(dst, json []byte) []byte {
	start := len(dst)
	dst = Readable(dst, json)
	out, quoted, escaped := dst[:start], false, false
	for _, c := range dst[start:] {
		if quoted || c > ' ' {
			out = append(out, c)
		}
		quoted, escaped = quoted != (c == '"' && !escaped), c == '\\' && !escaped
	}
	return out
}

func needsEscape(c rune) bool {
	return c == '"' || c == '\\' || unicode.In(c, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

func unescape(dst, json []byte, keep func(rune) bool) []byte {
	for {
		at := bytes.IndexByte(json, '\\')
		if at < 0 {
			return append(dst, json...)
		}
		dst, json = append(dst, json[:at]...), json[at:]
		c, size := readEscape(json)
		switch {
		case c < 0:
			dst = append(dst, json[:size]...)
		case !keep(c):
			dst = utf8.AppendRune(dst, c)
		case c == '"' || c == '\\': // .NET writes \u0022
			dst = append(dst, '\\', byte(c))
		default:
			dst = append(dst, json[:size]...)
		}
		json = json[size:]
	}
}

// readEscape returns the character and the length of the escape at the start of b. The character of an invalid one is -1.
func readEscape(b []byte) (c rune, size int) {
	const short, meant = `"\/bfnrt`, "\"\\/\b\f\n\r\t"
	if len(b) < 2 {
		return -1, 1
	}
	if i := bytes.IndexByte([]byte(short), b[1]); i >= 0 {
		return rune(meant[i]), 2
	}
	if c = codeUnit(b); c < 0 {
		return -1, 1
	} else if !utf16.IsSurrogate(c) {
		return c, 6
	}
	if c = utf16.DecodeRune(c, codeUnit(b[6:])); c == unicode.ReplacementChar {
		return -1, 6
	}
	return c, 12
}

// codeUnit returns the value of the \uXXXX at the start of b, or -1.
func codeUnit(b []byte) rune {
	var unit [2]byte
	if len(b) < 6 || b[0] != '\\' || b[1] != 'u' {
		return -1
	}
	if _, err := hex.Decode(unit[:], b[2:6]); err != nil {
		return -1
	}
	return rune(unit[0])<<8 | rune(unit[1])
}
