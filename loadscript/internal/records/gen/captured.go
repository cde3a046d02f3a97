package gen

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/capture"
	"github.com/streambus/streambus/loadscript/internal/records/datafile"
	"github.com/streambus/streambus/loadscript/internal/records/mask"
	"github.com/streambus/streambus/loadscript/internal/records/stamps"
	"github.com/streambus/streambus/wire/schema"
)

// Capture returns the cursor on the captured record from which the next record is made, or nil if the flow is no replay.
// The caller advances it.
func (r *Records) Capture() *datafile.Cursor[capture.Record] { return r.scope.capture }

// replayKeys returns the keys of a replay. The random values of a generated key depend only on
// the captured key and the secret, so records with one key still have one key, in all topics.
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
		n = r.keySeeds.Seed(key)
	}
	r.pseudonyms.to(n)
}

type capturedKey struct{}

func (capturedKey) append(g *Values, dst []byte) []byte {
	key := g.scope.capture.Record().Key
	g.null = key == nil
	return append(dst, key...)
}

// capturedValue is the value of the current captured record, with new values in the fields that its masker has deferred.
type capturedValue struct {
	replacements []replacement
	codec        *mask.Codec
	// hides says that a field replaces personal data, so that an undecodable value must not be sent.
	hides bool
}

type replacement struct {
	path string
	with part
}

func (c compiler) captured(v plan.Value) (part, error) {
	if c.scope.capture == nil {
		return nil, errors.New("gen: only a replay has captured values")
	}
	p := &capturedValue{hides: hasPersonal(v)}
	if len(v.Fields) > 0 {
		p.codec = mask.NewCodec(capture.Value, c.scope.metadata)
	}
	for _, f := range v.Fields {
		if isPersonal(f.Value) {
			continue
		}
		with, err := c.json(f.Value)
		if err != nil {
			return nil, err
		}
		p.replacements = append(p.replacements, replacement{strings.TrimSuffix(f.Name, "?"), with})
	}
	return p, nil
}

func (p *capturedValue) append(g *Values, dst []byte) []byte {
	r := g.scope.capture.Record()
	g.null = r.Value == nil
	if len(r.Value) == 0 || p.codec == nil {
		return append(dst, r.Value...)
	}
	out, err := p.replace(g, dst, r)
	if err != nil {
		g.scope.withheld = true
		g.scope.err = cmp.Or(g.scope.err, fmt.Errorf("offset %d of partition %d: %w", r.Offset, r.Partition, err))
		return dst
	}
	return out
}

func (p *capturedValue) replace(g *Values, dst []byte, record *capture.Record) ([]byte, error) {
	// The key may be a field of the document, so the value is decoded even if the masker has replaced all fields.
	err := p.codec.Decode(record)
	switch {
	case err != nil && p.hides:
		return nil, err
	case err != nil:
		return append(dst, record.Value...), nil
	case len(p.replacements) == 0:
		g.document = p.codec.Document()
		return append(dst, record.Value...), nil
	}
	for _, r := range p.replacements {
		if err := p.codec.Replace(r.path, func(dst, _ []byte) []byte { return r.with.append(g, dst) }); err != nil {
			return nil, fmt.Errorf("%q %w", r.path, err)
		}
	}
	g.document = p.codec.Document()
	return p.codec.Encode(dst)
}

// Withheld reports whether a field of a captured value could not be replaced. That value is empty, and the caller must
// send neither it nor later records. Values.Err gives the reason.
func (r *Records) Withheld() bool { return r.scope.withheld }

// KeepsHeader reports whether a replay sends a captured header. The flow's own headers and the stamp replace those with
// their names, and a new key does not have the schema of the captured one.
func KeepsHeader(flow *plan.Produce, name []byte) bool {
	for i := range flow.Headers {
		if flow.Headers[i].Key == string(name) {
			return false
		}
	}
	return string(name) != stamps.Header && (string(name) != schema.KeyHeader || flow.Key.Kind == "captured")
}
