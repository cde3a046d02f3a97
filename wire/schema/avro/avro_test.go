package avro

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/tools/testenv"
)

func parse(t testing.TB, text string, references ...*Schema) *Schema {
	t.Helper()
	s, err := Parse([]byte(text), references...)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return s
}

type oracleCase struct {
	Schema, Standard, Plain json.RawMessage
	Hex                     string
}

func oracleCases(t testing.TB) (cases []oracleCase) {
	t.Helper()
	text, err := os.ReadFile("testdata/cases.json")
	if err == nil {
		err = json.Unmarshal(text, &cases)
	}
	if err != nil || len(cases) == 0 {
		t.Fatalf("%d cases, %v", len(cases), err)
	}
	return cases
}

// The expected bytes come from Apache Avro; see testdata/Generate.java.
func TestMatchesApacheAvro(t *testing.T) {
	for _, c := range oracleCases(t) {
		s := parse(t, string(c.Schema))
		for dialect, document := range map[Dialect][]byte{Standard: c.Standard, Plain: c.Plain} {
			if document == nil {
				continue
			}
			if got, err := s.NewEncoder(dialect).Append([]byte{0xaa}, document); err != nil || hex.EncodeToString(got) != "aa"+c.Hex {
				t.Errorf("%s as %s: got %x, %v, want aa%s", document, c.Schema, got, err, c.Hex)
			}
		}
	}
}

const (
	decimalType = `{"type": "bytes", "logicalType": "decimal", "precision": 4, "scale": 2}`
	orderType   = `{"type": "record", "name": "a.Order", "fields": [{"name": "id", "type": "int"}, {"name": "next", "type": ["null", "Order"], "default": null}]}`
)

func TestPlainDialect(t *testing.T) {
	for _, c := range [][3]string{
		{decimalType, `"\u0004\u00d2"`, "0404d2"},
		{decimalType, `"12"`, "0404b0"},
		{`{"type": "bytes", "logicalType": "decimal"}`, `"12"`, "043132"}, // invalid, so plain bytes
		{`["string", {"type": "map", "values": "string"}]`, `{"string": "x"}`, "02020c737472696e67027800"},
		{`["int", "long"]`, `2147483648`, "028080808010"},
		{orderType, ` {"next": {"Order": {"id": 2}}, "i\u0064": 1} `, "02020400"},
		{`{"type": "map", "values": "int"}`, `{ }`, "00"},
	} {
		if got, err := parse(t, c[0]).NewEncoder(Plain).Append(nil, []byte(c[1])); err != nil || hex.EncodeToString(got) != c[2] {
			t.Errorf("%v: got %x, %v", c, got, err)
		}
	}
}

func TestMismatches(t *testing.T) {
	for _, c := range [][3]string{
		{decimalType, `1.234`, "want decimal(4, 2), got 1.234: too many digits after the point"},
		{decimalType, `100`, "too many digits"},
		{decimalType, `"12,34"`, "not a number"},
		{decimalType, `""`, "not a number"},
		{decimalType, `1e999999999`, "not a number"},
		{`{"type": "fixed", "name": "F", "size": 1, "logicalType": "decimal", "precision": 3}`, `128`, "too large"},
		{`{"type": "fixed", "name": "F", "size": 16, "logicalType": "uuid"}`, `"0b2f4c6e+8a9b-4cde-b012-3456789abcff"`, "want uuid"},
		{`{"type": "fixed", "name": "F", "size": 12, "logicalType": "duration"}`, `{"weeks": 1}`, "want duration"},
		{`{"type": "fixed", "name": "F", "size": 2}`, `"é"`, "want fixed F of 2 bytes"},
		{`{"type": "long", "logicalType": "timestamp-millis"}`, `"2026-03-04T06:00:00"`, `such as "2026-03-04T06:00:00Z"`},
		{`{"type": "long", "logicalType": "timestamp-nanos"}`, `"2300-01-01T00:00:00Z"`, "in the type's range"},
		{`{"type": "enum", "name": "E", "symbols": ["x"]}`, `"y"`, "want enum E"},
		{`"long"`, `"2026-03-04T06:00:00Z"`, "want long"},
		{`"bytes"`, `"€"`, "one byte"},
		{`"float"`, `1e39`, "out of range"},
		{`"int"`, `2147483648`, "range"},
		{`"int"`, `1 2`, "invalid JSON"},
		{`"int"`, ``, "invalid JSON"},
		{`["null", "int", "string"]`, `true`, "want one of [null, int, string], got true"},
		{orderType, `{"id": 1, "next": {"id": "x"}}`, `field "next.id": want int, got "x"`},
		{orderType, `{}`, `field "id": missing`},
		{orderType, `{"id": 1, "z": 1}`, `got "z": the record has no such field`},
		{orderType, strings.Repeat(`{"id": 1, "next": `, 40) + "null" + strings.Repeat("}", 40), "too large or complex"},
	} {
		if got, err := parse(t, c[0]).NewEncoder(Plain).Append([]byte("x"), []byte(c[1])); err == nil ||
			!strings.Contains(err.Error(), c[2]) || string(got) != "x" {
			t.Errorf("%v: got %q, %v", c, got, err)
		}
	}
	if _, err := parse(t, `["null", "string"]`).NewEncoder(Standard).Append(nil, []byte(`"x"`)); err == nil ||
		!strings.Contains(err.Error(), "names the branch") {
		t.Errorf("a bare union value in the standard dialect: %v", err)
	}
}

