package search

import (
	"bytes"
	"encoding/json"
	"math/big"
	"runtime"
	"strings"
	"testing"

	"github.com/streambus/streambus/engine/batch"
)

const order = ` {"id": 9223372036854775807, "note":"a \"quoted\" }, text\\", "status":"FAILED", "total":12.50, "zip":"007",
	"big":"9007199254740993", "paid":false, "coupon":null, "a.b":1, "caf\u00e9":"cr\u00e8me", "script":"${7*7}",
	"items":[{"sku":"x","n":2},{"sku":"y","tags":[[],"]"]}], "customer":{"status":"gold"}, "at":"2026-03-01T10:00:00Z"}`

func traceHeaders() []batch.Header {
	return []batch.Header{{Key: []byte("trace"), Value: []byte("t-1")}, {Key: []byte("null")}, {Key: []byte("a b"), Value: []byte{}}}
}

func TestMatch(t *testing.T) {
	for want, queries := range map[bool][]string{
		true: {
			``, `FAILED`, `o-47`, `t-1`, `"}, text"`, `FAILED gold`, `${7*7}`, `key:o-4711`, `key:"o-\x34711"`,
			`header:trace`, `header:trace=t-1`, `header:null`, `header:"a b"=""`, `/FAIL(ED|ING)/`, `/(?i)failed/`, `/^o-\d+$/`,
			`.status=FAILED`, `.status=="FAILED"`, `.status!=gold`, `.customer.status=gold`, `.items.1.sku=y`, `.items.1.tags.1=]`,
			`.items.0.n>=2`, `.total=12.5`, `.total=1.25e1`, `.total<100`, `.total>-100`, `.total<=12.50`, `.paid=false`, `.coupon=null`,
			`.id=9223372036854775807`, `.id>9223372036854775806`, `.big>9007199254740992`, `.zip=007`, `."a.b"=1`, `.café=crème`,
			`.at>2026-02-28`, `.status!=3`, `.note="a \"quoted\" }, text\\"`,
		},
		false: {
			`failed`, `FAILED silver`, `49`, `key:o-47`, `key:""`, `header:trace=t`, `header:span`, `header:null=""`, `/^FAILED/`,
			`.status=gold`, `.sku=x`, `.missing!=1`, `.items.2.sku!=x`, `.items.-1.sku=y`, `.items.x=1`, `.status.0=F`, `.total="12.5"`,
			`.total>100`, `.id=9223372036854775806`, `.id=9223372036854775808`, `.big=9007199254740992`, `.zip=7`, `.status>3`,
		},
	} {
		for _, text := range queries {
			q, err := Parse(text)
			if err != nil {
				t.Errorf("%s: %v", text, err)
			} else if got := q.Match([]byte("o-4711"), []byte(order), traceHeaders, nil); got != want {
				t.Errorf("%s: got %t", text, got)
			}
		}
	}
}

