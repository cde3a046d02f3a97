package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/streambus/streambus/wire/client/registryclient"
	"github.com/streambus/streambus/wire/schema"
)

// snapshot is the state of a registry, as far as its REST API shows it. A scope is a subject, a context such as
// ":.staging:", or "" for the registry.
type snapshot struct {
	all      []SchemaVersion // by subject and number
	versions map[versionKey]SchemaVersion
	scopes   map[string]scopeSettings
	highest  map[string]int // the highest ID that each context ever had, where the registry reports it
	noModes  bool           // the registry has no modes of subjects
	latest   []versionKey   // according to the listing of schemas, if the registry has one
	warnings []string       // name what the registry does not reveal

	unverified map[string]string // what checkComplete could not rule out, by the name of its waiver
}

// scopeSettings is a scope's own configuration and mode.
type scopeSettings struct {
	config map[string]any
	mode   string
}

const (
	importMode   = "IMPORT"
	writableMode = "READWRITE"
	overrideMode = "READONLY_OVERRIDE"
)

// absentScope is a context that no registry has.
const absentScope = ":.streambus-import-probe:"

func isScope(subject string) bool { return subject == registryclient.ContextOf(subject) }

func (v SchemaVersion) key() versionKey { return versionKey{v.Subject, v.Version} }

// snapshot reads a registry. It also reads the settings of further scopes, because no listing of other registries has
// those of a subject without versions.
func (r *Registry) snapshot(ctx context.Context, further []string) (*snapshot, error) {
	s := &snapshot{versions: map[versionKey]SchemaVersion{}, scopes: map[string]scopeSettings{}, highest: map[string]int{}}
	listed, err := r.Subjects(ctx, true)
	if err != nil {
		return nil, err
	}
	// Some registries list other contexts only on request, and some do not know these parameters.
	more, err := list[string](ctx, r, "/subjects?deleted=true&subjectPrefix=:*:&configured=true")
	if errors.Is(err, ErrRegistryUnavailable) {
		return nil, err
	}
	listed = slices.Compact(slices.Sorted(slices.Values(append(listed, more...))))
	latest, err := r.listSchemas(ctx, "aliases=true&latestOnly=true&deleted=true&subjectPrefix=:*:")
	if inconclusive(err) {
		return nil, err
	} else if err != nil {
		s.warnings = append(s.warnings, fmt.Sprintf("aliases cannot be listed: %v", err))
	}
	scopes := slices.Concat([]string{""}, listed, further)
	for _, v := range latest {
		scopes, s.latest = append(scopes, v.Aliases...), append(s.latest, v.key())
	}
	if _, err := r.Setting(ctx, SchemaMode, "", false); inconclusive(err) {
		return nil, err
	} else if err != nil {
		s.noModes, s.warnings = true, append(s.warnings, fmt.Sprintf("modes cannot be read: %v", err))
	}
	if err := s.readSettings(ctx, r, scopes); err != nil {
		return nil, err
	}
	if err := s.readVersions(ctx, r, slices.DeleteFunc(listed, isScope)); err != nil {
		return nil, err
	}
	return s, s.readHighest(ctx, r)
}

// concurrently calls f for each item, a few at a time.
func concurrently[T any](ctx context.Context, items []T, f func(context.Context, T) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(registryclient.Requests)
	for _, item := range items {
		g.Go(func() error { return f(ctx, item) })
	}
	return g.Wait()
}

// readSettings reads the scopes and their contexts, unless the snapshot has them.
func (s *snapshot) readSettings(ctx context.Context, r *Registry, scopes []string) error {
	missing := map[string]bool{}
	for _, scope := range scopes {
		missing[scope], missing[registryclient.ContextOf(scope)] = true, true
	}
	maps.DeleteFunc(missing, func(scope string, _ bool) bool { _, known := s.scopes[scope]; return known })
	var mu sync.Mutex
	return concurrently(ctx, slices.Collect(maps.Keys(missing)), func(ctx context.Context, scope string) error {
		config, err := r.Setting(ctx, SchemaConfig, scope, false)
		var mode map[string]any
		if err == nil && !s.noModes {
			mode, err = r.Setting(ctx, SchemaMode, scope, false)
		}
		if err != nil {
			return fmt.Errorf("read the settings of %s: %w", scopeName(scope), err)
		}
		maps.DeleteFunc(config, func(_ string, v any) bool { return v == nil || v == false || v == "" })
		name, _ := mode["mode"].(string)
		mu.Lock()
		defer mu.Unlock()
		s.scopes[scope] = scopeSettings{config, name}
		return nil
	})
}

func scopeName(scope string) string { return cmp.Or(printable(scope), "the registry") }

