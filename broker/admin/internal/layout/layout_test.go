package layout

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kgo"
)

func readAll(t testing.TB, layout, in string, null *string) (all []*kgo.Record, err error) {
	t.Helper()
	r, err := NewReader(strings.NewReader(in), layout, null)
	if err != nil {
		return nil, err
	}
	for {
		rec, err := r.Read()
		if err == io.EOF {
			return all, nil
		}
		if err != nil {
			return all, err
		}
		all = append(all, rec)
	}
}

// describe formats a record in one line, distinguishing null from "".
func describe(r *kgo.Record) string {
	text := func(b []byte) string { return string(quote(nil, b)) }
	s := text(r.Key) + " " + text(r.Value)
	for _, h := range r.Headers {
		s += " " + h.Key + "=" + text(h.Value)
	}
	if r.Partition != 0 || !r.Timestamp.IsZero() {
		s += fmt.Sprint(" ", r.Partition, " ", r.Timestamp.UnixMilli())
	}
	return s
}

func TestRead(t *testing.T) {
	null := func(s string) *string { return &s }
	for _, c := range []struct {
		layout, in string
		null       *string
		want       string // records separated by |, then ! and the expected error text
	}{
		{"%v\n", "a\n\nb", nil, `null "a"|null ""|null "b"`},
		{"%v\n", "a\n\nb", null(""), `null "a"|null null|null "b"`},
		{"%k:%v\n", "alice:\n:x\na:b:c\n", nil, `"alice" ""|"" "x"|"a" "b:c"`},
		{"%k:%v\n", "alice:NULL\nNULL:NUL\n", null("NULL"), `"alice" null|null "NUL"`},
		{"%k:%v\n", "a:1\noops\nb:2\n", nil, `"a" "1"!line 2 (record 2): missing ":" after the key`},
		{"%k:%v\n", "a:1\noops", nil, `"a" "1"!line 2 (record 2): missing ":"`},
		{"%k\\t%v\\n", "a\t1\n", nil, `"a" "1"`},
		{"%k\n%v\n\n", "a\nx\ny\n\nb\n\n\n", nil, `"a" "x\ny"|"b" ""`}, // a multi-line layout
		{"%k:%v;", "a\nb:c\nd;", nil, `"a\nb" "c\nd"`},
		{"%k:%v", "a:b\nc", nil, `"a" "b\nc"`},
		{"%v", "", nil, ""},
		{"%k\n", "gone\n", nil, `"gone" null`},
		{"%p %d %v\n", "2 1700000000000 x\n-1 -1 y\n", nil, `null "x" 2 1700000000000|null "y" -1 -1`},
		{"%p %v\n", "x y\n", nil, `!found "x", want a number`},
		{"%p %v\n", "4294967296 y\n", nil, `!invalid partition 4294967296`},
		{"%d %v\n", "99999999999999999999 y\n", nil, `!want a number`},
		{"%K %k %V %v\n", "1 \n 3 a\nb\n0  0 \n", nil, `"\n" "a\nb"|"" ""`},
		{"%V{big32}%v", "\x00\x00\x00\x02ab\x00\x00\x00\x00", nil, `null "ab"|null ""`},
		{"%V{big32}%v", "\x00\x00\x00\x02a", nil, `!the input ends within the record`},
		{"%V{big32}%v", "\xff\xff\xff\xffa", nil, `!the limit is`},
		{"%V{little16}%v", "\x02\x00ab", nil, `null "ab"`},
		{"%V{hex4}%v", "2abfabc", nil, `null "ab"!the input ends within`},
		{"%K{2}%k%v\n", "abc\n", nil, `"ab" "c"`},
		{"%k{2}%v\n", "abc\n", nil, `"ab" "c"`},
		{"%k{hex} %v{base64}\n", "00ff YQ==\n -\n", null("-"), `"\x00\xff" "a"|"" null`},
		{"%k{hex}\n", "0\n", nil, `!not valid hex`},
		{"%v{json} %k\n", "{\"a\" : [1, \"}\\\"\"]} k\nnull x\n-1.5e3 y\n", nil, `"k" "{\"a\":[1,\"}\\\"\"]}"|"x" "null"|"y" "-1.5e3"`},
		{"%v{json}", "1 2\n\"a\"{}", nil, `null "1"|null "2"|null "\"a\""|null "{}"`},
		{"%v{json}\n", "{1}\n", nil, `!invalid JSON`},
		{"%k{re([a-z]+)}%v\n", "ab12\n", nil, `"ab" "12"`},
		{"%k{re([a-z]+)}%v\n", "12\n", nil, `!does not match`},
		{"%k{re#a*#}", "b", nil, `!the layout consumes no input`},
		{"%H%h{ %k=%v;} %v\n", "2 a=1; a=; x\n0 y\n", nil, `null "x" a="1" a=""|null "y"`},
		{"%H%h{%K}", "9999999999999", nil, `!ends within`},
		{"%k{quoted}%v{quoted}\n", "null\"null\"\n\"\\x00\\\"\\\\\"\"\"\n", nil, `null "null"|"\x00\"\\" ""`},
		{"%v{quoted}\n", "nul\n", nil, `!found "nul\n", want`},
		{"%v{quoted}\n", "\"a\n", nil, `!unterminated quoted string`},
		{"%v{quoted}\n", `"\q"`, nil, `!invalid quoted string`},
		// Y5
		{"%v\n", "\ufeffa\r\n\r\nb\rc\r\n\r\n\n", nil, `null "a"|null ""|null "b\rc"`},
		{"%v\n", "\n", nil, `null ""`},
		{"%v\n", "\xff\xfea\x00\r\x00\n\x00b\x00", nil, `null "a"|null "b"`},
		{"%v\n", "a\x00b\x00\xff\n", nil, `null "a\x00b\x00\xff"`},
		{`%v\x0a`, "\xff\xfea\x00\n", nil, `null "\xff\xfea\x00"`},
		{"%k:%v\n", "a:1\r\na:NULL\r\n\r\n", null("NULL"), `"a" "1"|"a" null`},
		{"%k:%v\n", "a:1\r\n\r\nb:2\r\n", nil, `"a" "1"!line 2 (record 2): missing ":"`},
		{"%k\n%v\n\n", "a\r\nx\r\n\r\n", nil, `"a" "x"`},
		{"%v{quoted} %p\n", "\"\\r\" 0\r\n\r\n", nil, `null "\r"`},
		{"%v{json}\n", "{}\r\n1\r\n \r\n", nil, `null "{}"|null "1"`},
		{"%v{json}", "\ufeff{}\r\n1\r\n", nil, `null "{}"|null "1"`},
		{"%v{re[.*]}\n", "a\r\n", nil, `null "a"`},
		{"%V %v\n", "3 \r\n\r\n2 ab\r\n", nil, `null "\r\n\r"|null "ab"`},
		{"%v\r\n", "a\nb\r\n", nil, `null "a\nb"`},
		{`%v\x0a`, "\ufeffa\r\n\n", nil, `null "\ufeffa\r"|null ""`},
		{"%p{byte}%v\n", "\x00a\r\n\n\n", nil, `null "a\r"|null "" 10 -62135596800000`},
		{"%t %o %e %x %y %v\n", "t 1 2 3 4 v\n", nil, `null "v"`},
		{"%%%{%}%v\n", "%{}v\n%%}x", nil, `null "v"!found "%%}", but the layout has "%{}"`},
	} {
		all, err := readAll(t, c.layout, c.in, c.null)
		lines := []string{}
		for _, r := range all {
			lines = append(lines, describe(r))
		}
		want, wantText, fails := strings.Cut(c.want, "!")
		if got := strings.Join(lines, "|"); got != want || (err != nil) != fails || fails && !strings.Contains(err.Error(), wantText) {
			t.Errorf("%q of %q: %s, %v\nwant %s", c.layout, c.in, got, err, c.want)
		}
	}
	for layout, wantText := range map[string]string{
		"": "empty", "%q": "%q cannot be read", "%k%K": "%K must come before %k", "%K%K": "twice", "%h{%k}": "%H%h{...}",
		"%v{": "closing brace", "%v{x}": "{quoted}",
		`\q`: "invalid escape", "%d{go#2006#}": "a number is decimal", "%V%v{json}": "self-delimiting",
		"%k{re[(]}": "missing", "%V{0}%v": "a constant", "%i%v": "cannot be read",
	} {
		if _, err := NewReader(strings.NewReader(""), layout, nil); err == nil || !strings.Contains(err.Error(), wantText) {
			t.Errorf("%q: got %v, want %q in it", layout, err, wantText)
		}
	}
}

