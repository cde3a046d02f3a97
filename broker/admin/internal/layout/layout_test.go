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

// tell is a record in a line: null is not "".
func tell(r *kgo.Record) string {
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
		want       string // records, with | between them; what an error says after !
	}{
		{"%v\n", "a\n\nb", nil, `null "a"|null ""|null "b"`},
		{"%v\n", "a\n\nb", null(""), `null "a"|null null|null "b"`},
		{"%k:%v\n", "alice:\n:x\na:b:c\n", nil, `"alice" ""|"" "x"|"a" "b:c"`},
		{"%k:%v\n", "alice:NULL\nNULL:NUL\n", null("NULL"), `"alice" null|null "NUL"`},
		{"%k:%v\n", "a:1\noops\nb:2\n", nil, `"a" "1"!line 2 (record 2): there is no ":" after the key`},
		{"%k:%v\n", "a:1\noops", nil, `"a" "1"!line 2 (record 2): there is no ":"`},
		{"%k\\t%v\\n", "a\t1\n", nil, `"a" "1"`},
		{"%k\n%v\n\n", "a\nx\ny\n\nb\n\n\n", nil, `"a" "x\ny"|"b" ""`}, // over lines, as the layout says
		{"%k:%v;", "a\nb:c\nd;", nil, `"a\nb" "c\nd"`},
		{"%k:%v", "a:b\nc", nil, `"a" "b\nc"`},
		{"%v", "", nil, ""},
		{"%k\n", "gone\n", nil, `"gone" null`},
		{"%p %d %v\n", "2 1700000000000 x\n-1 -1 y\n", nil, `null "x" 2 1700000000000|null "y" -1 -1`},
		{"%p %v\n", "x y\n", nil, `!"x" stands where a number is wanted`},
		{"%p %v\n", "4294967296 y\n", nil, `!there is no partition 4294967296`},
		{"%d %v\n", "99999999999999999999 y\n", nil, `!stands where a number is wanted`},
		{"%K %k %V %v\n", "1 \n 3 a\nb\n0  0 \n", nil, `"\n" "a\nb"|"" ""`},
		{"%V{big32}%v", "\x00\x00\x00\x02ab\x00\x00\x00\x00", nil, `null "ab"|null ""`},
		{"%V{big32}%v", "\x00\x00\x00\x02a", nil, `!the input ends within the record`},
		{"%V{big32}%v", "\xff\xff\xff\xffa", nil, `!the limit is`},
		{"%V{little16}%v", "\x02\x00ab", nil, `null "ab"`},
		{"%V{hex4}%v", "2abfabc", nil, `null "ab"!the input ends within`},
		{"%K{2}%k%v\n", "abc\n", nil, `"ab" "c"`},
		{"%k{2}%v\n", "abc\n", nil, `"ab" "c"`},
		{"%k{hex} %v{base64}\n", "00ff YQ==\n -\n", null("-"), `"\x00\xff" "a"|"" null`},
		{"%k{hex}\n", "0\n", nil, `!not in hex`},
		{"%v{json} %k\n", "{\"a\" : [1, \"}\\\"\"]} k\nnull x\n-1.5e3 y\n", nil, `"k" "{\"a\":[1,\"}\\\"\"]}"|"x" "null"|"y" "-1.5e3"`},
		{"%v{json}", "1 2\n\"a\"{}", nil, `null "1"|null "2"|null "\"a\""|null "{}"`},
		{"%v{json}\n", "{1}\n", nil, `!it is no JSON`},
		{"%k{re([a-z]+)}%v\n", "ab12\n", nil, `"ab" "12"`},
		{"%k{re([a-z]+)}%v\n", "12\n", nil, `!does not match`},
		{"%k{re#a*#}", "b", nil, `!the layout takes nothing from it`},
		{"%H%h{ %k=%v;} %v\n", "2 a=1; a=; x\n0 y\n", nil, `null "x" a="1" a=""|null "y"`},
		{"%H%h{%K}", "9999999999999", nil, `!ends within`},
		{"%k{quoted}%v{quoted}\n", "null\"null\"\n\"\\x00\\\"\\\\\"\"\"\n", nil, `null "null"|"\x00\"\\" ""`},
		{"%v{quoted}\n", "nul\n", nil, `!"nul\n" stands where`},
		{"%v{quoted}\n", "\"a\n", nil, `!does not end in its line`},
		{"%v{quoted}\n", `"\q"`, nil, `!is no quoted text`},
		{"%t %o %e %x %y %v\n", "t 1 2 3 4 v\n", nil, `null "v"`},
		{"%%%{%}%v\n", "%{}v\n%%}x", nil, `null "v"!"%%}" stands where the layout has "%{}"`},
	} {
		all, err := readAll(t, c.layout, c.in, c.null)
		lines := []string{}
		for _, r := range all {
			lines = append(lines, tell(r))
		}
		want, says, fails := strings.Cut(c.want, "!")
		if got := strings.Join(lines, "|"); got != want || (err != nil) != fails || fails && !strings.Contains(err.Error(), says) {
			t.Errorf("%q of %q: %s, %v\nwant %s", c.layout, c.in, got, err, c.want)
		}
	}
	for layout, says := range map[string]string{
		"": "empty", "%q": "%q cannot be read", "%k%K": "%K must stand before %k", "%K%K": "twice", "%h{%k}": "%H%h{...}", "%v{": "closing brace", "%v{x}": "{quoted}",
		`\q`: "none of", "%d{go#2006#}": "a number is read as", "%V%v{json}": "ends by itself", "%k{re[(]}": "missing", "%V{0}%v": "always the same", "%i%v": "cannot be read",
	} {
		if _, err := NewReader(strings.NewReader(""), layout, nil); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%q: %v, which does not say %q", layout, err, says)
		}
	}
}

