package text

import (
	"encoding/binary"
	"testing"
	"unicode/utf16"
)

func encodeUTF16(text string, order binary.AppendByteOrder, mark bool) (raw []byte) {
	if mark {
		raw = order.AppendUint16(raw, 0xfeff)
	}
	for _, u := range utf16.Encode([]rune(text)) {
		raw = order.AppendUint16(raw, u)
	}
	return raw
}

// Every supported encoding decodes to the same text.
func TestToUTF8(t *testing.T) {
	const text = "größe = \"π 😀\"\r\nzweite\n"
	for name, raw := range map[string][]byte{
		"plain": []byte(text), "with BOM": []byte("\xef\xbb\xbf" + text),
		"UTF-16LE": encodeUTF16(text, binary.LittleEndian, true), "UTF-16BE": encodeUTF16(text, binary.BigEndian, true),
	} {
		if got := string(ToUTF8(raw)); got != text {
			t.Errorf("%s: %q, want %q", name, got, text)
		}
	}
	const latin = "id,name\n1,anna\n"
	for _, order := range []binary.AppendByteOrder{binary.LittleEndian, binary.BigEndian} {
		if got := string(ToUTF8(encodeUTF16(latin, order, false))); got != latin {
			t.Errorf("UTF-16 without BOM: %q, want %q", got, latin)
		}
	}
}