// TestMatchesFranzGo checks that layouts parse as in franz-go's RecordReader, except that empty is not null.
func TestMatchesFranzGo(t *testing.T) {
	for layout, in := range map[string]string{
		"%v\n": "a\nb\n", "%k:%v\n": "a:1\nb:2:3\n", `%k\t%v\x0a`: "a\t1\n", "%v": "all\nof it", "%K%k%V%v": "1a2bc",
		"%V{big16}%v":              "\x00\x01a",
		"%p,%o,%d,%e,%x,%y,%t,%v;": "1,2,3,4,5,6,t,v;", "%H{byte}%h{%k=%v;}%v\n": "\x02a=1;b=2;v\n",
		"%v{json}%k\n": "{ \"a\":1 }k\n", "%k{re[\\d+]}%v\n": "12a\n",
		"%k{hex}%%%v{base64}\n": "61%YQ==\n", "%V{bool}%v": "truea", "%V{hex8}%v": "01a", "%K{3}%k%v\n": "abcd\n",
	} {
		old, err := kgo.NewRecordReader(strings.NewReader(in), layout)
		if err != nil {
			t.Fatal(layout, err)
		}
		var want []*kgo.Record
		for {
			rec, err := old.ReadRecord()
			if err == io.EOF {
				break
			}
			if err != nil {
				t.Fatalf("%q: %v", layout, err)
			}
			want = append(want, &kgo.Record{Key: rec.Key, Value: rec.Value, Headers: rec.Headers,
				Partition: rec.Partition, Timestamp: rec.Timestamp})
		}
		got, err := readAll(t, layout, in, nil)
		if diff := cmp.Diff(want, got, cmpopts.EquateEmpty(),
			cmpopts.IgnoreUnexported(kgo.Record{}, kgo.RecordAttrs{})); diff != "" || err != nil {
			t.Errorf("%q: %v\n%s", layout, err, diff)
		}
	}
}

