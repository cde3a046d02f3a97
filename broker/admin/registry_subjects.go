package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/streambus/streambus/internal/client"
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

// LatestVersion is the number of a subject's newest version.
const LatestVersion = -1

// registryRequests is the number of concurrent requests of a listing.
const registryRequests = client.RegistryRequests

func subjectPath(subject string) string { return "/subjects/" + url.PathEscape(subject) }

func versionPath(subject string, version int) string {
	if version == LatestVersion {
		return subjectPath(subject) + "/versions/latest"
	}
	return subjectPath(subject) + "/versions/" + strconv.Itoa(version)
}

// contextOf returns the prefix of a subject that names its context, such as ":.staging:", or "".
func contextOf(subject string) string {
	if name, _, ok := strings.Cut(strings.TrimPrefix(subject, ":."), ":"); ok && strings.HasPrefix(subject, ":.") {
		return ":." + name + ":"
	}
	return ""
}

// Qualified returns the subject that a reference of the given subject names.
func (ref SchemaReference) Qualified(from string) string {
	if contextOf(ref.Subject) == "" {
		return contextOf(from) + ref.Subject
	}
	return strings.TrimPrefix(ref.Subject, ":.:")
}

// Subjects returns the subjects of all contexts, sorted.
func (r *Registry) Subjects(ctx context.Context, deleted bool) (subjects []string, err error) {
	err = r.call(ctx, http.MethodGet, fmt.Sprintf("/subjects?deleted=%t", deleted), nil, &subjects)
	slices.Sort(subjects)
	return subjects, err
}

// versionNumbers returns the numbers of a subject's versions in order, and which of them are soft-deleted.
func (r *Registry) versionNumbers(ctx context.Context, subject string, deleted bool) (all []int, isDeleted func(int) bool, err error) {
	var live []int
	path := subjectPath(subject) + "/versions"
	if err = r.call(ctx, http.MethodGet, path, nil, &live); deleted && (err == nil || isNotFound(err)) {
		err = r.call(ctx, http.MethodGet, path+"?deleted=true", nil, &all)
	} else {
		all = live
	}
	slices.Sort(all)
	slices.Sort(live)
	return all, func(n int) bool { _, found := slices.BinarySearch(live, n); return !found }, err
}

