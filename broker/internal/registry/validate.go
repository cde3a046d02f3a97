package registry

import (
	"fmt"
	"slices"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/topics"
	"github.com/streambus/streambus/broker/internal/topics/admit"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire/schema"
)

// Validator returns the check for one batch of a topic with schema validation: each key or value is null, or names a
// schema that is registered under the expected subject. It does not parse payloads, and reads only the local state. It
// sets missed if it rejects a record that a newer state might accept.
func (r *Registry) Validator(t *topics.Topic, missed *bool) admit.Check {
	keys := validator{r: r, topic: t.Name, side: "key", strategy: t.Schemas.Key, missed: missed}
	values := validator{r: r, topic: t.Name, side: "value", strategy: t.Schemas.Value, missed: missed}
	return func(record *batch.Record) (reason string) {
		key, value := record.Key, record.Value
		var keyHeader, valueHeader []byte
		for _, h := range record.Headers() {
			switch string(h.Key) {
			case schema.KeyHeader:
				keyHeader = h.Value
			case schema.ValueHeader:
				valueHeader = h.Value
			}
		}
		if !keys.passes(key, keyHeader) {
			reason = keys.check(key, keyHeader)
		}
		if reason == "" && !values.passes(value, valueHeader) {
			reason = values.check(value, valueHeader)
		}
		return reason
	}
}

// Rejected counts a batch that failed validation.
func (r *Registry) Rejected() { r.rejected.Add(1) }

// validator checks the keys or the values of one batch.
type validator struct {
	r                     *Registry
	topic, side, strategy string
	missed                *bool
	accepted              []acceptance // the records of a batch rarely have many schemas
	prefix                [5]byte      // of the last data that passed by its ID alone
	hasPrefix             bool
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
			*v.missed = true
			return fmt.Sprintf("the %s has %v, which the schema registry does not have", v.side, a.id)
		}
		var err error
		if a.parsed, err = v.r.parser.get(v.r.ctx, stored); err == nil {
			a.record, err = a.parsed.RecordName(f)
		}
		if err != nil {
			return fmt.Sprintf("the %s has %v, which gives no record name: %.200s", v.side, a.id, err)
		}
		if subject = a.record; v.strategy == config.TopicRecordNameStrategy {
			subject = v.topic + "-" + a.record
		}
	}
	var registered bool
	_, _ = v.r.view(func(st *state) error {
		registered = st.registered(st.alias(subject), a.id)
		return nil
	})
	if !registered {
		*v.missed = true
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
