package capture

import (
	"encoding/binary"

	"github.com/streambus/streambus/wire/schema"
)

// Part selects the key or the value of a record.
type Part uint

// The parts that can have a schema. Parts is their number.
const (
	Key Part = iota
	Value
	Parts
)

func (p Part) String() string { return [...]string{"key", "value"}[p] }

// Subject returns the part's subject under the default strategy.
func (p Part) Subject(topic string) string { return topic + "-" + p.String() }

// Data returns the address of the key or the value.
func (r *Record) Data(p Part) *[]byte {
	if p == Key {
		return &r.Key
	}
	return &r.Value
}

// SchemaHeader returns the value of the header that names the part's schema, or nil.
func (r *Record) SchemaHeader(p Part) []byte {
	if h := r.schemaHeader(p); h != nil {
		return *h
	}
	return nil
}

func (r *Record) schemaHeader(p Part) *[]byte {
	name := [...]string{schema.KeyHeader, schema.ValueHeader}[p]
	for i := len(r.Headers) - 1; i >= 0; i-- {
		if string(r.Headers[i].Name) == name {
			return &r.Headers[i].Value
		}
	}
	return nil
}

// SchemaID returns the magic byte and the ID or GUID that a key or value seems to have, or nil. Other binary data can
// start like that too.
func SchemaID(data, header []byte) []byte {
	if header != nil {
		data = header
	}
	switch {
	case len(data) >= 5 && data[0] == 0 && int32(binary.BigEndian.Uint32(data[1:])) > 0:
		return data[:5]
	case len(data) >= 17 && data[0] == 1:
		return data[:17]
	}
	return nil
}

// LikelySchemaID reports whether data has a SchemaID that is unlikely to be the start of a 64-bit integer, a binary UUID
// or a format with a version byte.
func LikelySchemaID(data, header []byte) bool {
	id := SchemaID(data, header)
	return id != nil && (header != nil || (id[0] == 0 && id[1] == 0 && id[2] < 0x20 && len(data) != IntegerSize))
}

// Translator replaces schema IDs. It is not safe for concurrent use.
type Translator struct {
	// IDs holds the replacement of each SchemaID that changes.
	IDs [Parts]map[string][]byte
	// Decodes reports whether a part of a record decodes with the schema of its ID.
	Decodes func(*Record, Part) bool
	buffers [Parts][]byte
}

// Apply changes the record, which is then valid until the next call.
func (t *Translator) Apply(r *Record) {
	for p := range Parts {
		if len(t.IDs[p]) == 0 {
			continue
		}
		holder := r.schemaHeader(p)
		if holder == nil || *holder == nil {
			holder = r.Data(p)
		}
		from := SchemaID(*holder, nil)
		to := t.IDs[p][string(from)]
		// A topic that has changed its format can hold integers that begin like the ID of its schema.
		isInteger := to != nil && holder == r.Data(p) && CanBeIntegers(*holder, nil) && !t.Decodes(r, p)
		if to != nil && !isInteger {
			t.buffers[p] = append(append(t.buffers[p][:0], to...), (*holder)[len(from):]...)
			*holder = t.buffers[p]
		}
	}
}
