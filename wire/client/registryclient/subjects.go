package registryclient

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/streambus/streambus/wire/schema"
)

// Version is a schema under a subject, as in the REST API.
type Version struct {
	Subject    string          `json:"subject,omitempty"`
	Version    int             `json:"version,omitempty"`
	ID         int             `json:"id,omitempty"`
	GUID       string          `json:"guid,omitempty"`
	Type       schema.Type     `json:"schemaType,omitempty"`
	References []Reference     `json:"references,omitempty"`
	Metadata   json.RawMessage `json:"metadata,omitempty"`
	RuleSet    json.RawMessage `json:"ruleSet,omitempty"`
	Schema     string          `json:"schema"`
	Deleted    bool            `json:"deleted,omitempty"` // soft-deleted
}

// Reference names a version that a schema imports.
type Reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int    `json:"version"`
}

// Latest is the number of a subject's newest version.
const Latest = -1

// SubjectPath returns the escaped path of a subject.
func SubjectPath(subject string) string { return "/subjects/" + url.PathEscape(subject) }

// VersionPath returns the escaped path of a version, which may be Latest.
func VersionPath(subject string, version int) string {
	if version == Latest {
		return SubjectPath(subject) + "/versions/latest"
	}
	return SubjectPath(subject) + "/versions/" + strconv.Itoa(version)
}

// ContextOf returns the prefix of a subject that names its context, such as ":.staging:", or "".
func ContextOf(subject string) string {
	if name, _, ok := strings.Cut(strings.TrimPrefix(subject, ":."), ":"); ok && strings.HasPrefix(subject, ":.") {
		return ":." + name + ":"
	}
	return ""
}

// Qualified returns the subject that a reference of the given subject names.
func (ref Reference) Qualified(from string) string {
	if ContextOf(ref.Subject) == "" {
		return ContextOf(from) + ref.Subject
	}
	return strings.TrimPrefix(ref.Subject, ":.:")
}

func (c *Client) schemaAt(ctx context.Context, path string) (v Version, err error) {
	err = c.Call(ctx, http.MethodGet, path, nil, &v)
	v.Type = cmp.Or(v.Type, schema.Avro)
	return v, err
}

// Version returns the latest live version of a subject, or a numbered one even if it is soft-deleted.
func (c *Client) Version(ctx context.Context, subject string, version int) (Version, error) {
	return c.schemaAt(ctx, fmt.Sprintf("%s?deleted=%t", VersionPath(subject, version), version != Latest))
}

// SchemaByID returns the schema with an ID or a GUID. subject, which may be empty, selects the context of an ID.
func (c *Client) SchemaByID(ctx context.Context, id, subject string) (Version, error) {
	n, err := strconv.Atoi(id)
	if err != nil {
		return c.schemaByGUID(ctx, id, ContextOf(subject))
	}
	path := "/schemas/ids/" + id
	v, err := c.schemaAt(ctx, path+"?subject="+url.QueryEscape(subject))
	if subject != "" && HasStatus(err, http.StatusNotFound) { // the topic uses another subject name strategy
		v, err = c.schemaAt(ctx, path)
	}
	v.ID, v.Subject = n, cmp.Or(v.Subject, ContextOf(subject))
	return v, err
}

// schemaByGUID returns a schema with its ID, for which Confluent's API needs a second request. The schema can have an ID
// in each context, and the one of the preferred context wins. The ID stays 0 if the registry does not disclose it.
func (c *Client) schemaByGUID(ctx context.Context, guid, preferred string) (Version, error) {
	path := "/schemas/guids/" + url.PathEscape(guid)
	v, err := c.schemaAt(ctx, path)
	if err != nil {
		return v, err
	}
	var ids []struct {
		Context string `json:"context"`
		ID      int    `json:"id"`
	}
	err = c.Call(ctx, http.MethodGet, path+"/ids", nil, &ids)
	if HasStatus(err, http.StatusNotFound) || HasStatus(err, http.StatusForbidden) {
		return v, nil
	}
	for i, found := range ids {
		prefix := ""
		if name := strings.TrimPrefix(found.Context, "."); name != "" {
			prefix = ":." + name + ":"
		}
		if i == 0 || prefix == preferred {
			v.ID, v.Subject = found.ID, prefix
		}
	}
	return v, err
}

// Register registers a schema under v.Subject, unless that has an equal one, and returns the registered version.
func (c *Client) Register(ctx context.Context, v Version) (Version, error) {
	var out Version
	err := c.Call(ctx, http.MethodPost, SubjectPath(v.Subject)+"/versions", v.Request(), &out)
	if err == nil && out.Version == 0 && v.Version == 0 { // older registries answer only with the ID
		err = c.Call(ctx, http.MethodPost, SubjectPath(v.Subject), v.Request(), &out)
	}
	out.Subject, out.Type = v.Subject, v.Type
	return out, err
}

// Request returns v without the fields that some registries refuse in a request.
func (v Version) Request() Version {
	v.Subject, v.Deleted = "", false
	return v
}

// Lookup returns the version of v.Subject that equals v. With normalize, the registry compares normalized forms.
func (c *Client) Lookup(ctx context.Context, v Version, normalize bool) (found Version, err error) {
	path := SubjectPath(v.Subject)
	if normalize {
		path += "?normalize=true"
	}
	err = c.Call(ctx, http.MethodPost, path, v.Request(), &found)
	return found, err
}
