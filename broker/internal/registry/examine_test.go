package registry

import (
	"encoding/json"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"unsafe"

	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/wire/schema"
)

// post registers a schema, and returns "version/ID" or the error code.
func (h *history) post(subject string, version int32, s *Schema) string {
	h.t.Helper()
	w := rpc.SchemaWrite{Op: opRegister, Subject: subject, Version: min(version, 0),
		Value: string(encodeVersion(Version{Number: max(version, 0), Schema: s}))}
	c, err := h.write(w)
	if err != nil {
		return fmt.Sprint(AsError(err).Code)
	}
	v, _ := decodeVersion(subject, []byte(c.result.Value))
	return fmt.Sprintf("%d/%d", v.Number, v.ID)
}

func (h *history) expect(want, subject string, version int32, s *Schema) {
	h.t.Helper()
	if got := h.post(subject, version, s); got != want {
		h.t.Errorf("%s, version %d, %.200s %s: got %s, want %s", subject, version, s.Text, s.Metadata, got, want)
	}
}

func avroText(text string) *Schema { return &Schema{Type: schema.Avro, Text: text} }

func oneField(attributes string) string {
	return `{"type":"record","name":"R","fields":[{"name":"a",` + attributes + `}]}`
}

// Karapace writes a deletion as an empty value, which compaction keeps.
func TestEmptyValuesAreTombstones(t *testing.T) {
	h := newHistory(t)
	config := string(key{kind: kindConfig, subject: "kept"}.encode())
	h.raw(schemaKey("gone", 1), schemaValue("gone", 1, 7, `"int"`))
	h.raw(config, `{"compatibilityLevel":"NONE"}`)
	h.append(record{[]byte(respelled(schemaKey("gone", 1), 1)), []byte{}}, record{[]byte(config), []byte{}})
	h.expect("1/8", "kept", 0, avroText(`"long"`))
	h.expect("409", "kept", 0, avroText(`"boolean"`))
	if s := replay(compacted(h.log, len(h.log), false)); dump(s) != dump(h.state) || s.has("gone", WithDeleted) || len(s.skipped()) > 0 {
		t.Error(dump(s))
	}
}

// R9: earlier releases stored as separate versions what is equal now. Each spelling keeps finding its own.
func TestEqualVersionsKeepTheirTexts(t *testing.T) {
	h := newHistory(t)
	texts := []string{oneField(`"type":"double","default":0.0001`), oneField(`"type":"double","default":1.0E-4`),
		oneField(`"type":"double","default":0.0001,"doc":null`)}
	for i, text := range texts {
		h.raw(schemaKey("s", int32(i+1)), schemaValue("s", int32(i+1), int32(i+1), text))
	}
	for i, text := range texts {
		h.expect(fmt.Sprintf("%d/%[1]d", i+1), "s", 0, avroText(strings.Replace(text, `"type":"double"`, `"type": {"type": "double"}`, 1)))
	}
	h.expect("3/3", "s", 0, avroText(oneField(`"type":"double","default":1e-4`)))
}

func TestInlinedReferences(t *testing.T) {
	h := newHistory(t)
	referring := func(text, to string) *Schema {
		return &Schema{Type: schema.Avro, Text: text, References: []Reference{{Name: to, Subject: to, Version: 1}}}
	}
	middle := `{"type":"record","name":"M","fields":[{"name":"f","type":"F1"}]}`
	inlined := oneField(`"type":` + strings.Replace(middle, `"F1"`, fixed(1), 1))
	h.mustRegister("leaf", fixed(1))
	h.expect("1/2", "middle", 0, referring(middle, "leaf"))
	h.expect("1/3", "s", 0, referring(oneField(`"type":"M"`), "middle"))
	h.expect("1/3", "s", 0, avroText(inlined))
	h.expect("409", "s", 0, avroText(strings.Replace(inlined, `"size":1`, `"size":2`, 1)))
	// After a deletion, the inlined text must not get the ID of a schema whose references may be gone.
	if _, err := h.write(rpc.SchemaWrite{Op: opDeleteSubject, Subject: "s"}); err != nil {
		t.Fatal(err)
	}
	h.expect("2/4", "s", 0, avroText(inlined))
}

// R7
func TestLaxSubjectsEvolve(t *testing.T) {
	h := newHistory(t)
	proto := func(fields string) *Schema {
		return &Schema{Type: schema.Protobuf, Text: `syntax = "proto3"; message M { ` + fields + ` }`}
	}
	const lax = `string a = 1 [(company.pii) = true];`
	h.expect("42201", "s", 0, proto(lax))
	h.raw(schemaKey("s", 1), string(encodeVersion(Version{ID: 1, Schema: proto(lax)})))
	h.expect("409", "s", 0, proto(`int32 a = 1;`))
	h.expect("2/2", "s", 0, proto(lax+`string b = 2;`))
	h.expect("3/3", "s", 0, proto(`string a = 1;`))
	h.expect("42201", "s", 0, proto(lax+`string c = 3;`))

	// A version that cannot be parsed is skipped in favour of the one before.
	h.raw(schemaKey("s", 4), schemaValue("s", 4, 4, `not a schema`))
	h.expect("409", "s", 0, proto(`int32 a = 1;`))
	h.expect("5/5", "s", 0, proto(`bytes a = 1;`))
}

