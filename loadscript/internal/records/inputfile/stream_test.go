package inputfile

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
)

// streamAll reads a file in chunks of the given size.
func streamAll(file string, l Layout, size int) (records [][]byte, err error) {
	s, err := NewStream(strings.NewReader(file), l)
	if err != nil {
		return nil, err
	}
	s.size = size
	if l.JSON && l.Types == nil {
		if l.Types, err = s.InferTypes(); err != nil {
			return nil, err
		}
		return streamAll(file, l, size)
	}
	var c Chunk
	for err = s.Next(&c); err == nil; err = s.Next(&c) {
		for _, r := range c.Records {
			records = append(records, bytes.Clone(r))
		}
	}
	if err == io.EOF {
		err = nil
	}
	return records, err
}

var streamLayouts = []Layout{
	{Name: "a.txt", Records: "lines"}, {Name: "a.bin", Records: "length"}, {Name: "a.csv", Records: "lines"},
	{Name: "a.csv", Records: "lines", JSON: true},
	{Name: "a.json", Records: "lines", Header: new(true)},
}

type streamCase struct {
	layout int
	file   string
	// problem is part of the error, or empty for a valid file.
	problem string
}

func streamCases() []streamCase {
	many := func(s string) string { return strings.Repeat(s, 40) }
	table := "\ufeffOrders\n\nid;note\n" + many("1;\"two\n\"\"lines\"\"\"\r\n2;5\" disk\n") + "007;last"
	var packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	_, _ = io.WriteString(z, table)
	_ = z.Close()
	return []streamCase{
		{0, many("[info] a\r\n\n \nb\n") + many("a long line"), ""}, {0, many("{\"a\": 1}\n"), ""}, {0, many("{\n\"a\": 1\n}\n"), ""},
		{0, "\xff\xfe" + many("a\x00\xe9\x00\n\x00"), ""}, {0, "\xfe\xff" + many("\x00a\x00\n"), ""},
		{1, many("\x00\x00\x00\x03a\nb\x00\x00\x00\x00"), ""}, {2, table, ""}, {3, table, ""}, {3, packed.String(), ""},
		{4, "[\n" + many("{\"a\": [1]},\n") + "2]\n[3]", ""},
		{4, "[\n" + many("1,\n"), "at byte"}, {0, packed.String()[:packed.Len()-4], "at byte"},
		{1, many("\x00\x00\x00\x01a") + "\x00\x00\x00\x09a", "at byte 200"},
		{3, table + ";x", "line 124"}, {3, table + "\xff", "line 124"}, {3, table + "\n1;\"a", "line 125"},
	}
}

func TestStreamAgreesWithSplit(t *testing.T) {
	for i, c := range streamCases() {
		l := streamLayouts[c.layout]
		want, _, _ := l.Split([]byte(c.file), 1<<20)
		for size := 100; size < 140; size++ {
			got, err := streamAll(c.file, l, size)
			if !strings.Contains(fmt.Sprint(err), c.problem) || (c.problem == "" && (err != nil || !slices.EqualFunc(got, want, bytes.Equal))) {
				t.Fatalf("case %d in chunks of %d: got %q, %v", i, size, got, err)
			}
		}
	}
}

// FuzzStream checks that the chunk size does not change the records, except where the first chunk decides a table's layout.
func FuzzStream(f *testing.F) {
	for _, c := range streamCases() {
		f.Add(c.file, uint8(c.layout), uint8(50))
	}
	f.Fuzz(func(t *testing.T, file string, layout, size uint8) {
		l := streamLayouts[int(layout)%len(streamLayouts)]
		got, err := streamAll(file, l, int(size)+1)
		want, wantErr := streamAll(file, l, len(file)+1)
		if !l.IsTable() && ((err == nil) != (wantErr == nil) || (err == nil && !slices.EqualFunc(got, want, bytes.Equal))) {
			t.Errorf("got %q, %v; want %q, %v", got, err, want, wantErr)
		}
	})
}

func TestStreamReadsDecimalCommasOfLaterChunks(t *testing.T) {
	file := "id;price\n" + strings.Repeat("a;1.000\n", 100) + "b;2,5\n"
	l := Layout{Name: "a.csv", Records: "lines", JSON: true, Types: map[string]string{"price": "number"}}
	s, err := NewStream(strings.NewReader(file), l)
	if err != nil {
		t.Fatal(err)
	}
	s.size = 64
	if l.Types, err = s.InferTypes(); err != nil {
		t.Fatal(err)
	}
	want := strings.Repeat(`{"id":"a","price":1000} `, 100) + `{"id":"b","price":2.5}`
	if got := joined(streamAll(file, l, 64)); got != want {
		t.Errorf("got %s", got)
	}
}
