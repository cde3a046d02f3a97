package registry

import (
	"bytes"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/codec"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire/schema"
)

// history is a log of _schemas with a writer, without a broker.
type history struct {
	t   testing.TB
	log []event
	r   *Registry
	*state
}

func newHistory(t testing.TB) *history {
	h := &history{t: t, state: newState()}
	h.r = newRegistry(Options{Memory: 1 << 40, Logger: slog.New(slog.DiscardHandler)})
	h.r.replica.state = h.state
	return h
}

// raw appends a record as another registry would. The value "" is a tombstone.
func (h *history) raw(key, value string) {
	r := record{key: []byte(key)}
	if value != "" {
		r.value = []byte(value)
	}
	h.append(r)
}

func (h *history) append(records ...record) {
	for _, r := range records {
		offset := int64(len(h.log))
		h.log = append(h.log, decodeRecord(offset, r.key, r.value))
		h.apply(h.log[offset])
	}
}

// write executes a write as the leader does.
func (h *history) write(w rpc.SchemaWrite) (change, error) {
	w.Import = true
	decide, err := h.r.prepare(h.t.Context(), w)
	if err != nil {
		return change{}, err
	}
	c, err := h.r.decideAt(position{}, decide)
	h.append(c.records...)
	return c, err
}

func (h *history) register(v Version) (Version, error) {
	v.Type = schema.Avro
	c, err := h.write(rpc.SchemaWrite{Op: opRegister, Subject: v.Subject, Value: string(encodeVersion(v))})
	if err != nil {
		return Version{}, err
	}
	return decodeVersion(v.Subject, []byte(c.result.Value))
}

func (h *history) mustRegister(subject, text string) Version {
	h.t.Helper()
	v, err := h.register(Version{Subject: subject, Schema: &Schema{Text: text}})
	if err != nil {
		h.t.Fatal(err)
	}
	return v
}

func fixed(name any) string { return fmt.Sprintf(`{"type":"fixed","name":"F%v","size":1}`, name) }

func schemaKey(subject string, version int32) string {
	return string(key{kindSchema, subject, version}.encode())
}

func schemaValue(subject string, version, id int32, text string) string {
	return fmt.Sprintf(`{"subject":%q,"version":%d,"id":%d,"schema":%q,"deleted":false}`, subject, version, id, text)
}

// respelled returns a key with other bytes.
func respelled(key string, spaces int) string { return "{" + strings.Repeat(" ", spaces) + key[1:] }

// dump prints all of a state that a client can observe.
func dump(s *state) string {
	var b strings.Builder
	for _, subject := range slices.Sorted(maps.Keys(s.subjects)) {
		for _, v := range s.subjects[subject] {
			fmt.Fprintln(&b, subject, v.Number, v.ID, v.Deleted, v.conflict, v.Text, v.GUID, s.users(v.ID, subject, false)[0].Text,
				len(s.referrers[versionKey{subject, v.Number}]))
		}
	}
	fmt.Fprintf(&b, "%s\n%v\n%v\n%v\n%d", s.configs, s.modes, s.highest, s.skipped(), s.versions)
	return b.String()
}

// compacted returns a log whose first n records are compacted.
func compacted(log []event, n int, keepTombstones bool) []event {
	last := map[string]int64{}
	for _, e := range log[:n] {
		last[e.spelling] = e.offset
	}
	return slices.DeleteFunc(slices.Clone(log), func(e event) bool {
		return e.offset < int64(n) && (last[e.spelling] != e.offset || e.tombstone && !keepTombstones)
	})
}

func replay(logs ...[]event) *state {
	s := newState()
	for _, e := range slices.Concat(logs...) {
		s.apply(e)
	}
	return s
}

