package admin

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/streambus/streambus/wire/client/registryclient"
	"github.com/streambus/streambus/wire/schema"
)

// LatestVersion is the number of a subject's newest version.
const LatestVersion = registryclient.Latest

// Subjects returns the subjects of all contexts, sorted.
func (r *Registry) Subjects(ctx context.Context, deleted bool) (subjects []string, err error) {
	subjects, err = list[string](ctx, r, fmt.Sprintf("/subjects?deleted=%t", deleted))
	slices.Sort(subjects)
	return subjects, err
}

// versionNumbers returns the numbers of a subject's versions in order, and which of them are soft-deleted.
func (r *Registry) versionNumbers(ctx context.Context, subject string, deleted bool) (all []int, isDeleted func(int) bool, err error) {
	path := registryclient.SubjectPath(subject) + "/versions"
	live, err := list[int](ctx, r, path)
	if deleted && (err == nil || isNotFound(err)) {
		all, err = list[int](ctx, r, path+"?deleted=true")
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
	g.SetLimit(registryclient.Requests)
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

// versionResult converts the result of a request for a version.
func (r *Registry) versionResult(v registryclient.Version, err error) (SchemaVersion, error) {
	return versionFromClient(v), r.explain(err)
}

// Version returns the latest live version of a subject, or a numbered one even if it is soft-deleted.
func (r *Registry) Version(ctx context.Context, subject string, version int) (SchemaVersion, error) {
	return r.versionResult(r.http.Version(ctx, subject, version))
}

// Lacks reports whether the registry says that a subject has no live version.
func (r *Registry) Lacks(ctx context.Context, subject string) bool {
	_, err := r.Version(ctx, subject, LatestVersion)
	return isNotFound(err)
}

// SchemaByID returns the schema with an ID or a GUID. subject, which may be empty, selects the context of an ID.
func (r *Registry) SchemaByID(ctx context.Context, id, subject string) (SchemaVersion, error) {
	return r.versionResult(r.http.SchemaByID(ctx, id, subject))
}

// Register registers a schema under v.Subject, unless that has an equal one, and returns the registered version.
func (r *Registry) Register(ctx context.Context, v SchemaVersion) (SchemaVersion, error) {
	return r.versionResult(r.http.Register(ctx, v.toClient()))
}

// Check returns why a schema is incompatible with the version v.Version of v.Subject. If that is 0, it checks as a
// registration would.
func (r *Registry) Check(ctx context.Context, v SchemaVersion) (reasons []string, err error) {
	path := registryclient.SubjectPath(v.Subject) + "/versions"
	if v.Version != 0 {
		path, v.Version = registryclient.VersionPath(v.Subject, v.Version), 0
	}
	var out struct {
		Compatible bool `json:"is_compatible"`
		Messages   []string
	}
	request := v.toClient().Request()
	if err := r.call(ctx, http.MethodPost, "/compatibility"+path+"?verbose=true", request, &out); err != nil || out.Compatible {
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
	path, out := registryclient.SubjectPath(subject), any(&numbers)
	if version != 0 {
		numbers = []int{0}
		path, out = registryclient.VersionPath(subject, version), &numbers[0]
	}
	err = r.call(ctx, http.MethodDelete, path, nil, out)
	if permanent && version == LatestVersion && err == nil {
		path = registryclient.VersionPath(subject, numbers[0])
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
	return parseVersion(v, func(k versionKey) (SchemaVersion, error) {
		return r.Version(ctx, k.subject, k.version)
	})
}

type versionKey struct {
	subject string
	version int
}

// parseVersion parses v, whose references fetch returns.
func parseVersion(v SchemaVersion, fetch func(versionKey) (SchemaVersion, error)) (*schema.Schema, error) {
	imports, err := registryclient.Imports(v.toClient(), func(subject string, version int) (registryclient.Version, error) {
		found, err := fetch(versionKey{subject, version})
		return found.toClient(), err
	})
	if err != nil {
		return nil, err
	}
	return registryclient.Parse(v.toClient(), imports)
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
