package mask

import (
	"bytes"
	"cmp"
	"fmt"
	"regexp"
	"unicode/utf8"

	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/records/capture"
	"github.com/streambus/streambus/wire/schema"
)

// These name the places, in a key or value without a mask, of the data that the search cannot read. Such data is an error
// unless the user allows copies there.
const (
	// undeclared is Protobuf data that the schema does not declare. Dropping it instead would destroy real fields if the
	// schema is the wrong one.
	undeclared = "(undeclared)"
	// undecodable is binary data without a schema that decodes it. The search finds text in it, but no binary number or UUID.
	undecodable = "(undecodable)"
)

// checkUndeclared checks a key or value without a mask that the codec has tried to decode.
func (m *Masker) checkUndeclared(r *capture.Record, p capture.Part) error {
	c, found := m.codecs[p], ""
	if c.format() == schema.Protobuf {
		found = c.schema.Undeclared(c.frame)
	}
	// As a message, an integer has only one byte after the ID, the message index and a tag. That is too short to be a copy.
	if found == "" || (c.isDoubtful(r) && isBinaryInteger(*r.Data(p))) {
		return nil
	}
	_, at := m.child(nil, m.places[p], []byte(undeclared))
	if at.allowsCopies {
		at.records.add(m.record, true)
		return nil
	}
	return fmt.Errorf("by its schema %s, the %s has %s, which masking cannot check: if the data is not personal, and the "+
		"%[2]s has that schema or none, keep it with %[4]s", c.frame, p, found, allowFlag(at))
}

// isUndecodable reports whether data that is no document is neither text nor an integer, and long enough for a copy.
func isUndecodable(data []byte) bool {
	return len(data) >= minWholeCopy && !isBinaryInteger(data) && (!utf8.Valid(data) || bytes.IndexByte(data, 0) >= 0)
}

var integerOrUUID = regexp.MustCompile(`^(-?\d+|` + uuidPattern + `)$`)

// hasBinaryForm reports whether producers commonly write such data in another form than text.
func (f *field) hasBinaryForm() bool { return f.kind == kindNumber || integerOrUUID.Match(f.text) }

// checkUndecodable fails if a topic has undecodable data, and a rule of any topic has hidden what that data can hold unseen.
func (a *Audit) checkUndecodable() error {
	var hider *activeRule
	for _, m := range a.Maskers {
		for i := range m.rules {
			if rule := &m.rules[i]; hider == nil && rule.binaryForms && !rule.Edit {
				hider = rule
			}
		}
	}
	if hider == nil {
		return nil
	}

	// A part with a doubtful schema may need only its format, so that question comes first.
	var refusal error
	var doubts []capture.Doubt
	for _, m := range a.Maskers {
		for p := range capture.Parts {
			if m.undecodable[p] == 0 {
				continue
			}
			_, at := m.child(nil, m.places[p], []byte(undecodable))
			if at.allowsCopies {
				continue
			}
			if m.opts.Metadata.HasDoubtfulSchema(p) {
				doubts = append(doubts, capture.Doubt{Topic: m.opts.Topic, Part: p})
				continue
			}
			refusal = cmp.Or(refusal, fmt.Errorf("topic %s has %s that masking cannot decode, and so cannot search for the numbers or UUIDs of %q: "+
				"if that data has a schema, capture with the --schema-registry that has it; otherwise mask %s too, or, if it is not personal, "+
				"keep it with %s", m.opts.Topic, text.Plural(m.undecodable[p], "binary "+m.places[p].name), hider.Name,
				quote(m.places[p].withTopic()), allowFlag(at)))
		}
	}
	return cmp.Or(capture.AskFormats(doubts...), refusal)
}
