package capture

import (
	"fmt"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/text"
)

// Doubt names the keys or the values of a topic, of which some can be integers as well as have a schema ID.
type Doubt struct {
	Topic string
	Part  Part
}

// Flag returns the flag that settles the doubt with a format.
func (d Doubt) Flag(f Format) string { return Declaration{d.Topic, d.Part, f}.Flag() }

// HasDoubtfulSchema reports whether a part has a schema that may decode integers by chance.
func (m *Metadata) HasDoubtfulSchema(p Part) bool {
	return slices.ContainsFunc(m.Schemas, func(s Schema) bool { return s.Part == p && s.Doubtful })
}

// Doubts returns the doubts about some parts of a topic.
func (m *Metadata) Doubts(topic string, parts ...Part) (doubts []Doubt) {
	for _, p := range parts {
		if m.HasDoubtfulSchema(p) || m.Parts[p].Unchecked {
			doubts = append(doubts, Doubt{topic, p})
		}
	}
	return doubts
}

// AskFormats returns an error with the flags that settle all doubts, or nil if there are none.
func AskFormats(doubts ...Doubt) error {
	const mixed = "if both did, capture their time ranges separately"
	var flags []string
	for _, d := range doubts {
		flags = append(flags, d.Flag(WithSchema))
	}
	slices.Sort(flags)
	flags = slices.Compact(flags) // A script can replay a topic twice.

	switch len(flags) {
	case 0:
		return nil
	case 1:
		d := doubts[0]
		return fmt.Errorf("some %ss of topic %s can be integers, or have a schema ID: pass %s if LongSerializer or the like wrote them, "+
			"or %s if a schema registry's serializer did; %s", d.Part, d.Topic, d.Flag(Binary), d.Flag(WithSchema), mixed)
	}
	return fmt.Errorf("some keys or values can be integers, or have a schema ID: if a schema registry's serializer wrote them, pass %s; "+
		"write =binary instead for those that LongSerializer or the like wrote; %s", strings.Join(flags, " "), mixed)
}

// Contradiction returns a warning if the user has declared that a part has schemas, and some of its data looks like integers
// instead. It returns "" otherwise.
func (m *Metadata) Contradiction(topic string, p Part) string {
	part := m.Parts[p]
	if part.Format != WithSchema || part.Undecoded == 0 {
		return ""
	}
	return fmt.Sprintf("despite %s, no schema decodes %s; if the topic has integers, a replay to another registry corrupts those that "+
		"decode by chance, so write =binary instead", Declaration{topic, p, WithSchema}.Flag(), text.Plural(int(part.Undecoded), p.String()))
}
