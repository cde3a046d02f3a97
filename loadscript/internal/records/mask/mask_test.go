package mask

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/records/capture"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire/client/registryclient"
	"github.com/streambus/streambus/wire/schema"
)

const (
	address = "ada@real.test"
	id      = "\x00\x00\x00\x00"
)

var secret = []byte("0123456789abcdef")

var definitions = map[byte]registryclient.Version{
	1: {Schema: `{"type":"record","name":"R","fields":[{"name":"email","type":["null","string","bytes"]}]}`},
	2: {Type: schema.Protobuf, Schema: `syntax = "proto3"; message A {} message B { string email = 1; }`},
	3: {Type: schema.JSON, Schema: `{"properties":{"email":{"pattern":"test$"}},"required":["n"]}`},
	4: {Schema: `["null",{"type":"record","name":"x.A","fields":[]},{"type":"record","name":"x.B","fields":[{"name":"email","type":"string"}]}]`},
	5: {Schema: `"string"`},
	8: {Schema: `{"type":"record","name":"R","fields":[{"name":"email","type":"string"},{"name":"b","type":"string"},{"name":"n","type":"int"}]}`},

	11: {Schema: `{"type":"record","name":"R","fields":[{"name":"name","type":["null","string"]}]}`},
	12: {Schema: `{"type":"record","name":"R","fields":[{"name":"name","type":["null","string"]},{"name":"who","type":"bytes"}]}`},
	14: {Type: schema.Protobuf, Schema: `syntax = "proto3"; message A { string name = 1; bytes who = 2; int32 n = 3; int32 m = 4; }`},
	15: {Type: schema.Protobuf, Schema: `syntax = "proto3"; import "google/protobuf/any.proto";
		import "google/protobuf/field_mask.proto"; message A { string name = 1; A inner = 2;
		repeated int32 n = 3; oneof o { string x = 4; string y = 6; } int32 m = 7; map<string, string> by = 8; google.protobuf.Any any = 9; bool b = 10;
		google.protobuf.FieldMask paths = 11; }`},
	16: {Type: schema.Protobuf, Schema: `syntax = "proto2"; message A { required string name = 1; repeated group G = 2 { optional int32 n = 1; }
		map<fixed32, string> by = 3; optional double d = 4; extensions 9; } extend A { optional string x = 9; }`},
}

func masker(t testing.TB, paths string) *Masker {
	t.Helper()
	rules, err := ParseRules(strings.Fields(paths))
	if err != nil {
		t.Fatal(err)
	}
	o := Options{Topic: "t", Rules: rules, Secret: secret}
	for n, d := range definitions {
		for p := range capture.Parts {
			o.Metadata.Schemas = append(o.Metadata.Schemas, capture.Schema{Part: p, ID: append([]byte(id), n), Definition: d})
		}
	}
	return New(o)
}

