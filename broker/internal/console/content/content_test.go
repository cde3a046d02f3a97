package content

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"
	"unicode/utf8"
)

func TestJSONForms(t *testing.T) {
	const stored = `{"n": "M\u00fcller \ud83d\ude00 a\/b \u003c", "q": "\u0022\\u0041\n\u202e\ud800 \x"}`
	for _, c := range [][2]string{
		{string(Readable(nil, []byte(stored))), `{"n": "Müller 😀 a/b <", "q": "\"\\u0041\n\u202e\ud800 \x"}`},
		{string(Canonical(nil, []byte(stored))), `{"n":"Müller 😀 a/b <","q":"\"\\u0041\n\u202e\ud800 \x"}`},
		{string(Unescaped(nil, []byte(`"a\"b\\\n\u00`))), "\"a\"b\\\n\\u00"},
	} {
		if c[0] != c[1] {
			t.Errorf("got  %s\nwant %s", c[0], c[1])
		}
	}
}

// FuzzJSON checks T2 against encoding/json.
func FuzzJSON(f *testing.F) {
	for _, seed := range []string{`{"a b": ["\u00e9\\", "\ud83d\ude00\u005c\" "]}`, `"\ud800\u0041"`, `"\`, `[1, 2]`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, stored []byte) {
		var want any
		valid := utf8.Valid(stored) && json.Unmarshal(stored, &want) == nil
		for _, form := range [][]byte{Readable(nil, stored), Canonical(nil, stored)} {
			var got any
			if len(form) > len(stored) || valid && (json.Unmarshal(form, &got) != nil || !reflect.DeepEqual(got, want)) {
				t.Errorf("%q became %q", stored, form)
			}
		}
	})
}

func TestKey(t *testing.T) {
	for key, want := range map[string]string{
		"\x00\x00\x12\x67": "4711 int32", "\xff\xff\xff\xff\xff\xff\xff\xfe": "-2 int64", "abcd": " ", "\x00\x01": " ",
		"\x12\x3e\x45\x67\xe8\x9b\x12\xd3\xa4\x56\x42\x66\x14\x17\x40\x00": "123e4567-e89b-12d3-a456-426614174000 uuid",
	} {
		if text, encoding := Key(nil, []byte(key)); string(text)+" "+string(encoding) != want {
			t.Errorf("%q: %s %s", key, text, encoding)
		}
	}
	for encoding, text := range map[Encoding]string{Int32: "2147483648", Int64: "1.5", UUID: "12", Hex: "f", "float": "1"} {
		if b, err := encoding.Parse(text); err == nil {
			t.Errorf("%s %s: %q", encoding, text, b)
		}
	}
}

// FuzzKey checks T1.
func FuzzKey(f *testing.F) {
	for _, n := range []int{4, 8, 16} {
		f.Add(bytes.Repeat([]byte{0x80}, n))
	}
	f.Fuzz(func(t *testing.T, key []byte) {
		if text, encoding := Key(nil, key); encoding != "" {
			if back, err := encoding.Parse(string(text)); !bytes.Equal(back, key) {
				t.Errorf("%q is shown as %s, which is %q (%v)", key, text, back, err)
			}
		}
	})
}
