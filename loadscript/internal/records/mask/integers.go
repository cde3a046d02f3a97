package mask

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"

	"github.com/streambus/streambus/loadscript/internal/records/capture"
)

// assumedIntegers is the evidence that 8-byte data without a known schema has one after all.
type assumedIntegers struct {
	// replaced describes the data that a rule has replaced as a whole.
	replaced capture.Endings
	// copies counts the unmasked data that holds a hidden original if it is Avro.
	copies tally
}

// CheckDoubts fails if a rule changes a part whose format is in doubt, because the replacement must have the same format.
func (m *Masker) CheckDoubts() error {
	for p := range capture.Parts {
		if len(m.byPart[p]) == 0 {
			continue
		}
		if err := m.opts.Metadata.Doubt(m.opts.Topic, p); err != nil {
			return err
		}
	}
	return nil
}

// searchAsAvro searches the varints that an integer holds if it is really a schema ID and Avro. The three bytes after the ID
// have no room for any other copy.
func (m *Masker) searchAsAvro(p capture.Part, data []byte) {
	if !capture.HasIDOrIsInteger(data) || m.places[p].allowsCopies {
		return
	}
	for body := data[len(capture.SchemaID(data, nil)):]; ; {
		number, size := binary.Varint(body)
		if size <= 0 {
			return
		}
		found, _ := m.originalsIn(strconv.AppendInt(nil, number, 10))
		m.integers[p].copies.add(m.record, slices.ContainsFunc(found, func(o original) bool { return !o.rule.Edit }))
		body = body[size:]
	}
}

// checkIntegers fails after a survey if it matters whether such data has a schema, and the user has not said so. It omits no
// record, because up to a quarter of all integers hold a masked ID by chance.
func (m *Masker) checkIntegers() error {
	for p := range capture.Parts {
		switch assumed := &m.integers[p]; {
		case m.opts.Metadata.Parts[p].Format != "":
		case assumed.replaced.LookEncoded():
			return capture.AskFormat(m.opts.Topic, p, "a schema ID")
		case assumed.copies.n > 0:
			return fmt.Errorf("if it is Avro, the %s has a masked number in %d of %s; %w",
				p, assumed.copies.n, m.records(), capture.AskFormat(m.opts.Topic, p, "a schema ID"))
		}
	}
	return nil
}