// In maskCases, $ stands for the address or its pseudonym. want is the key, value and header, or else refusal is set.
var maskCases = map[string]struct{ paths, key, value, header, want, refusal string }{
	"spacing":      {value: `{ "n" : 1 , "email" : "$" }`, want: `{ "n" : 1 , "email" : "$" }`},
	"a name twice": {value: `{"email":"$","em\u0061il":"ada\u0040real.test"}`, want: `{"email":"$","em\u0061il":"$"}`},
	"arrays":       {paths: "value.a.b", value: `[{"a":[{"b":["$",null]},null]}]`, want: `[{"a":[{"b":["$",null]},null]}]`},
	"nested arrays": {paths: "value.a.b?=0", value: `{"b":1,"a":[{"b":[1]}, {"c":2},[{"b":"x\""}],[]]}`,
		want: `{"b":1,"a":[{"b":0}, {"c":2},[{"b":0}],[]]}`},
	"a dotted name":                 {paths: "value.a.b", value: `{"a.b":"$"}`, want: `{"a.b":"$"}`},
	"a wildcard":                    {paths: "value.*", value: `{"a":"$","b":true}`, want: `{"a":"$","b":false}`},
	"a constant":                    {paths: "value.a={}", value: `{"a":{"$":1}}`, want: `{"a":{}}`},
	"optional":                      {paths: "value.email? header.h? u:value.n", value: `{"n":1}`, want: `{"n":1}`},
	"a tombstone":                   {paths: "t:key value.email", key: "$", want: "$"},
	"all parts":                     {paths: "key.k header.user value", key: `{"k":"$"}`, value: `"$"`, header: "User=$", want: `{"k":"$"}"$"$`},
	"an Avro key":                   {paths: "key", key: id + "\x05\x1a$", want: id + "\x05\x38$"},
	"ambiguous scalar":              {value: id + "\x01\x02\x1a$", want: id + "\x01\x02\x38$"},
	"ambiguous record":              {paths: "value.email?", value: id + "\x04\x04\x1a$", want: id + "\x04\x04\x38$"},
	"undeclared field":              {value: id + "\x02\x02\x02\x0a\x0d$\x12\x0d$", want: id + "\x02\x02\x02\x0a\x1c$"},
	"ID in a header":                {value: "\x0a\x0d$", header: schema.ValueHeader + "=" + id + "\x02\x02\x02", want: "\x0a\x1c$" + id + "\x02\x02\x02"},
	"invalid before":                {value: id + "\x03" + `{"email":"$"}`, want: id + "\x03" + `{"email":"$"}`},
	"invalid after":                 {value: id + "\x03" + `{"email":"$","n":1}`, refusal: "does not match the schema 3"},
	"truncated JSON":                {value: `{"email":"$"`, refusal: "not a JSON"},
	"two documents":                 {value: `{"email":""}{"email":"$"}`, refusal: "not a JSON"},
	"embedded JSON":                 {paths: "value.a.email?", value: `{"a":"{\"email\":\"$\"}"}`, refusal: "inside a string"},
	"an object":                     {value: `{"email":{"$":1}}`, refusal: "is an object"},
	"too deep":                      {value: strings.Repeat("[", 99) + `{"email":"$"}` + strings.Repeat("]", 99), refusal: "nested"},
	"too many":                      {value: `{"email":[` + strings.Repeat(`"$",`, 15000) + "0]}", refusal: "too many"},
	"unknown schema":                {value: id + "\x09\x1a$", refusal: "--schema-registry"},
	"corrupt Avro":                  {value: id + "\x01\x02\x02$", refusal: "does not match its schema 1"},
	"both rows":                     {paths: "value.a.e value.b.e", value: `{"b":{"e":"$"},"a":null}`, want: `{"b":{"e":"$"},"a":null}`},
	"unrelated names":               {paths: "value.a.e? value.a.f", value: `{"e":"f","a":null}`, want: `{"e":"f","a":null}`},
	"copy in capitals":              {key: "Ada@Real.test", value: `{"email":"$"}`, refusal: "key has a copy"},
	"escaped copy":                  {key: `{"n":"Jos\u00e9 \/ real"}`, value: `{"email":"José / real"}`, refusal: "key.n has a copy"},
	"copy in a URL":                 {value: `{"email":"$","url":"/?u=ada%40real.test"}`, refusal: "value.url has a copy"},
	"a similar name":                {paths: "value.customer=0", value: `{"customer":"Customer"}`, want: `{"customer":0}`},
	"copy in a field":               {value: `{"email":"$","note":"to $"}`, refusal: "value.note has a copy"},
	"copy in the key":               {key: "$", value: `{"email":"$"}`, refusal: "key has a copy"},
	"in an Avro key":                {key: id + "\x05\x08real", value: `{"email":"real"}`, refusal: "key has a copy"},
	"of a binary key":               {paths: "key", key: "\x01\x00\x00\x00", value: `{"id":16777216}`, refusal: "value.id has a copy"},
	"of an object":                  {paths: "value.a=null", key: "$", value: `{"a":{"b":["$"]}}`, refusal: "key has a copy"},
	"a short copy":                  {value: `{"email":"real","b":"real"}`, refusal: "value.b has a copy"},
	"a short name":                  {paths: "value.a=0", value: `{"a":"user","user":"users"}`, want: `{"a":0,"user":"users"}`},
	"keys of a map":                 {paths: "value.*", value: `{"$":1}`, refusal: "keys of a map"},
	"in an Avro long":               {paths: "key", key: "16777216", value: id + "\x08\x00\x00\x80\x80\x80\x10", refusal: "value.n has a copy"},
	"in Avro bytes":                 {paths: "value.name", value: id + "\x0c\x02\x14José real\x14José real", refusal: "value.who has a copy"},
	"in Protobuf bytes":             {paths: "value.name", value: id + "\x0e\x00\x0a\x0d$\x12\x0e\x00$", refusal: "value.who has a copy"},
	"a short one in Protobuf bytes": {paths: "key", key: "123000", value: id + "\x0e\x00\x12\x06123000\x18\x01", refusal: "value.who has a copy"},
	"an integer in Protobuf bytes":  {paths: "key", key: "4711", value: id + "\x0e\x00\x12\x04\x00\x00\x12\x67", refusal: "value.who has a copy"},
	"an integer in Avro bytes":      {paths: "key", key: "4711", value: id + "\x0c\x00\x08\x00\x00\x12\x67", refusal: "value.who has a copy"},
	"of Protobuf bytes":             {paths: "value.who", key: "$", value: id + "\x0e\x00\x12\x0d$", refusal: "key has a copy"},
	"its own constant":              {paths: `value.name="Besançon-Est"`, value: id + "\x0b\x02\x1aBesançon-Est", want: id + "\x0b\x02\x1aBesançon-Est"},
	"in a key of a map":             {value: `{"email":"$","by":{"$":1}}`, refusal: "value.by.* has a copy"},
	"in an undeclared":              {paths: "key", key: "$", value: id + "\x02\x02\x02\x12\x0d$", refusal: "by its schema 2, the value has the unknown field 2 in B"},
	"undeclared, ID in a header": {paths: "key", key: "$", value: "\x12\x0d$", header: schema.ValueHeader + "=" + id + "\x02\x02\x02",
		refusal: `--allow-copies "t:value.(undeclared)"`},
	"a word of a text": {value: `{"email":"real","b":"a real b"}`, refusal: "value.b has a copy"},
	"a part of a word": {paths: "value.a=0", value: `{"a":"user","b":"users"}`, want: `{"a":0,"b":"users"}`},
	"copy in a header": {header: "h=$", value: `{"email":"$"}`, refusal: "header.h has a copy"},
}

