package gen

import (
	"bytes"
	"cmp"
	"errors"
	"hash/fnv"

	"github.com/streambus/streambus/loadscript/internal/capture"
	"github.com/streambus/streambus/loadscript/internal/datafile"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/stamps"
)

// Capture returns the cursor on the captured record from which the next record is made, or nil if the flow is no replay.
// The caller advances it.
func (r *Records) Capture() *datafile.Cursor[capture.Record] { return r.scope.capture }

// replayKeys returns the keys of a replay. The random values of a generated key depend only on
// the captured key, so records with one key still have one key, in all topics.
func (r *Records) replayKeys(k plan.Key) (keys *Keys, err error) {
	if k.Kind != "captured" && k.Value == nil {
		return newKeys(k, r.scope.seed, 0, 1, r.scope)
	}
	c := newCompiler(r.scope.seed, 0, 1, r.scope)
	keys = &Keys{kind: k.Kind, values: c.values()}
	keys.values.root = capturedKey{}
	if k.Value != nil {
		c.reseeded = &reseeded{seed: c.seed}
		keys.values, err = newValues(*k.Value, c)
		r.pseudonyms = c.reseeded
	}
	return keys, err
}

// seedPseudonym prepares the generator that replaces the current record's key.
func (r *Records) seedPseudonym() {
	n := r.scope.record
	if key := r.scope.capture.Record().Key; key != nil {
		hash := fnv.New64a()
		hash.Write(key)
		n = hash.Sum64()
	}
	r.pseudonyms.to(n)
}

type capturedKey struct{}

func (capturedKey) append(g *Values, dst []byte) []byte {
	key := g.scope.capture.Record().Key
	g.null = key == nil
	return append(dst, key...)
}

// capturedValue is the value of the current captured record, with some of its JSON fields replaced.
type capturedValue struct {
	replacements []replacement
	scratch      []byte
	// codec is nil unless the values are Avro or Protobuf.
	codec *codec
}

type replacement struct {
	path []string
	with part
	// missed counts the values without the field, apart from tombstones.
	missed int64
}

func (c compiler) captured(v plan.Value) (part, error) {
	if c.scope.capture == nil {
		return nil, errors.New("gen: only a replay has captured values")
	}
	p := &capturedValue{}
	if v.Schema != nil && v.Schema.Kind != "json" {
		var err error
		if p.codec, err = newCodec(v); err != nil {
			return nil, err
		}
	}
	for _, f := range v.Fields {
		with, err := c.json(f.Value)
		if err != nil {
			return nil, err
		}
		p.replacements = append(p.replacements, replacement{path: FieldPath(f.Name), with: with})
	}
	return p, nil
}

func (p *capturedValue) append(g *Values, dst []byte) []byte {
	value := g.scope.capture.Record().Value
	g.null = value == nil
	switch {
	case g.null || len(p.replacements) == 0:
		return append(dst, value...)
	case p.codec == nil:
		return p.replace(g, append(dst, value...), len(dst)+len(value)-len(Unframed(value)))
	}
	c := p.codec
	c.decode(value)
	// This also counts the fields as missed in a value that could not be decoded.
	c.document = p.replace(g, c.document, 0)
	if !c.encode() {
		g.scope.err = cmp.Or(g.scope.err, c.err)
		return append(dst, value...)
	}
	g.document = c.document
	return append(append(dst, c.header...), c.body...)
}

// replace applies the replacements to the JSON that begins at dst[start].
func (p *capturedValue) replace(g *Values, dst []byte, start int) []byte {
	for i := range p.replacements {
		r, found := &p.replacements[i], false
		p.scratch = append(p.scratch[:0], dst[start:]...)
		if dst, found = r.apply(g, dst[:start], p.scratch, r.path, 0); !found {
			r.missed++
		}
	}
	return dst
}

// Unframed returns a value without the five bytes that a schema registry's serializer puts before a JSON object.
func Unframed(value []byte) []byte {
	if len(value) > 6 && value[0] == 0 && value[5] == '{' && value[len(value)-1] == '}' {
		return value[5:]
	}
	return value
}

// maxArrayDepth limits the nested arrays through which a path leads.
const maxArrayDepth = 16

// apply appends a JSON value in which the field at path is replaced, and all other bytes are unchanged. The path leads
// through each element of an array.
func (r *replacement) apply(g *Values, dst, value []byte, path []string, depth int) (_ []byte, found bool) {
	if len(path) == 0 {
		return r.with.append(g, dst), true
	}
	s := scanner{value}
	s.skipSpace()
	isArray := bytes.HasPrefix(s.rest, []byte("[")) && depth < maxArrayDepth
	switch {
	case isArray:
		s.rest, depth = s.rest[1:], depth+1
	case s.enter(path[0]):
		path = path[1:]
	default:
		return append(dst, value...), false
	}
	for {
		s.skipSpace()
		after := s.after()
		if after == nil {
			break
		}
		inner, replaced := bytes.TrimRight(s.rest[:len(s.rest)-len(after)], " \t\r\n"), false
		dst, replaced = r.apply(g, append(dst, value[:len(value)-len(s.rest)]...), inner, path, depth)
		found, value = found || replaced, s.rest[len(inner):]
		if !isArray || after[0] != ',' {
			break
		}
		s.rest = after[1:]
	}
	return append(dst, value...), found
}

// Unreplaced returns how many captured values so far lacked the ith of the fields that a replay replaces.
func (r *Records) Unreplaced(i int) int64 {
	return r.Values.root.(*capturedValue).replacements[i].missed
}

// KeepsHeader reports whether a replay sends a captured header. The flow's own headers and the stamp replace those with
// their names.
func KeepsHeader(flow *plan.Produce, name []byte) bool {
	for i := range flow.Headers {
		if flow.Headers[i].Key == string(name) {
			return false
		}
	}
	return string(name) != stamps.Header
}
