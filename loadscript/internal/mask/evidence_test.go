package mask

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/capture"
)

// surveyed returns the audit of records of the form VALUE[|HEADER=TEXT].
func surveyed(t *testing.T, m *Masker, records []string) *Audit {
	t.Helper()
	a := &Audit{Survey: true, Maskers: []*Masker{m}}
	for _, text := range records {
		value, header, _ := strings.Cut(text, "|")
		name, content, _ := strings.Cut(header, "=")
		r := capture.Record{Value: expand(value), Headers: []capture.Header{{Name: []byte(name), Value: expand(content)}}}
		if _, err := a.Apply(m, &r); err != nil {
			t.Fatal(err)
		}
	}
	return a
}

func TestAnAbsentFieldNeedsEvidenceThatItWasNotRenamed(t *testing.T) {
	const protoName, avroName = id + "\x06\x00\x0a\x03Ada ", id + "\x0b\x02\x06Ada "
	for name, c := range map[string]struct {
		paths, records string
		refused        bool
	}{
		"optional":                       {records: `{"name":"Ada","city":"Lyon"} {"city":"Rome","new":null} {}`},
		"other kinds":                    {records: `{"name":"Ada"} {"n":1,"ok":true}`},
		"no address":                     {records: `{"name":"$"} {"page":"/home","@type":"click"}`},
		"another address":                {records: `{"name":"$","shop":"a@b.test"} {"shop":"a@b.test"}`},
		"null or tombstone":              {records: `{"name":"Ada"} {"name":null,"why":"guest"} |why=deleted`},
		"a Protobuf oneof":               {records: protoName + id + "\x06\x00\x12\x03Ops"},
		"both names":                     {paths: "value.name value.who", records: `{"name":"Ada"} {"who":"Bob"}`},
		"accepted":                       {paths: "value.name?", records: `{"name":"Ada"} {"who":"Bob"}`},
		"optional in arrays":             {paths: "value.a.name", records: `{"o":"x","a":[{"name":"Ada","s":"y"},{"s":"z"}]}`},
		"an empty array":                 {paths: "value.a.id", records: `{"id":1,"a":[{"id":2}]} {"id":3,"a":[]}`},
		"an optional header":             {paths: "header.h", records: `{"a":"x"}|h=Ada {"a":"y"}`},
		"optional in a new version":      {records: avroName + id + "\x0c\x00\x02x " + id + "\x0c\x02\x06Bob\x02y"},
		"a new version without new data": {records: avroName + id + "\x0c\x00\x00"},

		"null in a new version":  {records: avroName + id + "\x0c\x00\x06Bob", refused: true},
		"empty in a new version": {records: protoName + id + "\x0e\x00\x12\x03Bob", refused: true},
		"zero in a new version":  {paths: "value.n", records: id + "\x0d\x00\x18\x07 " + id + "\x0e\x00\xa0\x00\x08", refused: true},
		"an Avro default":        {paths: "value.n", records: id + "\x08\x00\x00\x0e " + id + "\x0f\x00\x10", refused: true},
		"now Protobuf bytes":     {records: id + "\x06\x00\x0a\x03a@b " + id + "\x0e\x00\x12\x0d$", refused: true},
		"renamed":                {records: `{"name":"Ada"} {"who":"Bob"}`, refused: true},
		"a renamed number":       {records: `{"name":1} {"who":"#2"}`, refused: true},
		"now a number":           {records: `{"name":"+1-2"} {"who":13}`, refused: true},
		"moved":                  {records: `{"name":"Ada","a":{"b":"x"}} {"a":{"c":["Bob"]}}`, refused: true},
		"moved to a header":      {records: `{"name":"Ada"} {}|who=Bob`, refused: true},
		"written twice":          {records: `{"name":"Ada","who":"ada"} {"name":"Eve","who":null} {"who":"Bob"}`, refused: true},
		"deprecated":             {records: `{"name":"$"} {"name":null,"who":"$"}`, refused: true},
		"in free text":           {records: `{"name":"$","url":"/"} {"url":"/?u=bob%40real.test"}`, refused: true},
		"the key of a map":       {records: `{"name":"$"} {"users":{"$":null}}`, refused: true},
		"in a tombstone":         {records: `{"name":"$"} |user=$`, refused: true},
		"one element":            {records: `[{"name":"Ada"},{"who":"Bob"}]`, refused: true},
		"renamed in Protobuf":    {records: protoName + id + "\x07\x00\x0a\x03Bob", refused: true},
		"one entry":              {paths: "value.*.a.name", records: `{"x":{"a":{"name":"Ada"}},"y":{"a":{},"who":"Bob"}}`, refused: true},
		"a renamed header":       {paths: "header.h", records: `|h=Ada |g=Bob`, refused: true},
		"a deleted row": {paths: "value.after.e", refused: true,
			records: `{"before":{"e":"Ada"},"after":{"e":"Bob"}} {"before":{"e":"Bob"},"after":null}`},
	} {
		// The verdict depends neither on the order of the records, nor on who replaces the field.
		records := strings.Split(c.records, " ")
		for _, deferred := range []bool{false, false, true, true} {
			slices.Reverse(records)
			o := masker(t, cmp.Or(c.paths, "value.name")).opts
			o.Rules[0].Deferred = deferred
			err := surveyed(t, New(o), records).Err()
			if (err != nil) != c.refused || (c.refused && !strings.Contains(err.Error(), `?" to pass`)) {
				t.Errorf("%s: got %v", name, err)
			}
		}
	}
}