// What people type and paste finds its record, and not its neighbour.
func TestInformalQueries(t *testing.T) {
	const (
		python = `{"after": {"id": 12, "name": "Anna M\u00fcller", "city": "\u7530\u4e2d", "status": "FAILED", "tags": ["a", "b"]}, ` +
			`"url": "\/api\/orders\/4711", "note": "say \"hi\"\n"}`
		other = `{"after": {"id": 123, "name": "Anna Miller", "status": "FAILED_TWICE", "tags": ["b"]}, "note": "FAILED"}`
	)
	for _, c := range []struct {
		key, value string
		queries    []string
	}{
		{"", python, []string{`Müller`, `田中`, `"Anna Müller"`, `/Mü.ler/`, `/MÜLLER/i`, `M\u00fcller`, `/api/orders/4711`, `"say \"hi\"\n"`,
			`\"hi\"`, `"\/api"`, `status=FAILED id=12`, `status:FAILED id:12`, `status = 'FAILED'`, `id<100`, `id <100`, `id < 100`,
			`after.status=FAILED`,
			`$.after.status=FAILED`, `$.after.tags[0]=a`, `.after.tags[1]=b`, `.after.id = 12`, `"status": "FAILED"`, `"id":12,`, `"id": 12`,
			`"id": 12, "name": "Anna Müller",`, `"tags": [ "a","b" ]`, `["a","b"]`, `{"after":{"id":12,"name":"Anna Mü…`}},
		{"", "level=warn [ERROR] http://host/a id= x", []string{`level=warn`, `[ERROR] level`, `http://host/a`, `id= x`}},
		{"", `INFO got {"id": 1200}, {"id": 12.5} and {"id": 12}`, []string{`"id": 12`}},
		{"", "<order><id>7</id> timeout</order>", []string{`timeout <id>7</id>`, `timeout </order>`}},
		{`{"id":1001}`, "", []string{`key:{"id": 1001}`, `key: {"id":1001}`, `"id":1001`, `{"id": 1001}`, `id=1001`}},
		{"o-4711", "", []string{`key=o-4711`, `key: o-4711`}},
		{`"o-4711"`, "", []string{`key:"o-4711"`}},
		{"\x00\x00\x00\x00\x00\x00\x12\x67", "", []string{`key:4711`, `key=4711`, `4711`, `/^47/`, `key:00 00 00 00 00 00 12 67`}},
		{"\xff\xff\xff\xfe", "", []string{`key:-2`}},
		{"abcd", "", []string{`key:1633837924`}}, // an integer that looks like text
		{"\x12\x3e\x45\x67\xe8\x9b\x12\xd3\xa4\x56\x42\x66\x14\x17\x40\x00", "", []string{`key:123e4567-e89b-12d3-a456-426614174000`, `e89b-12d3`}},
		{"\x09\x00", "\x00\x01binary", []string{`key:09 00`, `00 01 62 69`, `00 01 62 69…`}},
	} {
		for _, text := range c.queries {
			q, err := Parse(text)
			if err != nil {
				t.Errorf("%s: %v", text, err)
			} else if !q.Match([]byte(c.key), []byte(c.value), traceHeaders, nil) || q.Match([]byte(`{"id":10010}`), []byte(other), traceHeaders, nil) {
				t.Errorf("%s is read as %q", text, q.Describe())
			}
		}
	}
	q, _ := Parse(`trace=t-1 /api/ .n>=2`)
	const want = "any field named trace is “t-1”, or the header trace is “t-1”, or it contains “trace=t-1”; " +
		"the key or value matches the regular expression “api”; the field .n is at least 2"
	if got := strings.Join(q.Describe(), "; "); got != want {
		t.Error(got)
	}
}

func TestNullMatchesNothing(t *testing.T) {
	for _, text := range []string{`key:""`, `""`, `//`, `.a!=1`} {
		if q, _ := Parse(text); q.Match(nil, nil, func() []batch.Header { return nil }, nil) {
			t.Errorf("%s matches a record with a null key and value", text)
		}
	}
}

func TestMatchDecoded(t *testing.T) {
	decoder := func(data, _ []byte) ([]byte, string) {
		return map[byte][]byte{1: []byte(`"o-1"`), 2: []byte(`{"status":"FAILED"}`)}[data[4]], "test"
	}
	q, _ := Parse(`key:o-1 .status=FAILED FAIL /"status"/ raw`)
	key, value := []byte("\x00\x00\x00\x00\x01k"), []byte("\x00\x00\x00\x00\x02raw")
	if !q.Match(key, value, traceHeaders, decoder) || q.Match(key, value, traceHeaders, nil) {
		t.Error("the record must match with the decoder, and only with it")
	}
}

func TestParseErrors(t *testing.T) {
	for text, want := range map[string]string{
		`"open`: "not closed", `"a"b`: "a space must follow", `key:`: "missing", `header:=1`: "missing",
		`/(/`: "missing closing )", `/(a{30}){30}/`: "too complex",
		`.status`: "needs a comparison", `.a=`: "missing", `..a=1`: "missing",
		strings.Repeat("a ", maxTerms+1): "more than 16 terms", strings.Repeat("a", MaxQueryBytes+1): "the limit is 1024",
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40s: %v, want %q", text, err, want)
		}
	}
}

