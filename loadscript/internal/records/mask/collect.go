package mask

import (
	"iter"
	"slices"

	"github.com/streambus/streambus/loadscript/internal/records/capture"
	"github.com/streambus/streambus/wire/schema"
)

// collectPart adds the unmasked fields of the key or the value to m.left.
func (m *Masker) collectPart(r *capture.Record, p capture.Part, state partState) {
	data, c, root := *r.Data(p), m.codecs[p], m.places[p]
	switch {
	case len(data) == 0 || state == replacedWhole || (p == capture.Key && m.opts.DropsKey):
	case state == untouched && c.Decode(r) != nil:
		m.left = appendRaw(m.left, data, root)
	default:
		for _, rule := range m.byPart[p] {
			c.edit(&edit{with: func(dst, _ []byte) []byte { return append(dst, "null"...) }}, rule.Path)
		}
		first := len(m.left)
		m.left = m.appendFields(m.left, c, c.document, root, 0)
		for i := first; i < len(m.left) && c.isPositional(); i++ {
			m.positional[p] |= m.left[i].contains()
		}
		if state == untouched && c.format() == schema.Protobuf {
			values, _ := c.schema.RawValues(c.frame) // Decode has accepted the frame.
			m.collectUndeclared(values, m.left[first:], root)
		}
	}
}

// undeclared names the place of the Protobuf fields that their schema does not declare.
const undeclared = "(undeclared)"

// collectUndeclared adds to m.left the raw values with an original that no declared field has. Protobuf that is not
// encoded again keeps such values, although its document lacks them.
func (m *Masker) collectUndeclared(values iter.Seq[[]byte], declared []field, root *place) {
	var copies [][]byte
	for value := range values {
		if found, _ := m.originalsIn(value); len(found) > 0 {
			copies = append(copies, value)
		}
	}
	if len(copies) == 0 {
		return
	}
	inDeclared := map[string]bool{}
	for _, f := range declared {
		found, _ := m.originalsIn(f.text)
		for _, o := range found {
			inDeclared[string(o.text)] = true
		}
	}
	for _, value := range copies {
		if found, _ := m.originalsIn(value); slices.ContainsFunc(found, func(o original) bool { return !inDeclared[string(o.text)] }) {
			_, at := m.child(nil, root, []byte(undeclared))
			m.left = append(m.left, field{at: at, text: value})
		}
	}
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