// dropEchoedModes removes the modes of a registry that answers with its global mode for a subject that has none.
// Karapace does that for the subjects that exist, and old releases of Confluent's registry for all.
func (s *snapshot) dropEchoedModes(ctx context.Context, r *Registry) error {
	global := s.scopes[""].mode
	absent, err := r.Setting(ctx, SchemaMode, "streambus-import-probe", false)
	if inconclusive(err) {
		return err
	}
	echoes := absent != nil || global == writableMode && len(s.all) > 0 &&
		!slices.ContainsFunc(s.all, func(v SchemaVersion) bool { return s.scopes[v.Subject].mode != global })
	for scope, own := range s.scopes {
		if echoes && scope != "" && own.mode == global {
			s.scopes[scope] = scopeSettings{config: own.config}
		}
	}
	return nil
}

func (s *snapshot) readVersions(ctx context.Context, r *Registry, subjects []string) error {
	var mu sync.Mutex
	err := concurrently(ctx, subjects, func(ctx context.Context, subject string) (err error) {
		var found []SchemaVersion
		if s.scopes[subject].config["alias"] != nil {
			found, err = r.hiddenVersions(ctx, subject)
		} else {
			found, err = r.Versions(ctx, []string{subject}, true, false)
		}
		if hasCode(err, subjectNotFound) { // it has only settings
			return nil
		} else if err != nil {
			return fmt.Errorf("read the versions of %s: %w", scopeName(subject), err)
		}
		mu.Lock()
		defer mu.Unlock()
		for _, v := range found {
			s.versions[v.key()] = v
		}
		return nil
	})
	s.all = slices.SortedFunc(maps.Values(s.versions), func(a, b SchemaVersion) int {
		return cmp.Or(cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Version, b.Version))
	})
	return err
}

// These are error codes of the REST API.
const subjectNotFound, schemaNotFound = 40401, 40403

// hiddenVersions returns the versions that a subject had before it became an alias. Records still name their IDs.
func (r *Registry) hiddenVersions(ctx context.Context, subject string) ([]SchemaVersion, error) {
	query := "subjectPrefix=" + url.QueryEscape(subject)
	live, err := r.listSchemas(ctx, query)
	if err != nil {
		return nil, err
	}
	listed, err := r.listSchemas(ctx, query+"&deleted=true")
	var own []SchemaVersion
	for _, v := range listed {
		if v.Subject == subject {
			v.Type = cmp.Or(v.Type, schema.Avro)
			v.Deleted = !slices.ContainsFunc(live, func(l listedSchema) bool { return l.key() == v.key() })
			own = append(own, v.SchemaVersion)
		}
	}
	return own, err
}

type listedSchema struct {
	SchemaVersion
	Aliases []string `json:"aliases"`
}

func (r *Registry) listSchemas(ctx context.Context, query string) ([]listedSchema, error) {
	all, err := registryclient.ListFunc(ctx, r.http, "/schemas?"+query, listedSchema.key)
	return all, r.explain(err)
}

// readHighest asks for the highest ID of each context, which a registry reveals only together with one of its schemas.
func (s *snapshot) readHighest(ctx context.Context, r *Registry) error {
	known := map[string]SchemaVersion{"": {ID: 1}} // Karapace serves an ID even after its permanent deletion
	for _, v := range s.all {
		known[registryclient.ContextOf(v.Subject)] = v
	}
	for context, v := range known {
		var out struct{ MaxID int }
		err := r.call(ctx, http.MethodGet, fmt.Sprintf("/schemas/ids/%d?fetchMaxId=true&subject=%s", v.ID,
			url.QueryEscape(cmp.Or(v.Subject, ":.:absent"))), nil, &out)
		if inconclusive(err) || (err != nil && v.Subject != "" && !isNotFound(err)) {
			return fmt.Errorf("read the highest ID: %w", err)
		}
		if out.MaxID > 0 {
			s.highest[context] = out.MaxID
		}
	}
	return nil
}

// lastID returns the highest ID of each context that the snapshot knows of.
func (s *snapshot) lastID() map[string]int {
	last := maps.Clone(s.highest)
	for _, v := range s.all {
		last[registryclient.ContextOf(v.Subject)] = max(last[registryclient.ContextOf(v.Subject)], v.ID)
	}
	return last
}

// ordered returns the versions, each after those that it references.
func (s *snapshot) ordered() (out []SchemaVersion) {
	seen := map[versionKey]bool{}
	var visit func(versionKey)
	visit = func(k versionKey) {
		if v, ok := s.versions[k]; ok && !seen[k] {
			seen[k] = true
			visit(versionKey{k.subject, k.version - 1})
			for _, ref := range v.References {
				visit(versionKey{ref.Qualified(v.Subject), ref.Version})
			}
			out = append(out, v)
		}
	}
	for _, v := range s.all {
		visit(v.key())
	}
	return out
}

// parse parses a version with the snapshot's references.
func (s *snapshot) parse(v SchemaVersion) (*schema.Schema, error) {
	return parseVersion(v, func(k versionKey) (SchemaVersion, error) {
		if inner, ok := s.versions[k]; ok {
			return inner, nil
		}
		return SchemaVersion{}, fmt.Errorf("version %d of %s does not exist", k.version, k.subject)
	})
}