func TestContractRegistration(t *testing.T) {
	h := newHistory(t)
	properties := func(text, list string) *Schema {
		return &Schema{Type: schema.Avro, Text: text, Metadata: json.RawMessage(`{"properties":{` + list + `}}`)}
	}
	latest := func(subject, want string) {
		t.Helper()
		if v, _ := h.version(subject, Latest, Live); !strings.Contains(v.Text+" "+string(v.Metadata)+" "+string(v.RuleSet), want) {
			t.Errorf("the latest version is %s %s %s, want %s", v.Text, v.Metadata, v.RuleSet, want)
		}
	}
	one, two := oneField(`"type":"int"`), oneField(`"type":"int","doc":"two"`)
	h.expect("42201", "a", 0, properties("", `"owner":"x"`))
	h.expect("1/1", "a", 0, avroText(one))
	h.expect("42201", "a", 0, avroText(""))
	h.expect("42201", "a", Latest, avroText("\n"))
	for range 2 {
		h.expect("2/2", "a", 0, properties("", `"owner":"x"`))
	}
	h.expect("3/3", "a", 0, &Schema{RuleSet: json.RawMessage(`{"domainRules":[{"name":"r"}]}`)})
	latest("a", one+` {"properties":{"owner":"x"}} {"domainRules"`)

	h.expect("1/1", "b", 0, avroText(one))
	h.expect("2/4", "b", 0, avroText(two))
	for range 2 {
		h.expect("3/5", "b", Latest, avroText(one))
	}
	latest("b", `{"properties":{"confluent:version":"3"}}`)
	h.expect("4/6", "b", 0, avroText(oneField(`"type":"long"`)))
	latest("b", `{"properties":{"confluent:version":"4"}}`)
	h.expect("1/1", "b", 0, properties(one, `"confluent:version":"1"`))
	h.expect("3/5", "b", 0, properties(one, `"confluent:version":"3"`))
	h.expect("42201", "b", 9, avroText(oneField(`"type":"double"`)))
	for range 2 {
		h.expect("5/7", "b", 5, properties(oneField(`"type":"double"`), `"k":"v"`))
	}
	latest("b", `{"properties":{"confluent:version":"5","k":"v"}}`)

	h.raw(string(key{kind: kindConfig, subject: "c"}.encode()), `{"defaultMetadata":{"properties":{"a":"1","b":"1"}},
		"overrideMetadata":{"properties":{"c":"3"}},"defaultRuleSet":{"domainRules":[{"name":"r","expr":"1"},{"name":"s"}]},
		"overrideRuleSet":{"domainRules":[{"name":"r","expr":"2"}]}}`)
	for range 2 {
		h.expect("1/8", "c", 0, properties(one, `"b":"2","c":"2"`))
	}
	latest("c", `{"properties":{"a":"1","b":"2","c":"3"}} {"domainRules":[{"name":"s"},{"expr":"2","name":"r"}]}`)
}

// R13
func TestParsedSchemasFitTheHeap(t *testing.T) {
	h := newHistory(t)
	h.r.parser = newParser(8<<20, h.r.parser.resolve)
	p := h.r.parser
	sized := func(title any, subschemas int) *Schema {
		return &Schema{Type: schema.JSON, Text: fmt.Sprintf(`{"title":"%v","anyOf":[%s{}]}`, title, strings.Repeat(`{"not":{}},`, subschemas))}
	}
	h.expect("42209", "large", 0, sized("large", 2000))
	for i := range 20 {
		h.expect(fmt.Sprintf("%d/%[1]d", i+1), "s", 0, sized(i, 100))
		if held := p.cache.young.bytes + p.cache.old.bytes; held == 0 || held > p.cache.limit {
			t.Fatalf("the cache holds %d bytes", held)
		}
	}
	// References count, although each schema fits.
	h.expect("1/21", "part", 0, sized("part", 500))
	h.expect("42209", "whole", 0, &Schema{Type: schema.JSON, Text: sized("whole", 500).Text, References: []Reference{{"p", "part", 1}}})

	// A schema from a broker with more memory is found by its text, and no change to it passes unchecked.
	large := sized("large", 2000)
	h.raw(schemaKey("large", 1), string(encodeVersion(Version{ID: 30, Schema: large})))
	h.expect("1/30", "large", 0, &Schema{Type: schema.JSON, Text: " " + large.Text})
	h.expect("42209", "large", 0, sized("small", 1))
	if err := p.get(t.Context(), h.subjects["large"][0].Schema).err; !hasCode(err, TooLarge) || !p.slots.TryAcquire(maxParses) {
		t.Errorf("got %v, or a slot is still taken", err)
	}
}

