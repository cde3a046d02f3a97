package registry

import (
	"bytes"
	"crypto/md5"
	"encoding/binary"
	"encoding/json"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"weak"

	"github.com/streambus/streambus/wire/schema"
)

// Latest is the number of a subject's newest version.
const Latest = -1

// Reference names a version that a schema imports. An unqualified subject is in the context of the schema.
type Reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// Schema is the content of a version. A stored one is immutable.
type Schema struct {
	Type       schema.Type
	Text       string
	References []Reference
	Metadata   json.RawMessage // a JSON object, or nil
	RuleSet    json.RawMessage // likewise
	GUID       schema.GUID

	context                  string
	summary                  atomic.Pointer[summary]                     // nil until the schema has been parsed
	asReference              atomic.Pointer[weak.Pointer[schema.Schema]] // the one that all its parsed referrers hold
	ownCost, costAsReference atomic.Int64                                // 0 until they are known
}

// Version is a schema under a subject. In a request, ID and Number are optional, and Number can be Latest.
type Version struct {
	Subject string
	Number  int32
	ID      int32
	Deleted bool // soft-deleted
	*Schema
}

// digest returns the default GUID.
func (s *Schema) digest() (g schema.GUID) {
	h := md5.New() // the wire format's choice; state.identify resolves collisions
	_, _ = io.WriteString(h, s.Text)
	for _, r := range s.References {
		h.Write(binary.BigEndian.AppendUint32([]byte(r.Name+r.Subject), uint32(r.Version)))
	}
	h.Write(s.Metadata)
	h.Write(s.RuleSet)
	h.Sum(g[:0])
	return g
}

// defaultGUID sets the GUID of a decoded schema that has none.
func (s *Schema) defaultGUID() {
	if s.GUID == (schema.GUID{}) {
		s.GUID = s.digest()
	}
}

// size estimates the memory of a version with this schema.
func (s *Schema) size() int64 {
	n := 512 + len(s.Text) + len(s.Metadata) + len(s.RuleSet)
	for _, r := range s.References {
		n += 128 + len(r.Name) + len(r.Subject)
	}
	return int64(n)
}

// cost estimates the memory for parsing the text.
func (s *Schema) cost() int64 {
	if s.ownCost.Load() == 0 {
		s.ownCost.Store(schema.Cost(s.Type, s.Text))
	}
	return s.ownCost.Load()
}

// referenceCost estimates the memory that the text adds to each schema that references it.
func (s *Schema) referenceCost() int64 {
	if s.costAsReference.Load() == 0 {
		s.costAsReference.Store(schema.ReferenceCost(s.Type, s.Text))
	}
	return s.costAsReference.Load()
}

// blank reports whether a request has no text.
func (s *Schema) blank() bool { return strings.TrimSpace(s.Text) == "" }

// target returns the version that one of the schema's references names.
func (s *Schema) target(r Reference) versionKey {
	return versionKey{Qualify(s.context, r.Subject), r.Version}
}

// identical reports whether two schemas are the same byte for byte.
func (s *Schema) identical(o *Schema) bool {
	return s.Type == o.Type && s.Text == o.Text && slices.Equal(s.References, o.References) &&
		bytes.Equal(s.Metadata, o.Metadata) && bytes.Equal(s.RuleSet, o.RuleSet)
}

// interchangeable reports whether two stored schemas can share an ID. It tolerates the differences in spelling that
// other registries store under one ID, without running a schema parser (R4).
func (s *Schema) interchangeable(o *Schema) bool {
	switch {
	case s == o:
		return true
	case s.Type != o.Type || !s.sameReferences(o):
		return false
	case s.Type == schema.Protobuf:
		return slices.Equal(strings.Fields(s.Text), strings.Fields(o.Text))
	}
	return s.Text == o.Text || bytes.Equal(canonicalJSON([]byte(s.Text)), canonicalJSON([]byte(o.Text)))
}

// sameReferences reports whether two schemas reference the same versions by the same names, in any order.
func (s *Schema) sameReferences(o *Schema) bool {
	if len(s.References) != len(o.References) {
		return false
	}
	if len(s.References) == 0 {
		return true
	}
	targets := make(map[string]versionKey, len(s.References))
	for _, r := range s.References {
		targets[r.Name] = s.target(r)
	}
	return !slices.ContainsFunc(o.References, func(r Reference) bool { return targets[r.Name] != o.target(r) })
}

// accepts reports whether a stored schema matches a requested one in all but the text. A request without metadata or
// rules matches any, because serializers do not send them.
func (s *Schema) accepts(stored *Schema) bool {
	return s.Type == stored.Type && s.sameReferences(stored) &&
		(s.Metadata == nil || bytes.Equal(s.Metadata, stored.Metadata)) &&
		(s.RuleSet == nil || bytes.Equal(s.RuleSet, stored.RuleSet))
}

// canonicalJSON returns a JSON value with sorted keys and without whitespace. It returns nil for null, and invalid JSON
// unchanged.
func canonicalJSON(text []byte) json.RawMessage {
	if len(text) == 0 {
		return nil
	}
	var v any
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if d.Decode(&v) != nil {
		return text
	}
	if v == nil {
		return nil
	}
	return mustJSON(v)
}

// mustJSON encodes a value of this package's types, which cannot fail.
func mustJSON(v any) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		panic(err)
	}
	return b.Bytes()[:b.Len()-1]
}
