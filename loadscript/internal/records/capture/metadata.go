package capture

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/streambus/streambus/wire/client/registryclient"
	"github.com/streambus/streambus/wire/schema"
)

// Metadata holds what the records of a topic do not say about themselves. It is empty for kcat's output and for the
// first version of the format.
type Metadata struct {
	// Codec is the compression of most records.
	Codec    string            `json:"codec,omitempty"`
	Settings map[string]string `json:"settings,omitempty"`
	// MaskedKeys says that the keys no longer hash to their recorded partitions.
	MaskedKeys bool `json:"masked_keys,omitempty"`

	// Registry says that the schema IDs were looked up in the registry of the captured cluster.
	Registry bool                `json:"registry,omitempty"`
	Schemas  []Schema            `json:"schemas,omitempty"`
	Parts    [Parts]PartMetadata `json:"parts,omitzero"`
}

// PartMetadata says how far the schemas cover the keys or the values.
type PartMetadata struct {
	// Unresolved describes a schema ID of the records that the schemas lack. It is empty if there is none.
	Unresolved string `json:"unresolved,omitempty"`
	// Unchecked says that data of an integer's size can have schemas that the capture lacks: it has too many IDs to look up,
	// or it looks encoded.
	Unchecked bool `json:"unchecked,omitempty"`
	// Undecoded counts the data that CanBeIntegers, and has no schema that decodes it.
	Undecoded int64  `json:"undecoded,omitempty"`
	Format    Format `json:"format,omitempty"`
	// Judged says that the metadata tells what is proven and what is in doubt in this format. That of release 0.9 does not.
	Judged bool `json:"judged,omitempty"`
}

// Resolve returns the schema of a SchemaID, or nil.
func (m *Metadata) Resolve(p Part, id []byte) *Schema {
	i := slices.IndexFunc(m.Schemas, func(s Schema) bool { return s.Part == p && bytes.Equal(s.ID, id) })
	if i < 0 {
		return nil
	}
	return &m.Schemas[i]
}

// HasSchema reports whether a part has any schema.
func (m *Metadata) HasSchema(p Part) bool {
	return slices.ContainsFunc(m.Schemas, func(s Schema) bool { return s.Part == p })
}

// Schema is a schema of a topic's keys or values.
type Schema struct {
	Part Part `json:"part"`
	// ID is the magic byte and the ID or GUID, as the records have them.
	ID []byte `json:"id"`
	// Inline says that some records have the ID in front of their data, and not in a header.
	Inline bool `json:"inline,omitempty"`
	// Proven says that the schema decodes most data with its ID, including some that cannot be integers. Doubtful says that
	// some may decode by chance.
	Proven   bool `json:"proven,omitempty"`
	Doubtful bool `json:"doubtful,omitempty"`
	// Subjects holds the schema's version under each of its subjects, if the registry discloses them.
	Subjects   map[string]int           `json:"subjects,omitempty"`
	Definition registryclient.Version   `json:"definition"`
	References []registryclient.Version `json:"references,omitempty"`
}

// Imports returns the direct and indirect references, each after its own.
func (s *Schema) Imports() ([]registryclient.Import, error) {
	return registryclient.Imports(s.Definition, func(subject string, version int) (registryclient.Version, error) {
		i := slices.IndexFunc(s.References, func(v registryclient.Version) bool { return v.Subject == subject && v.Version == version })
		if i < 0 {
			return registryclient.Version{}, errors.New("the capture lacks it")
		}
		return s.References[i], nil
	})
}

// Parse parses the schema with its references.
func (s *Schema) Parse() (*schema.Schema, error) {
	imports, err := s.Imports()
	if err != nil {
		return nil, err
	}
	return registryclient.Parse(s.Definition, imports)
}

// String returns a name such as "value schema 7".
func (s *Schema) String() string {
	frame, _ := schema.ReadFrame(s.ID, nil)
	return fmt.Sprintf("%s schema %s", s.Part, frame)
}

// These limits bound the memory of decoded metadata, in which a token of two bytes can become a whole Schema.
const (
	maxMetadata       = 16 << 20
	maxMetadataTokens = 200_000
)

var errLargeMetadata = fmt.Errorf("the schemas exceed %dMiB or %d JSON tokens: capture fewer topics", maxMetadata>>20, maxMetadataTokens)

func decodeMetadata(text []byte) (topics map[string]Metadata, err error) {
	tokens := json.NewDecoder(bytes.NewReader(text))
	tokens.UseNumber()
	for n := 0; err == nil; n++ {
		if n > maxMetadataTokens || len(text) > maxMetadata {
			return nil, errLargeMetadata
		}
		_, err = tokens.Token()
	}
	var stored map[string]struct {
		Metadata
		// Unresolved is where release 0.9 has that text of one part, which the text names.
		Unresolved string `json:"unresolved"`
	}
	if json.Unmarshal(text, &stored) != nil {
		return nil, errMalformed
	}

	topics = map[string]Metadata{}
	for name, t := range stored {
		for _, s := range t.Schemas {
			if s.Part > Value || len(s.ID) == 0 || len(SchemaID(s.ID, nil)) != len(s.ID) {
				return nil, errMalformed
			}
		}
		if strings.Contains(t.Unresolved, Key.String()) {
			t.Parts[Key].Unresolved = t.Unresolved
		} else if t.Unresolved != "" {
			t.Parts[Value].Unresolved = t.Unresolved
		}
		topics[name] = t.Metadata
	}
	return topics, nil
}
