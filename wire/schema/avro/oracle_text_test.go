//go:build clients

package avro

import (
	"bytes"
	"encoding/json"
	"flag"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/tools/testenv"
)

var textsFlag = flag.Int("texts", 20_000, "schemas in TestParsesLikeApacheAvro")

// oddities are attributes that people write, rightly or not, with the values to try.
var oddities = map[string][]string{
	"doc":     {`"text"`, `""`, `null`, `1`},
	"aliases": {`["Old"]`, `["x.Old", "Old"]`, `[]`, `"Old"`, `[1]`, `null`, `["not-a-name"]`},
	"order":   {`"ascending"`, `"DESCENDING"`, `"Ignore"`, `"up"`, `null`},
	"default": {`0.0001`, `1e2`, `-0`, `-0.0`, `1.10`, `12345678901234567890`, `0.1234567890123456789`, `1e999`, `"NaN"`, `"-Infinity"`,
		`" 1.5f"`, `"0x1p3"`, `"inf"`, `"abc"`, `"P"`, `{"b": 1.0, "a": [2e-9]}`},
	"name": {`"G"`, `"x.G"`, `"a-b"`, `"1"`, `"int"`, `""`, `7`}, "namespace": {`"x"`, `"w.v"`, `null`},
	"size": {`2`, `2.0`, `"2"`, `-1`}, "symbols": {`["P"]`, `["P", "P"]`, `[1]`, `"P"`}, "fields": {`[]`, `{}`, `[7]`},
	"items": {`"int"`, `"x.A"`}, "values": {`"y.B"`}, "custom": {`null`, `1.50`, `{"doc": null}`,
		`12345678901234567890`, `[{"a": 12345678901234567890}]`}, "logicalType": {`"date"`, `1`},
	"type": {`"double"`, `"error"`, `"x.A"`, `"A"`, `["null", "int"]`, `{"type": "int"}`},
}

// respell gives the objects of a schema odd attributes, and reverses some lists, so that uses precede definitions.
func respell(random *rand.Rand, v any) any {
	switch v := v.(type) {
	case string:
		if random.IntN(8) == 0 {
			return respell(random, map[string]any{"type": v})
		}
	case []any:
		for i := range v {
			v[i] = respell(random, v[i])
		}
		if random.IntN(3) == 0 {
			slices.Reverse(v)
		}
	case map[string]any:
		for _, key := range []string{"fields", "items", "values", "type"} {
			if _, isKind := v[key].(string); v[key] != nil && !isKind {
				v[key] = respell(random, v[key])
			}
		}
		for keys := slices.Sorted(maps.Keys(oddities)); random.IntN(4) == 0; {
			key := keys[random.IntN(len(keys))]
			v[key] = json.RawMessage(oddities[key][random.IntN(len(oddities[key]))])
		}
	}
	return v
}

// normalOf parses schemas of which each may use the earlier ones, and returns the normal form of the last.
func normalOf(texts ...string) (s *Schema, normal string) {
	var parsed []*Schema
	for _, text := range texts {
		s, err := Parse([]byte(text), parsed...)
		if err != nil || s.Validate() != nil {
			return nil, "invalid"
		}
		parsed = append(parsed, s)
	}
	var b bytes.Buffer
	s = parsed[len(parsed)-1]
	s.WriteNormal(&b)
	return s, b.String()
}

// Both accept the same texts, and a text equals what Apache Avro prints for it, which has its references inlined.
func TestParsesLikeApacheAvro(t *testing.T) {
	seed := testenv.Seed(*seedFlag)
	t.Logf("-seed=%d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	var lines []string
	for range *textsFlag {
		g := &generator{noise: random}
		var texts []string
		for range 1 + random.IntN(3) {
			g.seed = random.Uint64()
			text, _ := json.Marshal(respell(random, g.schema("", 2)))
			texts = append(texts, string(text))
		}
		if random.IntN(10) == 0 {
			texts[0] = `/* " */ ` + strings.Replace(texts[0], ":", ":/**/", 1) + []string{"", "", " // end"}[random.IntN(3)]
		}
		lines = append(lines, strings.Join(texts, "\t"))
	}
	counts := map[string]int{}
	for i, printed := range askJava(t, "testdata/Print.java", lines) {
		texts := strings.Split(lines[i], "\t")
		s, got := normalOf(texts...)
		want := printed
		if printed != "invalid" {
			_, want = normalOf(printed)
		}
		switch {
		case got != want || s == nil && printed != "invalid":
			counts["disagreements"]++
			if counts["disagreements"] <= 5 {
				t.Errorf("%s\nis printed as %s\n got %s\nwant %s", lines[i], printed, got, want)
			}
		case s == nil:
			counts["invalid"]++
		case s.forward:
			counts["forward"]++
		case len(s.uses) > 0:
			counts["references"]++
		default:
			counts["plain"]++
		}
	}
	t.Log(counts)
	if min(counts["invalid"], counts["forward"], counts["references"], counts["plain"]) < *textsFlag/500 {
		t.Error("too few texts of one kind for the test to mean much")
	}
}
