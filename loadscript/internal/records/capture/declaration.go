package capture

import (
	"fmt"
	"regexp"
	"slices"
)

// Format is what the user has declared about the data of a part that CanBeIntegers. It is empty if loadscript decides.
type Format string

// Binary says that such data has no schema ID, and WithSchema that it has one if it decodes.
const (
	Binary     Format = "binary"
	WithSchema Format = "schema"
)

// Declaration is an argument of the flag --read-as.
type Declaration struct {
	Topic  string
	Part   Part
	Format Format
}

// Flag returns the declaration as the user writes it.
func (d Declaration) Flag() string {
	return fmt.Sprintf("--read-as %s:%s=%s", d.Topic, d.Part, d.Format)
}

var declarationSyntax = regexp.MustCompile(`^([\w.-]+):(key|value)=(binary|schema)$`)

// ParseDeclarations parses texts such as orders:key=binary, which must name one of the topics.
func ParseDeclarations(texts, topics []string) (list []Declaration, err error) {
	for _, text := range texts {
		m := declarationSyntax.FindStringSubmatch(text)
		if m == nil {
			return nil, fmt.Errorf("--read-as %s: write TOPIC:key=binary or TOPIC:key=schema, or the same with value", text)
		}
		d := Declaration{Topic: m[1], Part: map[string]Part{"key": Key, "value": Value}[m[2]], Format: Format(m[3])}
		samePart := func(earlier Declaration) bool { return earlier.Topic == d.Topic && earlier.Part == d.Part }
		switch {
		case !slices.Contains(topics, d.Topic):
			return nil, fmt.Errorf("%s: that is not the name of a captured topic", d.Flag())
		case slices.ContainsFunc(list, samePart):
			return nil, fmt.Errorf("%s: an earlier flag names the same data, so pass only one", d.Flag())
		}
		list = append(list, d)
	}
	return list, nil
}

// Declare sets the formats of a topic's parts, which must then be judged again. It fails for one that contradicts the format
// with which the topic was captured.
func (m *Metadata) Declare(topic string, list []Declaration) error {
	for _, d := range list {
		part := &m.Parts[d.Part]
		switch {
		case d.Topic != topic || part.Format == d.Format:
		case part.Format != "":
			return fmt.Errorf("the capture was made with %s: capture again with %s", Declaration{topic, d.Part, part.Format}.Flag(), d.Flag())
		default:
			part.Format, part.Judged = d.Format, false
		}
	}
	return nil
}

// IsBinary reports whether the user has declared that a record's part has no schema ID.
func (m *Metadata) IsBinary(r *Record, p Part) bool {
	return m.Parts[p].Format == Binary && CanBeIntegers(*r.Data(p), r.SchemaHeader(p))
}

// NeedsSchema reports whether a record's part has a schema ID, by its form or by the user's declaration.
func (m *Metadata) NeedsSchema(r *Record, p Part) bool {
	data := *r.Data(p)
	return (LikelySchemaID(data, r.SchemaHeader(p)) && !m.IsBinary(r, p)) || (m.Parts[p].Format == WithSchema && HasIDOrIsInteger(data))
}
