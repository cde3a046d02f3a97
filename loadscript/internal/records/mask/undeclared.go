package mask

import (
	"bytes"
	"cmp"
	"fmt"

	"github.com/streambus/streambus/loadscript/internal/records/capture"
	"github.com/streambus/streambus/wire/schema"
)

// undeclared names the place of the Protobuf data that the schema of a key or value does not declare. The search cannot
// read that data, so it is an error unless the user allows copies there. Dropping it instead would destroy real fields
// if the schema is the wrong one.
const undeclared = "(undeclared)"

// formatEvidence tells a topic's binary integers from its Protobuf messages. One record cannot, because a few integers are
// also well-formed messages with an unknown field.
type formatEvidence struct {
	// integers counts the data that looks like integers and is no message, and others the rest.
	integers, others int64
	// doubt is the error for the first message with undeclared data that can also be integers.
	doubt error
}

// refusal returns the doubt, unless the integers prevail.
func (e *formatEvidence) refusal() error {
	if e.integers > e.others {
		return nil
	}
	return e.doubt
}

// checkUndeclared checks a key or value without a mask that the codec has tried to decode, and reports whether the
// search can read it as a document. It leaves the verdict on data that can be integers to Audit.Judge.
func (m *Masker) checkUndeclared(r *capture.Record, p capture.Part, decoded bool) (isDocument bool, err error) {
	data, c, evidence, found := *r.Data(p), m.codecs[p], &m.formats[p], ""
	if c.format() == schema.Protobuf {
		found = c.schema.Undeclared(c.frame)
	}
	isMessage := decoded || found != ""
	if !isMessage && looksLikeIntegers(data) {
		evidence.integers++
	} else {
		evidence.others++
	}
	if found == "" {
		return decoded, nil
	}

	_, at := m.child(nil, m.places[p], []byte(undeclared))
	if at.allowsCopies {
		at.records.add(m.record, true)
		return decoded, nil
	}
	err = fmt.Errorf("by its schema %s, the %s has %s, which masking cannot check: if that is the right schema and the data "+
		"is not personal, keep it with %s", c.frame, p, found, allowFlag(at))
	_, isOwnSchema := c.schema.subjects[p.Subject(m.opts.Topic)]
	if !isOwnSchema && c.prefix != nil && looksLikeIntegers(data) {
		evidence.doubt = cmp.Or(evidence.doubt, m.unmaskable(r, err))
		return false, nil
	}
	return false, err
}

// looksLikeIntegers reports whether data can be a 64-bit integer, alone or followed by the timestamps and counters of a
// window. Those that begin like a schema ID have leading zeros, as timestamps have and text has not.
func looksLikeIntegers(data []byte) bool {
	const size = 8
	zeros := []byte{0, 0}
	return len(data) >= size && len(data)%4 == 0 && bytes.HasPrefix(data, zeros) && (len(data) == size || bytes.HasPrefix(data[size:], zeros))
}
