package properties

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"
	"unicode/utf8"
)

func TestParse(t *testing.T) {
	for text, want := range map[string][]string{
		"a=1\nb: 2\nc 3\n  d\t=\t4  ":         {"1 a=1", "2 b=2", "3 c=3", "4 d=4"},
		"a=1\r\nb=2\rc=3\nd=4":                {"1 a=1", "2 b=2", "3 c=3", "4 d=4"},
		"# a=1 \\\n! b\n\nc==:# d":            {"4 c==:# d"},
		"a=1 \\\r\n   2\\\n\t# 3\nb=\\\\\nc=": {"1 a=1 2# 3", `4 b=\`, "5 c="},
		"a=1\\\n\nb=2\\":                      {"1 a=1", "3 b=2"},
		`a\ \=b=\u00e4\ud83d\ude00\t\x\u12`:   {"1 a =b=ä😀\txu12"},
		"a=gr\xf6\xdfe":                       {"1 a=größe"},
	} {
		var got []string
		for _, e := range Parse([]byte(text)) {
			got = append(got, fmt.Sprintf("%d %s=%s", e.Line, e.Key, e.Value))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

// Any input parses, and any value survives Java's escaping.
func FuzzParse(f *testing.F) {
	f.Add("a=\\ud83d\\ude00 \\\n b\r\\")
	f.Add("😀 \\u")
	f.Fuzz(func(t *testing.T, s string) {
		Parse([]byte(s))
		if !utf8.ValidString(s) {
			return
		}
		escaped := []byte("key=")
		for _, unit := range utf16.Encode([]rune(s)) {
			escaped = fmt.Appendf(escaped, "\\u%04x\\\n  ", unit)
		}
		if got := Parse(escaped); len(got) != 1 || got[0].Value != strings.TrimSpace(s) {
			t.Errorf("%q became %+v", s, got)
		}
	})
}
