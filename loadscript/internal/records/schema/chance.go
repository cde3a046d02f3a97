package schema

import (
	"strings"

	"github.com/streambus/streambus/loadscript/internal/records/capture"
	"github.com/streambus/streambus/wire/schema"
)

// A 64-bit integer, alone or with the bounds of a window, can begin like a schema ID, and a few also decode with that
// schema. Such data has a fixed length of at most maxFixedSize, so the other data of that length shows what it is.
const (
	integerSize  = 8
	maxFixedSize = 32
)

// outcomes counts, for each length, the data that begins with the magic byte and fits the schema of its ID, and the rest.
type outcomes [maxFixedSize + 1]struct{ fit, misfit int64 }

// evidence is what speaks for a schema being that of the data with its ID.
type evidence struct {
	// certain says that the schema has the topic's own subject, or that its ID came in a header or before long data.
	certain bool
	// lengths marks those at which some data fits.
	lengths [maxFixedSize + 1]bool
}

// add weighs a key or value. e is the entry of its ID, or nil.
func (o *outcomes) add(e *catalogEntry, data, header []byte) {
	switch {
	case header != nil || len(data) > maxFixedSize:
		if e != nil {
			e.certain = true
		}
	case e != nil && (e.certain || e.fits(data)):
		e.lengths[len(data)] = true
		o[len(data)].fit++
	case len(data) > 0 && data[0] == 0:
		o[len(data)].misfit++
	}
}

// confirm reports whether chance cannot explain the data with the ID of an entry.
func (o *outcomes) confirm(e *catalogEntry) bool {
	// The three bytes that remain of an integer decode so often that one frequent key can be the majority. So nearly all
	// must fit, and a key must not have a schema that only values have, or the reverse.
	other := [capture.Parts]capture.Part{capture.Value, capture.Key}[e.Part].Subject("")
	servesPart := len(e.Subjects) == 0 || e.hasSubject(func(name string) bool { return !strings.HasSuffix(name, other) })
	for length, n := range o {
		prevails := n.fit >= n.misfit
		if length == integerSize {
			prevails = n.fit >= 9*n.misfit && servesPart
		}
		if e.lengths[length] && prevails {
			return true
		}
	}
	return e.certain
}

// fits reports whether data that begins with the entry's ID can have its schema. The end of an integer is often a
// Protobuf field, so it fits only if the schema declares that field.
func (e *catalogEntry) fits(data []byte) bool {
	frame, _ := schema.ReadFrame(data, nil) // The data has an ID.
	if e.parsed.Undeclared(frame) != "" {
		return len(data) != integerSize
	}
	_, err := e.parsed.Decode(nil, frame)
	return err == nil
}

func (e *catalogEntry) hasSubject(matches func(name string) bool) bool {
	for subject := range e.Subjects {
		if matches(unqualified(subject)) {
			return true
		}
	}
	return false
}