// FuzzQuery checks that no query panics or allocates much (S4).
func FuzzQuery(f *testing.F) {
	for _, text := range []string{`key:k header:a=b /x{400}/ .a.0."b">=1e3 "t"`, `/(\pL{20}){20}/`, `new ProcessBuilder("id").start()`,
		`"a": [1], b=2 $.c[0]<1 key:{"a":1} 00 01 02 03 {"a…`} {
		f.Add(text, []byte(order))
	}
	f.Fuzz(func(t *testing.T, text string, value []byte) {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		if q, err := Parse(text); err == nil {
			q.Match(value, value[:min(len(value), 4096)], traceHeaders, nil)
			q.Describe()
		}
		runtime.ReadMemStats(&after)
		if after.TotalAlloc-before.TotalAlloc > 64<<20 {
			t.Errorf("%q allocates %d bytes", text, after.TotalAlloc-before.TotalAlloc)
		}
	})
}

// FuzzLiteral checks that the shortcut for patterns loses no match.
func FuzzLiteral(f *testing.F) {
	for _, c := range [][2]string{{`(?i)refund`, "a REFUND"}, {`(?i)kiosk`, "\u212aIO\u017fk"}, {`\d+(ab)+c?|x`, "x"}, {`a(bc)*d`, "ad"},
		{`(?i:é-a)B\xff`, "É-AB\u00ff"}, {`\x{fffd}a`, "\xffa"}} {
		f.Add(c[0], []byte(c[1]))
	}
	f.Fuzz(func(t *testing.T, pattern string, data []byte) {
		q, err := Parse("/" + pattern + "/")
		if err == nil && q.terms[0].pattern != nil && q.terms[0].pattern.Match(data) && !q.terms[0].literal.mayOccurIn(data) {
			t.Errorf("%q matches %q without %q", pattern, data, q.terms[0].literal.text)
		}
	})
}

// FuzzLookup compares lookup with encoding/json.
func FuzzLookup(f *testing.F) {
	for _, name := range []string{"id", "note", "items", "café", "at", "none"} {
		f.Add([]byte(order), name)
		f.Add([]byte(order[:100]), name)
	}
	f.Fuzz(func(t *testing.T, document []byte, name string) {
		got := lookup(document, []string{name})
		d := json.NewDecoder(bytes.NewReader(document))
		if first, _ := d.Token(); !json.Valid(document) || first != json.Delim('{') || !bytes.Equal(bytes.ToValidUTF8(document, nil), document) {
			return
		}
		var want json.RawMessage
		for d.More() && want == nil {
			key, _ := d.Token()
			_ = d.Decode(&want)
			if key != name {
				want = nil
			}
		}
		if !bytes.Equal(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

// FuzzDecimal compares decimal with math/big.
func FuzzDecimal(f *testing.F) {
	numbers := []string{"0", "-0.0", "0e5", "1", "10", "1.0e1", "0.010", "1e-2", "-1", "-1.5", "9223372036854775807", "9223372036854775806"}
	for _, a := range numbers {
		for _, b := range numbers {
			f.Add(a, b)
		}
	}
	f.Fuzz(func(t *testing.T, a, b string) {
		x, okX := parseDecimal([]byte(a))
		y, okY := parseDecimal([]byte(b))
		if !okX || !okY || max(x.exponent, -x.exponent, y.exponent, -y.exponent) > 1000 {
			return
		}
		bigX, okX := new(big.Rat).SetString(a)
		bigY, okY := new(big.Rat).SetString(b)
		if okX && okY && x.compare(&y) != bigX.Cmp(bigY) {
			t.Errorf("%s compared with %s is %d", a, b, x.compare(&y))
		}
	})
}

func FuzzCursor(f *testing.F) {
	f.Add((&Cursor{TopicID: "id", Backward: true, Bytes: 7, Parts: []Position{
		{Range: Range{0, 1, 1<<63 - 1}, Origin: 5, Time: 9, Deferred: true}, {Range: Range{3, AtTime, End}, Origin: End}}}).String())
	f.Add(cursorVersion + "AAAAAP8")
	f.Fuzz(func(t *testing.T, text string) {
		if c, err := ParseCursor(text); err == nil {
			if again, err := ParseCursor(c.String()); err != nil || again.String() != c.String() {
				t.Errorf("%+v does not survive its text form: %v", c, err)
			}
		}
	})
}