func TestInvalidSchemas(t *testing.T) {
	for text, want := range map[string]string{
		`"strin"`: `unknown type "strin"`, `{"type": "record", "fields": [{}]}`: "without a name", `{"type": "array"}`: "type is missing",
		`7`: "not a type", `"int" "int"`: "more than one", `{"type": "fixed", "name": "F", "size": -1}`: "size must be",
		`{"type": "record", "fields": [{"name": "a", "type": "int"}, {"name": "a", "type": "int"}]}`: "two fields",
		strings.Repeat("[", 70) + strings.Repeat("]", 70):                                            "levels deep",
	} {
		if _, err := Parse([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}

func TestReferences(t *testing.T) {
	const text = `{"type": "record", "name": "a.Cart", "fields": [{"name": "line", "type": "Line"}, {"name": "order", "type": "Order"}]}`
	if _, err := Parse([]byte(text)); !errors.Is(err, ErrUnknownType) {
		t.Errorf("without references: %v", err)
	}
	order, unused := parse(t, orderType), parse(t, `[{"type": "enum", "name": "E", "symbols": []}]`)
	line := parse(t, `{"type": "record", "name": "a.Line", "fields": [{"name": "of", "type": "Order"}]}`, order)
	cart := parse(t, text, unused, line)
	if !slices.Equal(cart.Uses(), []*Schema{line, order}) || line.Name() != "a.Line" || unused.Name() != "E" {
		t.Errorf("uses %v; names %q and %q", cart.Uses(), line.Name(), unused.Name())
	}
	got, err := cart.NewEncoder(Plain).Append(nil, []byte(`{"line": {"of": {"id": 1}}, "order": {"id": 2}}`))
	if err != nil || string(got) != "\x02\x00\x04\x00" {
		t.Errorf("got %x, %v", got, err)
	}
}

// Defaults that double at each level would take 2^40 steps.
func TestBudget(t *testing.T) {
	text := `{"type": "record", "name": "R0", "fields": []}`
	for i := range 40 {
		text = fmt.Sprintf(`{"type": "record", "name": "R%d", "fields": [{"name": "a", "type": %s, "default": {}}, {"name": "b", "type": "R%d", "default": {}}]}`, i+1, text, i)
	}
	if _, err := parse(t, text).NewEncoder(Plain).Append(nil, []byte(`{}`)); err == nil ||
		!strings.Contains(err.Error(), "too large or complex") {
		t.Error(err)
	}
}

func TestAppendDoesNotAllocate(t *testing.T) {
	if testenv.Race {
		t.Skip("the race detector adds allocations")
	}
	e := parse(t, `{"type": "record", "name": "R", "fields": [{"name": "id", "type": {"type": "fixed", "name": "U", "size": 16, "logicalType": "uuid"}},
		{"name": "at", "type": {"type": "long", "logicalType": "timestamp-millis"}}, {"name": "sum", "type": `+decimalType+`},
		{"name": "u", "type": ["null", "long", "string"]}, {"name": "order", "type": `+orderType+`}]}`).NewEncoder(Plain)
	document := []byte(`{"id": "0b2f4c6e-8a9b-4cde-b012-3456789abcff", "at": "2026-03-04T06:00:00.000001Z", "sum": 12.34, "u": "x", "order": {"id": 1}}`)
	buf := make([]byte, 0, 100)
	if n := testing.AllocsPerRun(1000, func() {
		if _, err := e.Append(buf, document); err != nil {
			t.Fatal(err)
		}
	}); n > 0 {
		t.Errorf("%v allocations per document", n)
	}
}

func FuzzEncode(f *testing.F) {
	for i, c := range oracleCases(f) {
		if i%5 == 0 {
			f.Add([]byte(c.Schema), []byte(c.Standard))
			f.Add([]byte(c.Schema), []byte(c.Plain))
		}
	}
	f.Fuzz(func(t *testing.T, text, document []byte) {
		s, err := Parse(text)
		if err != nil {
			return
		}
		for _, dialect := range []Dialect{Plain, Standard} {
			e := s.NewEncoder(dialect)
			first, _ := e.Append(nil, document)
			if second, _ := e.Append(nil, document); string(first) != string(second) {
				t.Errorf("a reused encoder wrote %x after %x", second, first)
			}
		}
	})
}
