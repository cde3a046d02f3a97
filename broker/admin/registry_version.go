package admin

import (
	"encoding/json"

	"github.com/streambus/streambus/wire/client/registryclient"
	"github.com/streambus/streambus/wire/schema"
)

// SchemaVersion is a schema under a subject, as in the REST API.
type SchemaVersion struct {
	Subject    string            `json:"subject,omitempty"`
	Version    int               `json:"version,omitempty"`
	ID         int               `json:"id,omitempty"`
	GUID       string            `json:"guid,omitempty"`
	Type       schema.Type       `json:"schemaType,omitempty"`
	References []SchemaReference `json:"references,omitempty"`
	Metadata   json.RawMessage   `json:"metadata,omitempty"`
	RuleSet    json.RawMessage   `json:"ruleSet,omitempty"`
	Schema     string            `json:"schema"`
	Deleted    bool              `json:"deleted,omitempty"` // soft-deleted
}

// SchemaReference names a version that a schema imports.
type SchemaReference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int    `json:"version"`
}

// Qualified returns the subject that a reference of the given subject names.
func (ref SchemaReference) Qualified(from string) string {
	return registryclient.Reference(ref).Qualified(from)
}

// toClient converts v to the registry client's type, which is internal and so cannot be part of this package's API.
func (v SchemaVersion) toClient() registryclient.Version {
	out := registryclient.Version{Subject: v.Subject, Version: v.Version, ID: v.ID, GUID: v.GUID, Type: v.Type,
		Metadata: v.Metadata, RuleSet: v.RuleSet, Schema: v.Schema, Deleted: v.Deleted}
	for _, ref := range v.References {
		out.References = append(out.References, registryclient.Reference(ref))
	}
	return out
}

func versionFromClient(v registryclient.Version) SchemaVersion {
	out := SchemaVersion{Subject: v.Subject, Version: v.Version, ID: v.ID, GUID: v.GUID, Type: v.Type,
		Metadata: v.Metadata, RuleSet: v.RuleSet, Schema: v.Schema, Deleted: v.Deleted}
	for _, ref := range v.References {
		out.References = append(out.References, SchemaReference(ref))
	}
	return out
}
