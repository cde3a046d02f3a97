package capture

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
)

// IntegerSize is the length of a key or value from Kafka's LongSerializer. From 2^24 on, it begins like a schema ID.
const IntegerSize = 8

// CanBeIntegers reports whether a key or value has the length of a few 32-bit or 64-bit integers, as a windowed key has.
// Such data can begin like a schema ID, and decode with that schema by chance.
func CanBeIntegers(data, header []byte) bool {
	return header == nil && len(data)%4 == 0 && len(data) <= 4*IntegerSize
}

// Doubt says that a part can be binary integers as well as data with schema IDs, and how to settle that. It returns nil if
// there is no doubt.
func (m *Metadata) Doubt(topic string, p Part) error {
	alternative := "schema IDs, of which there are too many to look up"
	switch i := slices.IndexFunc(m.Schemas, func(s Schema) bool { return s.Part == p && s.Doubtful }); {
	case i >= 0:
		alternative = "the " + m.Schemas[i].String()
	case !m.Unchecked[p]:
		return nil
	}
	return fmt.Errorf("some %ss of topic %s can be binary integers, or data with %s: pass --read-as %[2]s:%[1]s=binary if they are "+
		"integers, as from LongSerializer, or --read-as %[2]s:%[1]s=schema if a schema registry's serializer wrote them; "+
		"if there are both, capture their time ranges separately", p, topic, alternative)
}

// Format is the user's answer to a Doubt, from the flag --read-as.
type Format struct {
	text string
	// topic is empty for all topics.
	topic  string
	part   Part
	binary bool
	used   bool
}

// Formats holds those for one topic before those for all. It is not safe for concurrent use.
type Formats []Format

var formatSyntax = regexp.MustCompile(`^(?:([\w.-]+):)?(key|value)=(binary|schema)$`)

// ParseFormats parses texts of the form [TOPIC:]key=binary or [TOPIC:]value=schema.
func ParseFormats(texts []string) (Formats, error) {
	var specific, general Formats
	for _, text := range texts {
		m := formatSyntax.FindStringSubmatch(text)
		if m == nil {
			return nil, fmt.Errorf("%q is not a format such as key=binary or orders:value=schema", text)
		}
		f := Format{text: text, topic: m[1], part: map[string]Part{"key": Key, "value": Value}[m[2]], binary: m[3] == "binary"}
		for _, earlier := range slices.Concat(specific, general) {
			if earlier.topic == f.topic && earlier.part == f.part {
				return nil, fmt.Errorf("%s and %s name the same data: pass only one", earlier.text, text)
			}
		}
		if f.topic == "" {
			general = append(general, f)
		} else {
			specific = append(specific, f)
		}
	}
	return append(specific, general...), nil
}

// Settle removes the doubts that the formats answer from the metadata of a topic.
func (formats Formats) Settle(topic string, m *Metadata) {
	for i := range formats {
		f := &formats[i]
		if cmp.Or(f.topic, topic) != topic || m.Doubt(topic, f.part) == nil {
			continue
		}
		f.used = true

		if m.Unchecked[f.part] && !f.binary {
			m.Unresolved = fmt.Sprintf("its %ss have too many schema IDs that the registry lacks", f.part)
		}
		m.Unchecked[f.part] = false
		var kept []Schema
		for _, s := range m.Schemas {
			switch {
			case s.Part != f.part || !s.Doubtful:
				kept = append(kept, s)
			case !f.binary:
				s.Doubtful, s.Mixed = false, false
				kept = append(kept, s)
			case s.Mixed:
				m.Unresolved = fmt.Sprintf("its integers cannot be told from its other %ss, which have the %s", f.part, &s)
			}
		}
		m.Schemas = kept
	}
}

// Unused returns a note for each format that has settled nothing.
func (formats Formats) Unused() (notes []string) {
	for _, f := range formats {
		if !f.used {
			notes = append(notes, fmt.Sprintf("--read-as %s has no effect, because it names no %ss whose format is in doubt", f.text, f.part))
		}
	}
	return notes
}
