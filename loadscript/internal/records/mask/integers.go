package mask

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"

	"github.com/streambus/streambus/loadscript/internal/records/capture"
)

// formatDoubt is the evidence that masking has taken 8-byte data with a schema for integers, or the reverse.
type formatDoubt struct {
	// replacedID says that a rule has replaced data as an integer, and that it or its pseudonym can begin like a schema ID.
	replacedID bool
	// copies counts the data that holds a hidden original in its other reading, which is named.
	copies  tally
	reading string
}

// CheckDoubts fails if a rule changes a part whose format is in doubt, because the replacement must have the same format.
func CheckDoubts(maskers []*Masker) error {
	var doubts []capture.Doubt
	for _, m := range maskers {
		for p := range capture.Parts {
			if len(m.byPart[p]) > 0 {
				doubts = append(doubts, m.opts.Metadata.Doubts(m.opts.Topic, p)...)
			}
		}
	}
	return capture.AskFormats(doubts...)
}

// noteReplaced notes a key or value that a rule replaces as data without a schema.
func (m *Masker) noteReplaced(p capture.Part, data []byte) {
	// The pseudonym of any integer can decode with a schema of the same part, and a replay would then translate it.
	besideSchemas := len(data) == capture.IntegerSize && isBinaryInteger(data) && m.opts.Metadata.HasSchema(p)
	m.doubts[p].replacedID = m.doubts[p].replacedID || besideSchemas || capture.HasIDOrIsInteger(data)
}

// searchOtherReading searches 8 bytes that begin like a schema ID as an integer if they are a document, and otherwise as Avro.
func (m *Masker) searchOtherReading(p capture.Part, data []byte, isDocument bool) {
	if !capture.HasIDOrIsInteger(data) || m.places[p].allowsCopies || m.opts.Metadata.Parts[p].Format != "" {
		return
	}
	reading, numbers := "an integer", [][]byte{decimal(data)}
	if !isDocument {
		reading, numbers = "Avro", varints(data[len(capture.SchemaID(data, nil)):])
	}
	for _, number := range numbers {
		found, _ := m.originalsIn(number)
		if slices.ContainsFunc(found, func(o original) bool { return !o.rule.Edit }) {
			m.doubts[p].copies.add(m.record, true)
			m.doubts[p].reading = reading
		}
	}
}

// varints returns Avro's numbers as text. The three bytes after a schema ID have no room for any other copy.
func varints(body []byte) (numbers [][]byte) {
	for {
		number, size := binary.Varint(body)
		if size <= 0 {
			return numbers
		}
		numbers, body = append(numbers, strconv.AppendInt(nil, number, 10)), body[size:]
	}
}

// checkFormats fails after a survey if such data may be misread, and the user has not declared its format. Omitting those
// records instead would lose many, because up to a quarter of all integers hold a masked ID by chance.
func (a *Audit) checkFormats() error {
	var doubts []capture.Doubt
	var firstCopy string
	for _, m := range a.Maskers {
		for p := range capture.Parts {
			d := &m.doubts[p]
			if m.opts.Metadata.Parts[p].Format != "" || (d.copies.n == 0 && !d.replacedID) {
				continue
			}
			doubts = append(doubts, capture.Doubt{Topic: m.opts.Topic, Part: p})
			if d.copies.n > 0 && firstCopy == "" {
				firstCopy = fmt.Sprintf("if it is %s, the %s has a masked number in %d of %s; ", d.reading, p, d.copies.n, m.records())
			}
		}
	}
	if len(doubts) == 0 {
		return nil
	}
	return fmt.Errorf("%s%w", firstCopy, capture.AskFormats(doubts...))
}