func expand(text string) []byte { return []byte(strings.ReplaceAll(text, "$", address)) }

func TestARecordIsMaskedOrRefused(t *testing.T) {
	pseudonym := string(NewPseudonyms(secret).raw([]byte(address)))
	for name, c := range maskCases {
		header, value, _ := strings.Cut(c.header, "=")
		r := capture.Record{Key: expand(c.key), Value: expand(c.value), Headers: []capture.Header{{Name: []byte(header), Value: expand(value)}}}
		m := masker(t, cmp.Or(c.paths, "value.email"))
		m.strict, m.remembers, m.searches = true, true, true
		err := m.apply(&r)
		got, said := string(r.Key)+string(r.Value), fmt.Sprint(cmp.Or(err, m.copied))
		for _, h := range r.Headers {
			got += string(h.Value)
		}
		if got != strings.ReplaceAll(c.want, "$", pseudonym) || !strings.Contains(said, cmp.Or(c.refusal, "<nil>")) || strings.Contains(said, "real") {
			t.Errorf("%s: got %.200q, %s", name, got, said)
		}
	}
}

// The expected values are the output of release 0.8, whose captures a user can still join with new ones.
func TestASecretKeepsItsPseudonyms(t *testing.T) {
	p := NewPseudonyms(secret)
	for original, want := range map[string]string{
		"ada@real.test":                        "ixmefiunrkkvkzgv@example.com",
		"Ada":                                  "iqvjxhsuvgpyvcvy",
		"a longer text of many words":          "nrtwlnaxfbhhdhwxtvutgckl",
		"91967":                                "2012158240",
		"-4711":                                "-2024649383",
		"-52.5200081":                          "-49.6602764",
		"18446744073709551615":                 "16236181433741407899",
		"2020-02-29":                           "1993-03-24",
		"2020-02-29T10:00:00+01:00":            "1999-03-20T02:17:33Z",
		"123e4567-e89b-12d3-a456-426614174000": "26980345-ca8c-405e-8373-1516b8d3071c",
		"\x00\x00\x12g":                        "Y\x9a\xe1\x0f",
		"\x01\x02\x03":                         "gIipGSiqlzopWmug",
	} {
		if got := p.raw([]byte(original)); string(got) != want {
			t.Errorf("%q became %q, want %q", original, got, want)
		}
	}
}

func TestAShapedPseudonymKeepsItsForm(t *testing.T) {
	for original, want := range map[string]string{
		`"91967"`: `"[1-9]\d{4}"`, `91967`: `[1-9]\d{4}`, `"02134"`: `"\d{5}"`, `7`: `[1-9]`, `-0.25e3`: `-0\.\d\de3`, `"--"`: `"--"`,
		`"+1 (555) 010-9999"`: `"\+\d \(\d{3}\) \d{3}-\d{4}"`, `"Zoë \"B\""`: `"[A-Z][a-z]{2} \\"[A-Z]\\""`,
		`"1990-02-28"`: `"\d{4}-[01]\d-[0-3]\d"`, `"` + address + `"`: `"[a-z]+@example\.com"`,
	} {
		r := capture.Record{Key: Text([]byte(original)), Value: []byte("[" + original + "]")}
		if err := masker(t, "key=shape value=shape").apply(&r); err != nil {
			t.Fatal(err)
		}
		got := r.Value[1 : len(r.Value)-1]
		if !regexp.MustCompile("^"+want+"$").Match(got) || (string(got) == original) != (original == want) || !bytes.Equal(r.Key, Text(got)) {
			t.Errorf("%s became %s, and as a key %s", original, got, r.Key)
		}
	}
}