// step makes a random write, of this registry or of another one. It returns the kind of write if it took effect.
func (h *history) step(rng *rand.Rand, assigned map[idKey]string) string {
	subject := []string{"a", "b", "c", ":.x:a"}[rng.IntN(4)]
	number := int32(1 + rng.IntN(3))
	old, missing := h.version(subject, number, WithDeleted)
	w := rpc.SchemaWrite{Subject: subject, Version: number, Permanent: rng.IntN(2) == 0}
	switch n := rng.IntN(20); {
	case n < 7:
		want := Version{Subject: subject, Schema: &Schema{Text: fixed(rng.IntN(12))}}
		if rng.IntN(4) == 0 {
			want.References = []Reference{{Name: "R", Subject: "c", Version: number}}
		}
		v, err := h.register(want)
		if err != nil {
			return ""
		}
		id, content := idKey{v.context, v.ID}, fmt.Sprint(v.Text, v.References)
		if earlier, used := assigned[id]; used && earlier != content && earlier != "contested" {
			h.t.Fatalf("ID %v was %s and is now %s", id, earlier, content) // R1
		} else if !used {
			assigned[id] = content
		}
		size := len(h.log)
		if again, err := h.register(want); err != nil || again.ID != v.ID || len(h.log) != size { // R9
			h.t.Fatalf("registering %s again: ID %d after %d, %d records, %v", content, again.ID, v.ID, len(h.log)-size, err)
		}
		return "register"
	case n < 11:
		w.Op = opDeleteVersion
	case n < 13:
		w.Op = opDeleteSubject
	case n < 14:
		w.Op, w.Value, w.Permanent = []string{opSetConfig, opDeleteConfig}[rng.IntN(2)], `{"compatibilityGroup":"g"}`, false
	case n < 15:
		w.Op, w.Value, w.Permanent = []string{opSetMode, opDeleteMode}[rng.IntN(2)], `{"mode":"READWRITE"}`, false
	case missing != nil:
		return ""
	case n < 17:
		if len(h.conflicts) > 0 { // another registry would not keep the owner first
			return ""
		}
		h.raw(respelled(schemaKey(subject, number), 1+rng.IntN(2)), string(encodeVersion(old)))
		return "respelled record"
	case n < 18:
		h.raw(respelled(schemaKey(subject, number), rng.IntN(3)), "")
		return "foreign tombstone"
	case n < 19:
		other := Qualify(old.context, fmt.Sprint("conflict", len(h.log)))
		h.raw(schemaKey(other, 1), schemaValue(other, 1, old.ID, fixed("other")))
		assigned[idKey{old.context, old.ID}] = "contested"
		return "conflict"
	default:
		id := h.highest[DefaultContext] + 2
		h.raw(fmt.Sprint("garbage ", len(h.log)), fmt.Sprintf(`{"id":%d,`, id))
		assigned[idKey{DefaultContext, id}] = "reserved"
		return "garbage"
	}
	if _, err := h.write(w); err != nil {
		return ""
	}
	if w.Op == opDeleteVersion && !w.Permanent { // R10
		if got := h.users(old.ID, subject, false)[0]; got.Text != old.Text {
			h.t.Fatalf("ID %d was %s, and is %s after a soft deletion", old.ID, old.Text, got.Text)
		}
	}
	return fmt.Sprint(w.Op, " ", w.Permanent)
}

// A random history gives the same state when it is compacted at any point, also for a follower that was reading it
// meanwhile (R4, R5). No ID is assigned twice although the writer restarts from compacted logs (R1).
func TestCompactionKeepsState(t *testing.T) {
	seen := map[string]int{}
	histories := testenv.Size(15, 1000)
	if testing.Short() {
		histories = 5
	}
	seed := testenv.Seed(0)
	for i := range uint64(histories) {
		rng, h, assigned := rand.New(rand.NewPCG(seed, i)), newHistory(t), map[idKey]string{}
		h.raw(`{"keytype":"CONFIG","subject":null,"magic":0}`, `{"compatibilityLevel":"NONE"}`)
		for round := range 4 {
			for range 30 {
				seen[h.step(rng, assigned)]++
			}
			// the writer makes up for what other registries have left out
			if _, err := h.write(rpc.SchemaWrite{Op: opSetConfig, Value: fmt.Sprintf(`{"compatibilityGroup":"%d"}`, round)}); err != nil {
				t.Fatal(err)
			}
			if restarted := replay(compacted(h.log, len(h.log), false)); dump(restarted) != dump(h.state) {
				t.Fatalf("seed %d, history %d: the state\n%s\nrestarts as\n%s", seed, i, dump(h.state), dump(restarted))
			} else {
				*h.state = *restarted
			}
		}
		want := dump(replay(h.log))
		for n := range len(h.log) + 1 {
			read := rng.IntN(n + 1)
			rest := slices.DeleteFunc(compacted(h.log, n, true), func(e event) bool { return e.offset < int64(read) })
			for how, s := range map[string]*state{"a restart": replay(compacted(h.log, n, false)), "a follower": replay(h.log[:read], rest)} {
				if got := dump(s); got != want {
					t.Fatalf("seed %d, history %d, compacted up to %d: %s has\n%s\nwant\n%s", seed, i, n, how, got, want)
				}
			}
		}
	}
	for _, kind := range []string{"register", "delete-version false", "delete-version true", "delete-subject false",
		"delete-subject true", "respelled record", "foreign tombstone", "conflict", "garbage"} {
		if seen[kind] == 0 {
			t.Errorf("no history had a %s: %v", kind, seen)
		}
	}
}