// Versions returns the versions of the subjects in order, or with latestOnly the last one of each.
func (r *Registry) Versions(ctx context.Context, subjects []string, deleted, latestOnly bool) ([]SchemaVersion, error) {
	found := make([][]SchemaVersion, len(subjects))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(registryRequests)
	for i, subject := range subjects {
		g.Go(func() error {
			numbers, isDeleted, err := r.versionNumbers(ctx, subject, deleted)
			if latestOnly {
				numbers = numbers[max(len(numbers)-1, 0):]
			}
			for j := 0; j < len(numbers) && err == nil; j++ {
				var v SchemaVersion
				v, err = r.Version(ctx, subject, numbers[j])
				v.Subject, v.Deleted = subject, isDeleted(numbers[j])
				found[i] = append(found[i], v)
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	return slices.Concat(found...), nil
}

func (r *Registry) schemaAt(ctx context.Context, path string) (v SchemaVersion, err error) {
	err = r.call(ctx, http.MethodGet, path, nil, &v)
	v.Type = cmp.Or(v.Type, schema.Avro)
	return v, err
}

// Version returns the latest live version of a subject, or a numbered one even if it is soft-deleted.
func (r *Registry) Version(ctx context.Context, subject string, version int) (SchemaVersion, error) {
	return r.schemaAt(ctx, fmt.Sprintf("%s?deleted=%t", versionPath(subject, version), version != LatestVersion))
}

// SchemaByID returns the schema with an ID or a GUID. subject, which may be empty, selects the context of an ID.
func (r *Registry) SchemaByID(ctx context.Context, id, subject string) (SchemaVersion, error) {
	n, err := strconv.Atoi(id)
	if err != nil {
		return r.schemaAt(ctx, "/schemas/guids/"+url.PathEscape(id))
	}
	path := "/schemas/ids/" + id
	v, err := r.schemaAt(ctx, path+"?subject="+url.QueryEscape(subject))
	if subject != "" && isNotFound(err) { // the topic uses another subject name strategy
		v, err = r.schemaAt(ctx, path)
	}
	v.ID, v.Subject = n, cmp.Or(v.Subject, contextOf(subject))
	return v, err
}

// Register registers a schema under v.Subject, unless that has an equal one, and returns the registered version.
func (r *Registry) Register(ctx context.Context, v SchemaVersion) (SchemaVersion, error) {
	var out SchemaVersion
	err := r.call(ctx, http.MethodPost, subjectPath(v.Subject)+"/versions", v.request(), &out)
	if err == nil && out.Version == 0 && v.Version == 0 { // older registries answer only with the ID
		err = r.call(ctx, http.MethodPost, subjectPath(v.Subject), v.request(), &out)
	}
	out.Subject, out.Type = v.Subject, v.Type
	return out, err
}

// request returns v without the fields that some registries refuse in a request.
func (v SchemaVersion) request() SchemaVersion {
	v.Subject, v.Deleted = "", false
	return v
}

// Check returns why a schema is incompatible with the version v.Version of v.Subject. If that is 0, it checks as a
// registration would.
func (r *Registry) Check(ctx context.Context, v SchemaVersion) (reasons []string, err error) {
	path := subjectPath(v.Subject) + "/versions"
	if v.Version != 0 {
		path, v.Version = versionPath(v.Subject, v.Version), 0
	}
	var out struct {
		Compatible bool `json:"is_compatible"`
		Messages   []string
	}
	if err := r.call(ctx, http.MethodPost, "/compatibility"+path+"?verbose=true", v.request(), &out); err != nil || out.Compatible {
		return nil, err
	}
	for _, m := range out.Messages {
		reasons = append(reasons, printable(m))
	}
	if reasons == nil {
		reasons = []string{"the registry gave no reason"}
	}
	return reasons, nil
}

// Delete soft-deletes a version, or all versions if version is 0, and returns their numbers. With permanent, it then
// deletes them for good.
func (r *Registry) Delete(ctx context.Context, subject string, version int, permanent bool) (numbers []int, err error) {
	path, out := subjectPath(subject), any(&numbers)
	if version != 0 {
		numbers = []int{0}
		path, out = versionPath(subject, version), &numbers[0]
	}
	err = r.call(ctx, http.MethodDelete, path, nil, out)
	if permanent && version == LatestVersion && err == nil {
		path = versionPath(subject, numbers[0])
	}
	if permanent && (err == nil || isNotFound(err) && version != LatestVersion) { // it may have been soft-deleted before
		err = r.call(ctx, http.MethodDelete, path+"?permanent=true", nil, out)
	}
	if err != nil {
		return nil, err
	}
	return numbers, nil
}

// SchemaSetting is the part of the API that holds a setting of a subject, of a context or of the registry.
type SchemaSetting string

// The settings: the configuration, which includes the compatibility level, and the mode.
const (
	SchemaConfig SchemaSetting = "/config"
	SchemaMode   SchemaSetting = "/mode"
)

func (s SchemaSetting) path(subject string) string {
	return strings.TrimSuffix(string(s)+"/"+url.PathEscape(subject), "/")
}

// Setting returns the fields of a subject's setting, or for "" the registry's, under the names that SetSetting takes.
// Unless inherited is set, it returns nil if the subject has none of its own.
func (r *Registry) Setting(ctx context.Context, s SchemaSetting, subject string, inherited bool) (fields map[string]any, err error) {
	err = r.call(ctx, http.MethodGet, fmt.Sprintf("%s?defaultToGlobal=%t", s.path(subject), inherited), nil, &fields)
	if isNotFound(err) && !inherited {
		return nil, nil
	}
	if level, ok := fields["compatibilityLevel"]; ok {
		fields["compatibility"] = level
		delete(fields, "compatibilityLevel")
	}
	return fields, err
}

// SetSetting changes the given fields of a setting, or removes the setting if there are none. force allows the mode
// IMPORT for a subject that has versions.
func (r *Registry) SetSetting(ctx context.Context, s SchemaSetting, subject string, fields map[string]any, force bool) error {
	switch {
	case len(fields) == 0:
		if err := r.call(ctx, http.MethodDelete, s.path(subject), nil, nil); !isNotFound(err) {
			return err
		}
		return nil
	case force:
		return r.call(ctx, http.MethodPut, s.path(subject)+"?force=true", fields, nil)
	}
	return r.call(ctx, http.MethodPut, s.path(subject), fields, nil)
}

// Parse fetches the references of a version and parses it.
func (r *Registry) Parse(ctx context.Context, v SchemaVersion) (*schema.Schema, error) {
	return parseVersion(v, map[versionKey]*schema.Schema{}, func(k versionKey) (SchemaVersion, error) {
		return r.Version(ctx, k.subject, k.version)
	})
}

type versionKey struct {
	subject string
	version int
}

// parseVersion keeps the references that it has parsed in seen, and nil for those that it is parsing.
func parseVersion(v SchemaVersion, seen map[versionKey]*schema.Schema,
	fetch func(versionKey) (SchemaVersion, error)) (*schema.Schema, error) {
	var references []schema.Reference
	for _, ref := range v.References {
		key := versionKey{ref.Qualified(v.Subject), ref.Version}
		parsed, visited := seen[key]
		if parsed == nil && (visited || len(seen) >= schema.MaxReferences) {
			return nil, fmt.Errorf("the schema's references form a cycle, or there are more than %d", schema.MaxReferences)
		}
		if !visited {
			seen[key] = nil
			inner, err := fetch(key)
			if inner.Subject = key.subject; err == nil {
				parsed, err = parseVersion(inner, seen, fetch)
			}
			if err != nil {
				return nil, fmt.Errorf("reference %.100q: %w", ref.Name, err)
			}
			seen[key] = parsed
		}
		references = append(references, schema.Reference{Name: ref.Name, Schema: parsed})
	}
	return schema.ParseStored(v.Type, v.Schema, references...)
}

// Decoder returns a decoder for the keys or values of a topic, whose subject under the default strategy is given.
func (r *Registry) Decoder(ctx context.Context, subject string) *schema.Decoder {
	return schema.NewDecoder(func(f schema.Frame) (*schema.Schema, error) {
		v, err := r.SchemaByID(ctx, f.String(), subject)
		if err != nil {
			return nil, err
		}
		return r.Parse(ctx, v)
	})
}

// Encoder returns an encoder for a version of a subject. message names a Protobuf message, or is empty.
func (r *Registry) Encoder(ctx context.Context, subject string, version int, message string) (schema.Encoder, error) {
	v, err := r.Version(ctx, subject, version)
	if isNotFound(err) {
		return nil, fmt.Errorf("%w; register a schema with `streambus schema register %s FILE`", err, subject)
	} else if err != nil {
		return nil, err
	}
	parsed, err := r.Parse(ctx, v)
	if err != nil {
		return nil, fmt.Errorf("version %d of %s: %w", v.Version, subject, err)
	}
	return parsed.NewEncoder(uint32(v.ID), message)
}
