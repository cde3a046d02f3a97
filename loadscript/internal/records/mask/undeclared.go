package mask

import (
	"fmt"

	"github.com/streambus/streambus/loadscript/internal/records/capture"
	"github.com/streambus/streambus/wire/schema"
)

// undeclared names the place of the Protobuf data that the schema of a key or value does not declare. The search cannot
// read that data, so it is an error unless the user allows copies there. Dropping it instead would destroy real fields
// if the schema is the wrong one.
const undeclared = "(undeclared)"

// checkUndeclared checks a key or value without a mask that the codec has tried to decode, and reports whether the
// search can read it as a document.
func (m *Masker) checkUndeclared(r *capture.Record, p capture.Part, decoded bool) (isDocument bool, err error) {
	c, found := m.codecs[p], ""
	if c.format() == schema.Protobuf {
		found = c.schema.Undeclared(c.frame)
	}
	if found == "" {
		return decoded, nil
	}

	// Some 64-bit integers begin like the ID of another subject's schema. As a message, such data would have one byte
	// after the ID, the message index and a tag. That byte is too short to be a copy, so reading an integer misses none.
	const integerSize = 8
	_, isOwnSchema := c.schema.subjects[p.Subject(m.opts.Topic)]
	if !isOwnSchema && c.prefix != nil && len(*r.Data(p)) == integerSize {
		return false, nil
	}

	_, at := m.child(nil, m.places[p], []byte(undeclared))
	if at.allowsCopies {
		at.records.add(m.record, true)
		return decoded, nil
	}
	return false, fmt.Errorf("by its schema %s, the %s has %s, which masking cannot check: if that is the right schema and the "+
		"data is not personal, or if the %[2]s is not Protobuf, keep it with %[4]s", c.frame, p, found, allowFlag(at))
}