// TestAsBefore: layouts mean what franz-go's reader takes them to mean, but for null, which empty is not.
func TestAsBefore(t *testing.T) {
	for layout, in := range map[string]string{
		"%v\n": "a\nb\n", "%k:%v\n": "a:1\nb:2:3\n", `%k\t%v\x0a`: "a\t1\n", "%v": "all\nof it", "%K%k%V%v": "1a2bc", "%V{big16}%v": "\x00\x01a",
		"%p,%o,%d,%e,%x,%y,%t,%v;": "1,2,3,4,5,6,t,v;", "%H{byte}%h{%k=%v;}%v\n": "\x02a=1;b=2;v\n", "%v{json}%k\n": "{ \"a\":1 }k\n", "%k{re[\\d+]}%v\n": "12a\n",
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
			want = append(want, &kgo.Record{Key: rec.Key, Value: rec.Value, Headers: rec.Headers, Partition: rec.Partition, Timestamp: rec.Timestamp})
		}
		got, err := readAll(t, layout, in, nil)
		if diff := cmp.Diff(want, got, cmpopts.EquateEmpty(), cmpopts.IgnoreUnexported(kgo.Record{}, kgo.RecordAttrs{})); diff != "" || err != nil {
			t.Errorf("%q: %v\n%s", layout, err, diff)
		}
	}
}

var seed = flag.Uint64("layout.seed", testenv.Seed(0), "of the random records")

// odd is bytes that a text format likes to lose.
func odd(r *rand.Rand) []byte {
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

// TestExact is Y3.
func TestExact(t *testing.T) {
	r := rand.New(rand.NewPCG(*seed, 0))
	w, err := NewWriter(Exact, "")
	if err != nil {
		t.Fatal(err)
	}
	var text []byte
	var want []*kgo.Record
	for range 500 {
		rec := &kgo.Record{Key: odd(r), Value: odd(r), Partition: r.Int32N(5), Timestamp: time.UnixMilli([]int64{-1, 0, 1, 1.7e12, 1.7e15, 1.7e18, math.MaxInt64}[r.IntN(7)])}
		for range r.IntN(3) {
			rec.Headers = append(rec.Headers, kgo.RecordHeader{Key: string(odd(r)), Value: odd(r)})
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
	rec := &kgo.Record{Topic: "t", Key: nil, Value: []byte("a\n"), Offset: 7, Timestamp: time.UnixMilli(1), Headers: []kgo.RecordHeader{{Key: "h"}}}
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
			t.Errorf("%q is taken", bad)
		}
	}
}

// FuzzRead: whatever layout and input are, reading ends, and takes no more memory than the input is long.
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

// slow gives a byte at a time and then an error.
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

// TestReadErrors: an input that fails is not one that ends.
func TestReadErrors(t *testing.T) {
	r, err := NewReader(&slow{"a:b\nc"}, "%k:%v\n", nil)
	if err != nil {
		t.Fatal(err)
	}
	if rec, err := r.Read(); err != nil || tell(rec) != `"a" "b"` {
		t.Error(rec, err)
	}
	if _, err := r.Read(); !errors.Is(err, errBroken) {
		t.Error(err)
	}
}