// The files of a project import one another, so the last ones reach nearly all. Each counts once in a footprint, and in
// the cache too if it is Protobuf.
func TestProjectFitsTheHeap(t *testing.T) {
	const files = 30
	for kind, text := range map[schema.Type]func(n int) string{
		schema.Protobuf: func(n int) string {
			text := fmt.Sprintf(`package p%d; message M {}`, n)
			if n > 0 {
				text += fmt.Sprintf(`import "f%d";`, n-1)
			}
			for i := range 50 {
				text = strings.Replace(text, "{", fmt.Sprintf("{ optional string field_%d = %[1]d;", i+1), 1)
			}
			return text
		},
		schema.JSON: func(n int) string {
			return fmt.Sprintf(`{"title":"%d","anyOf":[%s{}]}`, n, strings.Repeat(`{"not":{}},`, 50))
		},
	} {
		h := newHistory(t)
		h.r.parser = newParser(4*files*schema.Cost(kind, text(files)), h.r.parser.resolve)
		h.r.parser.cache.limit = maxCacheBytes
		var references []Reference
		for i := range files {
			name := fmt.Sprint("f", i)
			h.expect(fmt.Sprintf("1/%d", i+1), name, 0, &Schema{Type: kind, References: references, Text: text(i)})
			references = []Reference{{name, name, 1}}
		}
		// The cache has each file as a request, as a stored schema and as an import.
		if held := h.r.parser.cache.young.bytes; kind == schema.Protobuf && held > 3*files*schema.Cost(kind, text(files)) {
			t.Errorf("the cache counts %d bytes", held)
		}
	}
}

func TestRequestIsParsedOnce(t *testing.T) {
	h := newHistory(t)
	request, results := avroText(" "+fixed(1)), map[*schema.Schema]bool{}
	for range 2 { // by the receiving broker and by the leader
		err := h.r.parser.examine(t.Context(), h.r.basis(Version{Subject: "s", Schema: request}), request, func(x *examination) error {
			_, _, err := x.register(Version{Subject: "s"}, false)
			results[x.parsed] = true
			return err
		})
		if err != nil || len(results) != 1 {
			t.Fatalf("%d parses, %v", len(results), err)
		}
	}
}

// A footprint has no built-in import, and has a reference once even under several names. The cache must not deduct more
// than that, or it would never fill.
func TestCacheCountsSchemasThatShareImports(t *testing.T) {
	var builtins, renamed strings.Builder
	var references []Reference
	for _, name := range []string{"color", "date", "datetime", "interval", "money", "month", "phone_number", "postal_address"} {
		fmt.Fprintf(&builtins, `import "google/type/%s.proto";`, name)
		fmt.Fprintf(&renamed, `import %q;`, name)
		references = append(references, Reference{name, "empty", 1})
	}
	for imports, references := range map[string][]Reference{builtins.String(): nil, renamed.String(): references} {
		h := newHistory(t)
		h.expect("1/1", "empty", 0, &Schema{Type: schema.Protobuf, Text: `syntax = "proto3"; //` + strings.Repeat("x", 20_000)})
		for i := range 3 {
			s := &Schema{Type: schema.Protobuf, References: references, Text: fmt.Sprintf("%s message M%d {}", imports, i)}
			before := h.r.parser.cache.young.bytes
			h.expect(fmt.Sprintf("1/%d", i+2), fmt.Sprint("s", i), 0, s)
			if added := h.r.parser.cache.young.bytes - before; added < s.cost() {
				t.Errorf("%s: the cache grew by %d bytes, and the schema alone takes %d", s.Text, added, s.cost())
			}
		}
	}
}

// The leader copies a subject's versions to examine a registration, and again to see that they have not changed.
func TestRegistrationCopiesVersionsTwice(t *testing.T) {
	const versions, rounds = 2000, 20
	allocated := func(earlier int32) int64 {
		h := newHistory(t)
		text := func(n int32) string { return oneField(fmt.Sprintf(`"type":"int","default":%d`, n)) }
		for n := int32(1); n <= earlier; n++ {
			h.raw(schemaKey("s", n), schemaValue("s", n, n, text(n)))
		}
		prepareAndDecide := func() {
			decide, err := h.r.prepare(t.Context(), rpc.SchemaWrite{Op: opRegister, Subject: "s",
				Value: string(encodeVersion(Version{Schema: avroText(text(0))}))})
			if err != nil {
				t.Fatal(err)
			}
			if c, err := decide(h.state); err != nil || len(c.records) != 1 {
				t.Fatal(c, err)
			}
		}
		prepareAndDecide() // parses the stored versions
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range rounds {
			prepareAndDecide()
		}
		runtime.ReadMemStats(&after)
		return int64(after.TotalAlloc-before.TotalAlloc) / rounds
	}
	if copies := (allocated(versions) - allocated(1)) / (versions * int64(unsafe.Sizeof(Version{}))); copies > 4 {
		t.Errorf("a registration allocates as much as %d copies of the versions", copies)
	}
}
