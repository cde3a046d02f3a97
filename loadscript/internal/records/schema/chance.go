package schema

import (
	"slices"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/records/capture"
	"github.com/streambus/streambus/wire/schema"
)

// A 64-bit integer, alone or with the bounds of a window, can begin like a schema ID, and a few also decode with that
// schema. Such data has a fixed length of at most maxFixedSize, so the other data of that length shows what it is.
// Chance does not explain minDistinct different keys or values that decode, if hardly any with their ID fails.
const (
	integerSize  = 8
	maxFixedSize = 32
	minDistinct  = 8
)

// outcomes counts, for each length, the keys or values that fit the schema of their ID and those that do not.
type outcomes [maxFixedSize + 1]struct{ fit, misfit int64 }

func (o *outcomes) add(data []byte, fits bool) {
	if fits {
		o[len(data)].fit++
	} else {
		o[len(data)].misfit++
	}
}

// evidence is what speaks for a schema being that of the data with its ID.
type evidence struct {
	// certain says that the schema has the topic's own subject, or that its ID came in a header or before long data.
	certain  bool
	outcomes outcomes
	// distinct holds the first data that fits.
	distinct []string
}

// weigh adds a key or value to the evidence. e is the entry of its ID, or nil.
func (p *catalogPart) weigh(e *catalogEntry, data, header []byte) {
	isShort := header == nil && len(data) <= maxFixedSize
	switch {
	case e != nil && isShort:
		fits := e.certain || e.fits(data)
		p.outcomes.add(data, fits)
		e.outcomes.add(data, fits)
		if fits && len(e.distinct) < minDistinct && !slices.Contains(e.distinct, string(data)) {
			e.distinct = append(e.distinct, string(data))
		}
	case e != nil:
		e.certain = true
	case isShort && len(data) > 0 && data[0] == 0:
		p.outcomes.add(data, false)
	}
}

// isChance reports whether the data with the ID of an entry only happens to begin like it.
func (p *catalogPart) isChance(e *catalogEntry) bool {
	// One frequent integer can prevail, but its schema is then most likely one that only values have.
	other := [capture.Parts]capture.Part{capture.Value, capture.Key}[e.Part].Subject("")
	servesPart := len(e.Subjects) == 0 || e.hasSubject(func(name string) bool { return !strings.HasSuffix(name, other) })
	for length, own := range e.outcomes {
		prevails := p.outcomes[length].fit >= p.outcomes[length].misfit && (servesPart || length != integerSize)
		if own.fit > 0 && own.fit >= 9*own.misfit && (len(e.distinct) == minDistinct || prevails) {
			return false
		}
	}
	return !e.certain
}

// fits reports whether data that begins with the entry's ID can have its schema. The three bytes that remain of an
// integer are often a Protobuf field, so they fit only if the schema declares it.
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