var seed = flag.Uint64("layout.seed", testenv.Seed(0), "seed of the random records")

// awkwardBytes returns bytes that text formats tend to mangle.
func awkwardBytes(r *rand.Rand) []byte {
	pieces := []string{"", "null", "\n", "\r\n", "\"", "\\", "\x00", "\xff", "\u202e", "\ufffd", " ", ":", "ä", "%k", "NULL"}
	if r.IntN(4) == 0 {
		return nil
	}
	b := []byte{}
	for range r.IntN(4) {
		b = append(b, pieces[r.IntN(len(pieces))]...)
	}
	return b
}

// TestExact checks Y3.
func TestExact(t *testing.T) {
	r := rand.New(rand.NewPCG(*seed, 0))
	w, err := NewWriter(Exact, "")
	if err != nil {
		t.Fatal(err)
	}
	var text []byte
	var want []*kgo.Record
	for range 500 {
		rec := &kgo.Record{Key: awkwardBytes(r), Value: awkwardBytes(r), Partition: r.Int32N(5),
			Timestamp: time.UnixMilli([]int64{-1, 0, 1, 1.7e12, 1.7e15, 1.7e18, math.MaxInt64}[r.IntN(7)])}
		for range r.IntN(3) {
			rec.Headers = append(rec.Headers, kgo.RecordHeader{Key: string(awkwardBytes(r)), Value: awkwardBytes(r)})
		}
		want = append(want, rec)
		text = w(text, rec)
	}
	if n := strings.Count(string(text), "\n"); n != len(want) {
		t.Errorf("%d lines for %d records", n, len(want))
	}
	got, err := readAll(t, Exact, string(text), nil)
	if diff := cmp.Diff(want, got, cmpopts.IgnoreUnexported(kgo.Record{}, kgo.RecordAttrs{})); diff != "" || err != nil {
		t.Errorf("-layout.seed=%d: %v\n%s", *seed, err, diff)
	}
}

