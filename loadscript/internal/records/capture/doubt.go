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

// Flags returns the flags that settle all doubts with one format.
func Flags(doubts []Doubt, f Format) (flags []string) {
	for _, d := range doubts {
		flags = append(flags, d.Flag(f))
	}
	slices.Sort(flags)
	return slices.Compact(flags) // A script can replay a topic twice.
}

// AskFormats returns an error with the flags that settle all doubts, or nil if there are none.
func AskFormats(doubts ...Doubt) error {
	const mixed = "if both did, capture their time ranges separately"
	// The user must decide for each part, so these flags do not work as they stand.
	flags := Flags(doubts, "FORMAT")
	switch len(flags) {
	case 0:
		return nil
	case 1:
		d := doubts[0]
		return fmt.Errorf("some %ss of topic %s can be integers, or have a schema ID: pass %s if LongSerializer or the like wrote them, "+
			"or %s if a schema registry's serializer did; %s", d.Part, d.Topic, d.Flag(Binary), d.Flag(WithSchema), mixed)
	}
	return fmt.Errorf("some keys or values can be integers, or have a schema ID: pass %s; each FORMAT is %s if LongSerializer or the like "+
		"wrote that data, or %s if a schema registry's serializer did; %s", strings.Join(flags, " "), Binary, WithSchema, mixed)
}

// Contradiction returns a warning if some data of a part does not have the format that the user has declared, or "".
func (m *Metadata) Contradiction(topic string, p Part) string {
	part := m.Parts[p]
	flag := Declaration{topic, p, part.Format}.Flag()
	switch {
	case part.Format == WithSchema && part.Undecoded > 0:
		return fmt.Sprintf("despite %s, no schema decodes %s: unless the registry lacks their schema, they are integers, and a replay to "+
			"another registry corrupts any integer that decodes by chance; if all %ss are integers, capture and replay with =binary instead",
			flag, text.Plural(int(part.Undecoded), p.String()), p)
	case part.Format == Binary && m.HasSchema(p):
		return fmt.Sprintf("despite %s, some %ss have a schema: a replay to another registry does not translate the IDs of those that "+
			"resemble integers; if all %[2]ss have a schema, capture and replay with =schema instead", flag, p)
	}
	return ""
}