func TestPseudonymsKeepTheirKindAndNeedTheSecret(t *testing.T) {
	p, other := NewPseudonyms(secret), NewPseudonyms(nil)
	for original, want := range map[string]string{
		address: `[a-z]{16}@example\.com`, "Ada": `[a-z]{16}`, "4711": `\d+`, "-52.5200081": `-\d\d\.\d{7}`,
		"2020-02-29T10:00:00+01:00": `\d{4}-\d\d-\d\dT.{8}Z`, "123e4567-e89b-12d3-a456-426614174000": uuidSyntax.String(),
	} {
		got := p.raw([]byte(original))
		if !regexp.MustCompile("^"+want+"$").Match(got) || bytes.Equal(got, other.raw([]byte(original))) {
			t.Errorf("%s became %s", original, got)
		}
	}
	if long := p.raw(binary.BigEndian.AppendUint64(nil, 4711)); fmt.Sprint(binary.BigEndian.Uint64(long)) != string(p.raw([]byte("4711"))) {
		t.Errorf("the binary key %x no longer equals its field", long)
	}
}

func TestPrintableIntegerKeysKeepTheirLength(t *testing.T) {
	// A refused key has the length 0.
	for keys, want := range map[string]string{"ABC\x01 ABCD": "[4 4]", "ABCD ABC\x01": "[16 0]", "ABCD ABCDE ABC\x01": "[16 16 4]"} {
		m := masker(t, "key")
		var lengths []int
		for key := range strings.FieldsSeq(keys) {
			r := capture.Record{Key: []byte(key)}
			if err := m.apply(&r); (err != nil) != (r.Key == nil) {
				t.Errorf("%q became %q, %v", key, r.Key, err)
			}
			lengths = append(lengths, len(r.Key))
		}
		if fmt.Sprint(lengths) != want {
			t.Errorf("%q: lengths %v, want %s", keys, lengths, want)
		}
	}
}

func TestIntegersStayDistinctAndFitTheirType(t *testing.T) {
	testenv.Slow(t)
	p, seen := NewPseudonyms(secret), map[int64]bool{}
	// A hash of 31 bits would have five collisions among the first range.
	for first, count := range map[int64]int64{-100: 150_000, math.MaxInt32 - 50: 100, math.MinInt32 - 50: 100, math.MinInt64: 100} {
		for n := first; n < first+count; n++ {
			got := p.integer(n)
			if seen[got] || got == n || (got < 0) != (n < 0) || (got == int64(int32(got))) != (n == int64(int32(n))) {
				t.Fatalf("%d became %d", n, got)
			}
			seen[got] = true
		}
	}
}

// FuzzMasker checks that whatever a masker passes on can be decoded again.
func FuzzMasker(f *testing.F) {
	for _, c := range maskCases {
		f.Add(expand(c.key), expand(c.value[:min(len(c.value), 300)]), "value.email?")
	}
	m := masker(f, "key value.email?")
	f.Fuzz(func(t *testing.T, key, value []byte, rule string) {
		_, _ = ParseRules([]string{rule})
		r, index := capture.Record{Key: key, Value: value}, Index{}
		_, _ = (&Audit{Pass: Collect, Index: index}).Apply(m, new(r))
		keep, _ := (&Audit{Pass: Survey, Index: index}).Apply(m, &r)
		if keep && len(value) > 0 && m.codecs[capture.Value].Decode(&r) != nil {
			t.Errorf("got %q", r.Value)
		}
	})
}

// FuzzEdit compares the editor with encoding/json.
func FuzzEdit(f *testing.F) {
	f.Add([]byte(`[{"a" : {"b":"\\\"}"}, "b":[1e2 ,true]}, {"\u0061":0,"a":[]}]`))
	var blank func(v any)
	blank = func(v any) {
		if object, ok := v.(map[string]any); ok {
			for name := range object {
				if name == "a" {
					object[name] = nil
				}
			}
		}
		list, _ := v.([]any)
		for _, item := range list {
			blank(item)
		}
	}
	f.Fuzz(func(t *testing.T, document []byte) {
		var want, got any
		if json.Unmarshal(document, &want) != nil {
			return
		}
		blank(want)
		e := edit{with: func(dst, _ []byte) []byte { return append(dst, "null"...) }}
		out := e.apply(nil, bytes.TrimSpace(document), "a", 0)
		if e.err == nil && (json.Unmarshal(out, &got) != nil || !reflect.DeepEqual(got, want)) {
			t.Errorf("got %s", out)
		}
	})
}
