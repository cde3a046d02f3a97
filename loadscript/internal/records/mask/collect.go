package mask

import (
	"slices"

	"github.com/streambus/streambus/loadscript/internal/records/capture"
	"github.com/streambus/streambus/wire/schema"
)

// collectPart adds the unmasked fields of the key or the value to m.left. original is that part before masking.
func (m *Masker) collectPart(r *capture.Record, p capture.Part, state partState, original []byte) error {
	data, c, root := *r.Data(p), m.codecs[p], m.places[p]
	if len(data) == 0 || (p == capture.Key && m.opts.DropsKey) {
		return nil
	}

	// An edited part is encoded from its document. Any other keeps its bytes, which can hold more than a document shows.
	isDocument := state == edited || (state == untouched && c.Decode(r) == nil)
	isDoubtful := isDocument && state == untouched && c.isDoubtful(r)
	if !isDoubtful {
		m.searchOtherReading(p, original, isDocument)
	}
	if state == replacedWhole {
		return nil
	}
	if m.hides && state == untouched {
		if err := m.checkUndeclared(r, p); err != nil {
			return err
		}
	}
	// Data that may decode by chance is searched both ways.
	if !isDocument || isDoubtful {
		m.collectRaw(r, p)
	}
	if !isDocument {
		return nil
	}

	for _, rule := range m.byPart[p] {
		c.edit(&edit{with: func(dst, _ []byte) []byte { return append(dst, "null"...) }}, rule.Path)
	}
	first := len(m.left)
	m.left = m.appendFields(m.left, c, c.document, root, 0)
	for i := first; i < len(m.left) && c.isPositional(); i++ {
		m.positional[p] |= m.left[i].contains()
	}
	return nil
}

// collectRaw adds the key or the value to m.left as data without a schema.
func (m *Masker) collectRaw(r *capture.Record, p capture.Part) {
	data := *r.Data(p)
	if isUndecodable(data) || m.opts.Metadata.NeedsSchema(r, p) {
		m.undecodable[p]++
	}
	m.left = appendRaw(m.left, data, m.places[p])
}

// collectHeaders adds the unmasked headers to m.left.
func (m *Masker) collectHeaders(r *capture.Record) {
	for _, h := range r.Headers {
		masked := slices.ContainsFunc(m.headers, func(rule *activeRule) bool { return rule.matchesHeader(h.Name) })
		dropped := m.opts.DropsHeader != nil && m.opts.DropsHeader(h.Name)
		if name := string(h.Name); masked || dropped || name == schema.KeyHeader || name == schema.ValueHeader {
			continue
		}
		var at *place
		m.left, at = m.child(m.left, m.places[capture.Parts], h.Name)
		m.left = appendRaw(m.left, h.Value, at)
	}
}