func TestWrite(t *testing.T) {
	rec := &kgo.Record{Topic: "t", Key: nil, Value: []byte("a\n"), Offset: 7, Timestamp: time.UnixMilli(1),
		Headers: []kgo.RecordHeader{{Key: "h"}}}
	for _, c := range []struct{ layout, null, want string }{
		{"%t %o %k=%v", "", "t 7 =a\n"},
		{"%K %k %V %v%h{ %k=%v}", "NULL", "4 NULL 2 a\n h=NULL"},
		{"%k{quoted} %k%%%v{quoted}", "-", `null -%"a\n"`},
		{"%H%h{ %k{quoted}:%V:%v}|%d{go#05.000#}", "-", `1 "h":1:-|00.001`},
		{"%v{hex}%d{strftime[%F]}", "", "610a1970-01-01"},
		{"", "", ""},
	} {
		w, err := NewWriter(c.layout, c.null)
		if err != nil {
			t.Errorf("%q: %v", c.layout, err)
			continue
		}
		if got := string(w(nil, rec)); got != c.want {
			t.Errorf("%q: %q, want %q", c.layout, got, c.want)
		}
	}
	for _, bad := range []string{"%q", "%v{quoted", "%h{%k{quoted}%q}", "%"} {
		if _, err := NewWriter(bad, ""); err == nil {
			t.Errorf("%q was accepted", bad)
		}
	}
}

// FuzzRead checks that reading terminates and that its output is bounded by the input's size.
func FuzzRead(f *testing.F) {
	f.Add(Exact, "0 1 \"a\" null 1 \"h\" null\n", "")
	f.Add("%K{big32}%k%v{json}%H{byte}%h{%k=%v;}", "\x00\x00\x00\x01a{}\x01a=b;", "-")
	f.Add("%k{re[a*]}%v{base64}\n", "aYQ==\n", "")
	f.Fuzz(func(t *testing.T, layout, in, null string) {
		if len(layout) > 100 {
			return
		}
		r, err := NewReader(strings.NewReader(in), layout, &null)
		if err != nil {
			return
		}
		for n := 0; ; n++ {
			rec, err := r.Read()
			if err != nil {
				return
			}
			if size := len(rec.Key) + len(rec.Value); size > len(in)+1 || n > len(in)+1 {
				t.Fatalf("record %d of %d bytes out of %d", n, size, len(in))
			}
		}
	})
}

// slow returns one byte per call, and then an error.
type slow struct{ s string }

func (s *slow) Read(b []byte) (int, error) {
	if s.s == "" {
		return 0, errBroken
	}
	n := copy(b[:1], s.s)
	s.s = s.s[n:]
	return n, nil
}

var errBroken = errors.New("broken")

// TestReadErrors checks that a read error is not mistaken for EOF.
func TestReadErrors(t *testing.T) {
	r, err := NewReader(&slow{"a:b\nc"}, "%k:%v\n", nil)
	if err != nil {
		t.Fatal(err)
	}
	if rec, err := r.Read(); err != nil || describe(rec) != `"a" "b"` {
		t.Error(rec, err)
	}
	if _, err := r.Read(); !errors.Is(err, errBroken) {
		t.Error(err)
	}
}
