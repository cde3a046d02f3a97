package inputfile

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/google/go-cmp/cmp"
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

func zipped(t testing.TB, text string) []byte {
	t.Helper()
	var out bytes.Buffer
	z := gzip.NewWriter(&out)
	if _, err := z.Write([]byte(text)); err != nil {
		t.Fatal(err)
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func TestCheckUTF8(t *testing.T) {
	if err := CheckUTF8([]byte("café\n")); err != nil {
		t.Error(err)
	}
	if err := CheckUTF8([]byte("one\ncaf\xe9\n")); err == nil || !strings.Contains(err.Error(), "line 2") {
		t.Errorf("%v, want line 2 to be named", err)
	}
}

func TestSamples(t *testing.T) {
	const ndjson = "{\"id\":1}\r\n\r\n{\"id\":2}\r\n"
	two := []string{`{"id":1}`, `{"id":2}`}
	for _, c := range []struct {
		about, name string
		raw         []byte
		want        []string
	}{
		{"lines", "x.ndjson", []byte(ndjson), two},
		{"a mark", "x.ndjson", []byte("\xef\xbb\xbf" + ndjson), two},
		{"UTF-16", "x.ndjson", encodeUTF16(ndjson, binary.LittleEndian, true), two},
		{"gzip", "x.ndjson.gz", zipped(t, ndjson), two},
		{"gzip without the name", "x.ndjson", zipped(t, ndjson), two},
		{"an array on several lines", "x.json", []byte("[\n  {\"id\": 1},\n  {\"id\": 2}\n]\n"), two},
		{"an array on one line", "x.json", []byte(`[{"id": 1}, {"id": 2}]`), two},
		{"documents on several lines", "x.txt", []byte("{\n \"id\": 1\n}\n{\n \"id\": 2\n}\n"), two},
		{"a line that is an array", "x.ndjson", []byte("[1, 2]\n"), []string{"[1, 2]"}},
		{"what only looks like JSON", "x.log", []byte("[info] a\n[warn] b\n"), []string{"[info] a", "[warn] b"}},
		{"a table", "X.CSV", []byte("id,text\r\n1,\"a\nb \"\"c\"\"\"\r\n2,d\r\n"), []string{"id,text", "1,\"a\nb \"\"c\"\"\"", "2,d"}},
		{"a line of spaces", "x.ndjson", []byte("{\"id\":1}\n \t\n{\"id\":2}"), two},
		{"carriage returns", "x.ndjson", []byte("{\"id\":1}\r{\"id\":2}\r"), two},
		{"an indented array", "x.json", []byte("  [\n{\"id\": 1},\n{\"id\": 2}]"), two},
		{"Excel's separator line and empty rows", "x.csv", []byte("sep=;\r\nid;n\r\n;\r\n1;2\r\n"), []string{"id;n", "1;2"}},
		{"a quote inside a cell", "x.csv", []byte("id,size\n1,5\" disk\n2,d"), []string{"id,size", "1,5\" disk", "2,d"}},
		{"no text", "x.txt", nil, nil},
	} {
		list, err := Samples(c.name, c.raw, 1<<20)
		if err != nil {
			t.Errorf("%s: %v", c.about, err)
		}
		var got []string
		for _, s := range list {
			got = append(got, string(s))
		}
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s: %s", c.about, diff)
		}
	}
}

func TestUnreadableSamples(t *testing.T) {
	for name, raw := range map[string][]byte{
		"zstd": []byte("\x28\xb5\x2f\xfdxxxx"), "zip": []byte("PK\x03\x04xxxx"), "corrupt": zipped(t, "abc")[:15],
		"larger than": zipped(t, strings.Repeat("x", 2<<20)),
	} {
		if _, err := Samples("x.txt", raw, 1<<20); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: %v, want the cause by name", name, err)
		}
	}
}

func TestMalformedSamples(t *testing.T) {
	for _, c := range []struct{ name, text, want string }{
		{"x.csv", "id,text\n1,\"a\n2,b\n", "row at line 2 that is never closed"},
		{"x.json", "[\n{\"id\": 1},\n]\n", "not valid JSON in the document that starts in line 1"},
		{"x.txt", "{\n\"id\": 1\n}\n{\n\"id\": 2\n", "starts in line 4"},
	} {
		if _, err := Samples(c.name, []byte(c.text), 1<<20); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: %v, want %s", c.text, err, c.want)
		}
	}
}

func FuzzSamples(f *testing.F) {
	f.Add("x.json", []byte("[\n{\"a\":1}\n]"))
	f.Add("x.csv", []byte("a,b\n\"1\n\",2"))
	f.Add("x", encodeUTF16("ab\n", binary.BigEndian, true))
	f.Add("x", zipped(f, "{}\n"))
	f.Fuzz(func(t *testing.T, name string, raw []byte) {
		list, err := Samples(name, raw, 1<<16)
		if err != nil {
			return
		}
		for _, s := range list {
			if len(s) == 0 {
				t.Fatalf("an empty record of %q", raw)
			}
		}
	})
}