func TestAnOriginalMustNotRecurInAnotherRecord(t *testing.T) {
	for text, refused := range map[string]bool{
		`{"a":"$"} {"a":"x","by":"Ada@real.test"}`:                          true,
		`{"a":"Adam"} {"a":"x","before":{"a":"Adam"}}`:                      true,
		`{"a":"none"} {"a":"x","b":"none"}`:                                 false,
		`{"a":"2020-02-29T10:00:00Z"} {"a":"x","b":"2020-02-29T10:00:00Z"}`: false,
	} {
		records := strings.Fields(text)
		for _, allow := range []bool{false, false, true} {
			slices.Reverse(records)
			m := masker(t, "value.a")
			m.rules[0].AllowCopies = allow
			if err := surveyed(t, m, records).Err(); (err != nil) != (refused && !allow) {
				t.Errorf("%s, allowed %t: got %v", records, allow, err)
			}
		}
	}
}

func TestAShortNumberMayEqualItsKeyOnlyByChance(t *testing.T) {
	for _, key := range []string{"4711", `{"id":4711}`, "\x00\x00\x12\x67"} {
		for records, refused := range map[int]bool{10: true, 200: false} {
			a := surveyed(t, masker(t, "value.n"), nil)
			for i := range records {
				if _, err := a.Apply(a.Maskers[0], &capture.Record{Key: []byte(key), Value: fmt.Appendf(nil, `{"n":%d}`, 4711+i)}); err != nil {
					t.Fatal(err)
				}
			}
			if err := a.Err(); (err != nil) != refused {
				t.Errorf("key %q in one of %d records: got %v", key, records, err)
			}
		}
	}
}

func TestARenameIsFoundAmongTooManyFields(t *testing.T) {
	m, records := masker(t, "value.name"), []string{`{"name":"Ada"}`}
	for i := range maxFields + 10 {
		records = append(records, fmt.Sprintf(`{"%d":1}`, i))
	}
	if err := surveyed(t, m, records).Err(); err != nil || len(m.rules[0].candidates) > maxFields+1 {
		t.Errorf("%d candidates, %v", len(m.rules[0].candidates), err)
	}
	if surveyed(t, m, []string{`{"who":"Bob"}`}).Err() == nil {
		t.Error("the renamed field was accepted")
	}
}

func TestARuleDependsOnItsSchemaIfAnotherFieldCouldBeItsOwn(t *testing.T) {
	for _, c := range []struct{ paths, fields, want string }{
		{"value.email", "\x1a$\x06Ada", ""},
		{"value.email value.b", "\x06Ada\x1a$", ""},
		{"value.n", "\x06Ada\x1a$", ""},
		{"value.email", "\x06Ada\x1a$", "value.email"},
		{"value.email", "\x06a@b\x1a$", "value.email"},
		{"value.b", "\x06Ada\x1a$", "value.b"},
		{"value.b?", "\x06Ada\x00", "value.b?"},
	} {
		m := masker(t, c.paths)
		surveyed(t, m, []string{id + "\x08" + c.fields + "\x02"})
		if got := m.SchemaDependent(); got != c.want {
			t.Errorf("%q: got %q", c, got)
		}
	}
}
