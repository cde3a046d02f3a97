package schema

import (
	"strings"

	"github.com/streambus/streambus/loadscript/internal/records/capture"
	"github.com/streambus/streambus/wire/schema"
)

// A 64-bit integer, alone or with the bounds of a window, can begin like a schema ID, and a few also decode with that
// schema. Such data has a fixed length, so the other data of that length shows what it is.
const (
	integerSize  = 8
	maxFixedSize = 32
)

// lengthVotes holds, for each length, the number of keys or values that decode with the schema of their ID, less the
// number of the others that begin with the magic byte.
type lengthVotes [maxFixedSize + 1]int64

// evidence is what speaks for a schema being that of the data with its ID.
type evidence struct {
	// certain says that the schema has the topic's own subject, or that its ID came in a header or before long data.
	certain bool
	// lengths marks those at which some data decodes.
	lengths [maxFixedSize + 1]bool
}

// add weighs a key or value. e is the entry of its ID, or nil.
func (v *lengthVotes) add(e *catalogEntry, data, header []byte) {
	switch {
	case header != nil || len(data) > maxFixedSize:
		if e != nil {
			e.certain = true
		}
	case e != nil && (e.certain || e.fits(data)):
		e.lengths[len(data)] = true
		v[len(data)]++
	case len(data) > 0 && data[0] == 0:
		v[len(data)]--
	}
}

// isChance reports whether all data with the ID of an entry only happens to begin like it.
func (v *lengthVotes) isChance(e *catalogEntry) bool {
	for length, decodes := range e.lengths {
		if decodes && v[length] >= 0 {
			return false
		}
	}
	return !e.certain
}

// fits reports whether data that begins with the entry's ID can have its schema.
func (e *catalogEntry) fits(data []byte) bool {
	frame, _ := schema.ReadFrame(data, nil) // The data has an ID.
	_, err := e.parsed.Decode(nil, frame)
	if len(data) != integerSize {
		return err == nil || e.parsed.Undeclared(frame) != ""
	}
	// Three bytes decode so often that one frequent integer could win the vote. They must fit exactly, and a key must
	// not have a schema that only values have, or the reverse.
	other := [capture.Parts]capture.Part{capture.Value, capture.Key}[e.Part].Subject("")
	servesPart := len(e.Subjects) == 0 || e.hasSubject(func(name string) bool { return !strings.HasSuffix(name, other) })
	return err == nil && servesPart && e.parsed.Undeclared(frame) == ""
}

func (e *catalogEntry) hasSubject(matches func(name string) bool) bool {
	for subject := range e.Subjects {
		if matches(unqualified(subject)) {
			return true
		}
	}
	return false
}
