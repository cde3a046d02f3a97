package capture

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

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
	Registry bool     `json:"registry,omitempty"`
	Schemas  []Schema `json:"schemas,omitempty"`
	// Unresolved describes a schema ID of the records that Schemas lacks. It is empty if there is none.
	Unresolved string `json:"unresolved,omitempty"`
	// Unchecked marks the parts in which 64-bit integers, or data of their size, had too many IDs to look up.
	Unchecked [Parts]bool `json:"unchecked,omitzero"`
}

// Resolve returns the schema of a SchemaID, or nil.
func (m *Metadata) Resolve(p Part, id []byte) *Schema {
	i := slices.IndexFunc(m.Schemas, func(s Schema) bool { return s.Part == p && bytes.Equal(s.ID, id) })
	if i < 0 {
		return nil
	}
	return &m.Schemas[i]
}

// Schema is a schema of a topic's keys or values.
type Schema struct {
	Part Part `json:"part"`
	// ID is the magic byte and the ID or GUID, as the records have them.
	ID []byte `json:"id"`
	// Inline says that some records have the ID in front of their data, and not in a header.
	Inline bool `json:"inline,omitempty"`
	// Doubtful says that data with the ID can as well be binary integers that decode by chance. Mixed adds that other
	// data certainly has the schema.
	Doubtful bool `json:"doubtful,omitempty"`
	Mixed    bool `json:"mixed,omitempty"`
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
	if json.Unmarshal(text, &topics) != nil {
		return nil, errMalformed
	}
	for _, t := range topics {
		for _, s := range t.Schemas {
			if s.Part > Value || len(s.ID) == 0 || len(SchemaID(s.ID, nil)) != len(s.ID) {
				return nil, errMalformed
			}
		}
	}
	return topics, nil
}
