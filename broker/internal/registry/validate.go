package registry

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/replicas/topics/admit"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire/schema"
)

// Validate admits one batch of a topic with schema validation: each key or value is null, or names a schema that is
// registered under the expected subject. It does not parse payloads.
//
// attempt applies a check to the records. The check never waits, because it holds decompression memory that other topics
// need (R14). It rejects a record that needs a newer state or a parser. Validate then gets those within wait, and calls
// attempt again. It returns an error only if that fails; otherwise the result of the last attempt stands.
func (r *Registry) Validate(t *topics.Topic, attempt func(admit.Check) error, wait func(func(context.Context))) (err error) {
	v := &validation{r: r, topic: t.Name}
	v.keys, v.values = validator{validation: v, side: "key", strategy: t.Schemas.Key},
		validator{validation: v, side: "value", strategy: t.Schemas.Value}
	for {
		rejection := attempt(v.record)
		if len(v.unparsed) == 0 && (!v.missed || v.fresh) {
			if errors.Is(rejection, admit.ErrRecord) {
				r.rejected.Add(1)
			}
			return nil
		}
		wait(func(ctx context.Context) { err = v.catchUp(ctx) })
		if err != nil {
			return err
		}
	}
}

// validation is the state of one call of Validate.
type validation struct {
	r            *Registry
	topic        string
	keys, values validator

	missed      bool // a newer state might accept a rejected record
	fresh       bool // a barrier has passed
	unparsed    []*Schema
	parsed      map[*Schema]parsed // the parser's cache may drop them between two attempts
	parsedBytes int64
}

// record is an admit.Check.
func (v *validation) record(record *batch.Record) (reason string) {
	var keyHeader, valueHeader []byte
	for _, h := range record.Headers() {
		switch string(h.Key) {
		case schema.KeyHeader:
			keyHeader = h.Value
		case schema.ValueHeader:
			valueHeader = h.Value
		}
	}
	if !v.keys.passes(record.Key, keyHeader) {
		reason = v.keys.check(record.Key, keyHeader)
	}
	if reason == "" && !v.values.passes(record.Value, valueHeader) {
		reason = v.values.check(record.Value, valueHeader)
	}
	return reason
}

// parsedForm returns a schema if that needs no parser, and otherwise leaves it to catchUp.
func (v *validation) parsedForm(s *Schema) (*schema.Schema, error) {
	c, ok := v.parsed[s]
	if !ok {
		c, ok = v.r.parser.cache.get(s)
	}
	if !ok {
		v.unparsed, c.err = append(v.unparsed, s), errors.New("it is not parsed yet")
	}
	return c.schema, c.err
}

// catchUp gets what the last attempt lacked. The producer may have just registered a schema through another broker.
func (v *validation) catchUp(ctx context.Context) error {
	if v.missed && !v.fresh {
		if err := v.r.Barrier(ctx); err != nil {
			return err
		}
		v.fresh = true
	}
	if v.parsed == nil {
		v.parsed = map[*Schema]parsed{}
	}
	for _, s := range v.unparsed {
		if _, done := v.parsed[s]; done {
			continue
		}
		c := parsed{err: fmt.Errorf("the schemas of the batch exceed %d MiB in parsed form", v.r.parser.slotBytes>>20)}
		if v.parsedBytes <= v.r.parser.slotBytes {
			c = v.r.parser.get(ctx, s)
			v.parsedBytes += c.bytes
		}
		v.parsed[s] = c
		if ctx.Err() != nil {
			return fmt.Errorf("parsing the schemas of the batch: %w", context.Cause(ctx))
		}
	}
	v.unparsed = nil
	return nil
}

// validator checks the keys or the values of one batch.
type validator struct {
	*validation
	side, strategy string
	accepted       []acceptance // the records of a batch rarely have many schemas
	prefix         [5]byte      // of the last data that passed by its ID alone
	hasPrefix      bool
}

// acceptance is a schema that has passed. With a record name strategy, it has passed for records of one name.
type acceptance struct {
	id     schemaName
	parsed *schema.Schema
	record string
}

// schemaName is the comparable part of a schema.Frame.
type schemaName struct {
	id     uint32
	guid   schema.GUID
	byGUID bool
}

func (n schemaName) String() string {
	if n.byGUID {
		return "schema GUID " + n.guid.String()
	}
	return fmt.Sprint("schema ID ", n.id)
}

// maxAccepted bounds the search for each record.
const maxAccepted = 32

// passes is the fast path. If it reports false, check decides.
func (v *validator) passes(data, header []byte) bool {
	return v.strategy == "" || data == nil || v.hasPrefix && header == nil && len(data) >= len(v.prefix) && [5]byte(data) == v.prefix
}

func (v *validator) check(data, header []byte) (reason string) {
	f, err := schema.ReadFrame(data, header)
	if err != nil {
		return fmt.Sprintf("the topic validates schemas, but the %s has no schema ID; use a schema registry serializer", v.side)
	}
	a := acceptance{id: schemaName{f.ID, f.GUID, f.ByGUID}}
	for i := range v.accepted {
		if known := &v.accepted[i]; known.id == a.id {
			if known.parsed == nil {
				return ""
			}
			if name, err := known.parsed.RecordName(f); err == nil && name == known.record {
				return ""
			}
		}
	}
	if reason = v.lookUp(&a, f); reason == "" && len(v.accepted) < maxAccepted {
		v.accepted = append(v.accepted, a)
	}
	if reason == "" && a.parsed == nil && header == nil && !f.ByGUID {
		v.prefix, v.hasPrefix = [5]byte(data), true
	}
	return reason
}

// lookUp checks a frame against the state, and completes a.
func (v *validator) lookUp(a *acceptance, f schema.Frame) (reason string) {
	subject := v.topic + "-" + v.side
	if v.strategy != config.TopicNameStrategy {
		var stored *Schema
		_, _ = v.r.view(func(st *state) error {
			if users := st.named(a.id); len(users) > 0 {
				stored = users[0].Schema
			}
			return nil
		})
		if stored == nil {
			v.missed = true
			return fmt.Sprintf("the %s has %v, which the schema registry does not have", v.side, a.id)
		}
		var err error
		if a.parsed, err = v.parsedForm(stored); err == nil {
			a.record, err = a.parsed.RecordName(f)
		}
		if err != nil {
			return fmt.Sprintf("the %s has %v, which gives no record name: %.200s", v.side, a.id, err)
		}
		subject = a.record
		if v.strategy == config.TopicRecordNameStrategy {
			subject = v.topic + "-" + a.record
		}
	}
	var registered bool
	_, _ = v.r.view(func(st *state) error {
		registered = st.registered(st.alias(subject), a.id)
		return nil
	})
	if !registered {
		v.missed = true
		return fmt.Sprintf("the %s has %v, which is not registered under the subject %.200q", v.side, a.id, subject)
	}
	return ""
}

// named returns the versions with a GUID, or with an ID of the default context.
func (s *state) named(n schemaName) []*entry {
	if n.byGUID {
		return s.guids[n.guid]
	}
	return s.ids[idKey{DefaultContext, int32(n.id)}]
}

// registered reports whether a subject has a schema. A soft-deleted one counts, because it remains readable.
func (s *state) registered(subject string, n schemaName) bool {
	return slices.ContainsFunc(s.subjects[subject], func(v *entry) bool {
		return !v.conflict && (n.byGUID && v.GUID == n.guid || !n.byGUID && uint32(v.ID) == n.id)
	})
}