// These bytes are the stored format, which other registries read too.
func TestRecordFormat(t *testing.T) {
	h := newHistory(t)
	var got []string
	for _, w := range []rpc.SchemaWrite{
		{Op: opRegister, Subject: "s", Value: `{"id":0,"schema":" \"int\" "}`},
		{Op: opRegister, Subject: ":.c:s", Value: `{"id":0,"schema":"\"int\"","metadata":{"properties":{"a":"<"}}}`},
		{Op: opSetConfig, Value: `{"compatibilityLevel":"FULL"}`},
		{Op: opSetMode, Subject: "t", Value: `{"mode":"IMPORT"}`},
		{Op: opDeleteSubject, Subject: "s"},
		{Op: opDeleteVersion, Subject: "s", Version: 1, Permanent: true},
	} {
		c, err := h.write(w)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range c.records {
			got = append(got, string(r.key)+" => "+string(r.value))
		}
	}
	want := []string{
		`{"keytype":"SCHEMA","subject":"s","version":1,"magic":1} => {"subject":"s","version":1,"id":1,"schema":"\"int\"","deleted":false}`,
		`{"keytype":"CONTEXT","tenant":"default","context":".c","magic":0} => {"tenant":"default","context":".c"}`,
		`{"keytype":"SCHEMA","subject":":.c:s","version":1,"magic":1} => {"subject":":.c:s","version":1,"id":1,` +
			`"md5":"9YN8BtnQlu0uIL/tCbJAkQ==","metadata":{"properties":{"a":"<"}},"schema":"\"int\"","deleted":false}`,
		`{"keytype":"CONFIG","subject":null,"magic":0} => {"compatibilityLevel":"FULL"}`,
		`{"keytype":"MODE","subject":"t","magic":0} => {"mode":"IMPORT"}`,
		`{"keytype":"DELETE_SUBJECT","subject":"s","magic":0} => {"subject":"s","version":1}`,
		`{"keytype":"NOOP", "magic":0} => {"highestIds":{".":1,".c":1}}`,
		`{"keytype":"SCHEMA","subject":"s","version":1,"magic":1} => `,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestRecordsOfOtherRegistries(t *testing.T) {
	h := newHistory(t)
	h.raw(`{"keytype":"NOOP","magic":0}`, "")
	h.raw(`{"subject":"a","version":1,"magic":1,"keytype":"SCHEMA"}`, schemaValue("a", 1, 1, `{"type": "int"}`))
	h.raw(schemaKey("b", 1), schemaValue("b", 1, 1, `{"type":"int"}`)) // the same schema in another spelling
	h.raw(schemaKey("c", 1), schemaValue("c", 1, 1, `"long"`))
	h.raw(schemaKey("d", 1), schemaValue("d", 1, 2, `not a schema`))
	h.raw(schemaKey("e", 1), `{"subject":"e","id":9,"schema":7}`)
	h.raw(`{"keytype":"RULE"}`, `{}`)
	h.raw(`{"keytype":"CONFIG","subject":"a","magic":0}`, `{"compatibilityLevel":"SIDEWAYS"}`)
	h.raw(`{"keytype":"CONFIG","subject":"f","magic":0}`, `{"subject":"f","alias":null,"defaultRuleSet":{}}`)
	h.raw(schemaKey("g", 1), `{"id":3,"md5":"AAECAwQFBgcICQoLDA0ODw==","schema":"\"bytes\"","deleted":true,"ts":1}`)

	var offsets []int64
	for _, s := range h.skipped() {
		offsets = append(offsets, s.Offset)
	}
	if !slices.Equal(offsets, []int64{3, 5, 6, 7}) || !h.has("b", Live) || h.has("c", WithDeleted) {
		t.Errorf("skipped %+v", h.skipped())
	}
	if got := h.users(3, "", false)[0].GUID.String(); got != "00010203-0405-0607-0809-0a0b0c0d0e0f" {
		t.Errorf("the stored GUID became %s", got)
	}
	if v := h.mustRegister("c", `"long"`); v.ID != 10 || v.Number != 2 {
		t.Errorf("after a conflict and an unreadable ID 9: version %d, ID %d", v.Number, v.ID)
	}
	if v := h.mustRegister("d", `not a schema`); v.ID != 2 { // R7
		t.Errorf("a schema that does not parse has ID %d", v.ID)
	}
	if _, err := h.register(Version{Subject: "d", Schema: &Schema{Text: `"int"`}}); err != nil {
		t.Errorf("after a version that does not parse: %v", err)
	}
	if _, err := h.register(Version{Subject: "f", Schema: &Schema{Text: `"int"`}}); err != nil {
		t.Errorf("with default rules: %v", err)
	}

	h.raw(`{"keytype":"CLEAR_SUBJECT","subject":null,"magic":0}`, `{"subject":null}`)
	h.mustRegister("h", `"null"`)
	erased := slices.ContainsFunc(h.log, func(e event) bool { return e.tombstone && e.key.subject == "g" })
	if h.has("g", WithDeleted) || !h.has("a", Live) || !erased {
		t.Errorf("CLEAR_SUBJECT did not remove just the soft-deleted version for good:\n%s", dump(h.state))
	}
}

// Only another registry can store a cycle. References that double at each level must not be walked as a tree.
func TestReferenceGraphsAreBounded(t *testing.T) {
	h := newHistory(t)
	store := func(subject string, targets ...string) *Schema {
		v := Version{Subject: subject, Number: 1, ID: int32(len(h.log) + 1), Schema: &Schema{Type: schema.Avro, Text: fixed(subject)}}
		for _, to := range targets {
			v.References = append(v.References, Reference{Name: to, Subject: to, Version: 1})
		}
		h.raw(schemaKey(subject, 1), string(encodeVersion(v)))
		return h.subjects[subject][0].Schema
	}
	store("a", "b")
	cycle := store("b", "a")
	var diamond, chain *Schema
	store("l0")
	store("r0")
	for i := 1; i <= 60; i++ {
		store(fmt.Sprint("l", i), fmt.Sprint("l", i-1), fmt.Sprint("r", i-1))
		diamond = store(fmt.Sprint("r", i), fmt.Sprint("l", i-1), fmt.Sprint("r", i-1))
	}
	for i := 1; i <= schema.MaxReferences+5; i++ {
		chain = store(fmt.Sprint("c", i), fmt.Sprint("c", i-1))
	}
	for s, want := range map[*Schema]string{cycle: "cycle", diamond: "<nil>", chain: "more than 1000", store("d", "none"): "does not exist"} {
		if err := h.r.parser.get(t.Context(), s).err; !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %s", s.Text, err, want)
		}
	}
	if h.reachable(slices.Concat(h.subjects["a"], h.subjects["l0"]), func(string) bool { return false }) {
		t.Error("a schema is readable without any permission")
	}
}

func TestLimits(t *testing.T) {
	h := newHistory(t)
	h.r.o.Memory = 8 * 2100
	h.mustRegister("a", fixed(1))
	h.mustRegister("b", fixed(2))
	h.mustRegister("c", fixed(3))
	if _, err := h.register(Version{Subject: "d", Schema: &Schema{Text: fixed(4)}}); !hasCode(err, TooLarge) {
		t.Fatalf("in a full registry: %v", err)
	}
	for _, permanent := range []bool{false, true} {
		if _, err := h.write(rpc.SchemaWrite{Op: opDeleteSubject, Subject: "a", Permanent: permanent}); err != nil {
			t.Fatal(err)
		}
	}
	h.mustRegister("d", fixed(4))

	h = newHistory(t)
	h.raw(schemaKey("a", 1<<31-1), schemaValue("a", 1<<31-1, 1<<31-1, `"int"`))
	for _, subject := range []string{"a", "b"} {
		if _, err := h.register(Version{Subject: subject, Schema: &Schema{Text: `"long"`}}); !hasCode(err, NotPermitted) {
			t.Errorf("after the last version number and ID: %v", err)
		}
	}
}

// The same text can be a schema of two formats.
func TestGUIDsAreUnique(t *testing.T) {
	h := newHistory(t)
	h.raw(schemaKey("a", 1), `{"id":1,"schemaType":"JSON","schema":"{\"type\":\"string\"}"}`)
	h.mustRegister("b", `{"type":"string"}`)
	h.mustRegister("c", `{"type":"string"}`)
	s := replay(h.log)
	a, b, c := s.subjects["a"][0], s.subjects["b"][0], s.subjects["c"][0]
	if a.GUID == b.GUID || a.ID == b.ID || b.GUID != c.GUID || b.ID != c.ID {
		t.Error(dump(s))
	}
}

func TestDecodeBatches(t *testing.T) {
	var data []byte
	for i, c := range []batch.Codec{batch.Zstd, batch.Gzip, batch.None} {
		var builder batch.Builder
		builder.Add(time.Time{}, []byte(schemaKey("a", int32(2*i+1))), nil)
		builder.Add(time.Time{}, []byte(schemaKey("a", int32(2*i+2))), nil)
		b := builder.Batch()
		packed, err := codec.Encode(make([]byte, batch.HeaderSize), c, b.Records())
		if err != nil {
			t.Fatal(err)
		}
		if c == batch.Gzip {
			packed = packed[:len(packed)-9]
		}
		b = b.Recoded(packed, c)
		b.Stamp(batch.Offset(2*i), 0)
		data = append(data, b...)
	}
	var got []string
	data = append(data, batch.EndTxnMarker(batch.Commit, 1, 0, 0, time.Time{})...)
	events, next := decodeBatches(rpc.SchemaRecords{Batches: data, Next: 7}, 1)
	for _, e := range events {
		got = append(got, fmt.Sprint(e.offset, e.key.version, e.err != nil))
	}
	if want := []string{"1 2 false", "4 5 false", "5 6 false", "2 0 true"}; !slices.Equal(got, want) || next != 7 {
		t.Errorf("got %q up to %d, want %q", got, next, want)
	}

	var builder batch.Builder
	builder.Add(time.Time{}, nil, make([]byte, 5*fetchBytes))
	large := builder.Batch()
	packed, _ := codec.Encode(make([]byte, batch.HeaderSize), batch.LZ4, large.Records())
	data = slices.Repeat(large.Recoded(packed, batch.LZ4), 2)
	batch.Batch(data[len(data)/2:]).Stamp(1, 0)
	if events, next := decodeBatches(rpc.SchemaRecords{Batches: data, Next: 2}, 0); len(events) != 1 || next != 1 {
		t.Errorf("one step decompresses %d large batches, up to offset %d", len(events), next)
	}
}

// Lines of the input are alternately keys and values. Whatever they are, the writer then assigns a new ID or refuses.
func FuzzRecords(f *testing.F) {
	f.Add([]byte(schemaKey("a", 1) + "\n" + schemaValue("a", 1, 1, `"int"`) + "\n" + schemaKey("b", 1) + "\n" +
		`{"id":1,"schema":"x","references":[{"name":"a","subject":"a","version":1}],"metadata":{},"md5":"AA=="}` + "\n" +
		`{"keytype":"DELETE_SUBJECT","subject":"a"}` + "\n" + `{"version":1}` + "\n" + `{"keytype":"CLEAR_SUBJECT"}` + "\n{}\n" +
		marksKey + "\n" + `{"highestIds":{".":4}}` + "\n" + `{"keytype":"CONFIG","subject":":.c:"}` + "\n" + `{"alias":"a"}` + "\n" +
		`{"keytype":"MODE","subject":"a"}` + "\n" + `{"mode":"IMPORT"}` + "\n" + schemaKey("b", 1) + "\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		h := newHistory(t)
		for pair := range slices.Chunk(bytes.Split(data, []byte("\n")), 2) {
			h.raw(string(pair[0]), string(pair[len(pair)-1]))
		}
		before := maps.Clone(h.ids)
		if v, err := h.register(Version{Subject: "new", Schema: &Schema{Text: fixed("New")}}); err == nil {
			if users := before[idKey{DefaultContext, v.ID}]; v.ID < 0 || len(users) > 0 && !strings.Contains(users[0].Text, "New") {
				t.Errorf("assigned ID %d", v.ID)
			}
		}
		for subject := range h.subjects {
			_, _ = h.write(rpc.SchemaWrite{Op: opDeleteSubject, Subject: subject}) // must not panic
		}
		if got, want := dump(replay(h.log)), dump(h.state); got != want || h.bytes < 0 {
			t.Errorf("replayed\n%s\nwant\n%s", got, want)
		}
	})
}

// A broker that lags may lack the version that decides which context's ID is meant, so it must not answer from memory.
func TestAmbiguousIDNeedsAFreshState(t *testing.T) {
	h := newHistory(t)
	h.mustRegister("a", `"int"`)
	expect := func(hint string, fresh bool, want string) {
		t.Helper()
		got := ""
		if users := h.users(1, hint, fresh); len(users) > 0 {
			got = users[0].Text
		}
		if got != want {
			t.Errorf("subject %q, fresh %v: got %s, want %s", hint, fresh, got, want)
		}
	}
	expect("b", false, `"int"`) // there is one context
	h.mustRegister(":.x:b", `"long"`)
	expect("", false, `"int"`)
	expect("a", false, `"int"`)
	expect("b", false, "")
	expect("b", true, `"long"`)
	expect("c", false, "")
	expect("c", true, `"int"`)
	h.mustRegister("b", `"int"`)
	expect("b", false, `"int"`)
}
