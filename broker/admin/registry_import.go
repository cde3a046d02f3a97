package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
)

// ImportOptions configure [Registry.Import].
type ImportOptions struct {
	DryRun   bool         // only check for conflicts
	Progress func(string) // optional; receives one line per step, and warnings
}

// Imported summarizes an import.
type Imported struct {
	Subjects int `json:"subjects"`
	Versions int `json:"versions"`
	Deleted  int `json:"soft_deleted"` // how many of the versions are soft-deleted
	Copied   int `json:"copied"`       // how many of them the target lacked, or had in another state
}

// Import copies all versions of another registry with their IDs and numbers, including soft-deleted ones, and then the
// configurations and the modes of subjects. It writes nothing if the target uses an ID or version differently. It
// succeeds only after it has compared the result with the source, and it can be repeated.
func (r *Registry) Import(ctx context.Context, from *Registry, o ImportOptions) (Imported, error) {
	if r.base == from.base { // it would succeed without copying anything
		return Imported{}, fmt.Errorf("%w: %s is both the source and the target; select the target with --schema-registry", ErrOptions, r)
	}
	m := &importer{from: from, to: r, progress: o.Progress}
	if m.progress == nil {
		m.progress = func(string) {}
	}
	if err := m.read(ctx); err != nil {
		return Imported{}, err
	}
	pending, err := m.differences(ctx)
	if err != nil {
		return Imported{}, fmt.Errorf("nothing was copied: %w", err)
	}
	result := Imported{Subjects: len(m.source.subjects), Versions: len(m.source.all), Copied: len(pending)}
	for _, v := range m.source.all {
		if v.Deleted {
			result.Deleted++
		}
	}
	if o.DryRun {
		return result, nil
	}
	m.progress(fmt.Sprintf("copying %d of %d versions", len(pending), len(m.source.all)))
	if err := errors.Join(m.copyVersions(ctx, pending), m.restoreModes(context.WithoutCancel(ctx))); err != nil {
		return Imported{}, fmt.Errorf("%w; the import can be repeated", err)
	}
	if err := m.copySettings(ctx); err != nil {
		return Imported{}, err
	}
	m.progress("verifying")
	if err := m.read(ctx); err != nil {
		return Imported{}, err
	}
	if pending, err = m.differences(ctx); err == nil && len(pending) > 0 {
		err = fmt.Errorf("%d versions differ, such as version %d of %s; "+
			"if the source has changed, set its mode to READONLY and import again",
			len(pending), pending[0].Version, pending[0].Subject)
	}
	if err != nil {
		return Imported{}, fmt.Errorf("verification failed: %w", err)
	}
	return result, nil
}

type importer struct {
	from, to       *Registry
	source, target snapshot
	modes          map[string]map[string]any // the earlier mode of each subject that was set to IMPORT
	progress       func(string)
}

// snapshot is the content of a registry.
type snapshot struct {
	subjects []string
	all      []SchemaVersion
	versions map[versionKey]SchemaVersion
}

func (r *Registry) snapshot(ctx context.Context) (s snapshot, err error) {
	if s.subjects, err = r.Subjects(ctx, true); err != nil {
		return s, err
	}
	// Some registries list other contexts only on request, and some do not know this parameter.
	var qualified []string
	err = r.call(ctx, http.MethodGet, "/subjects?deleted=true&subjectPrefix=:*:", nil, &qualified)
	if errors.Is(err, ErrRegistryUnavailable) {
		return s, err
	}
	s.subjects = slices.Compact(slices.Sorted(slices.Values(append(s.subjects, qualified...))))
	s.all, err = r.Versions(ctx, s.subjects, true, false)
	s.versions = make(map[versionKey]SchemaVersion, len(s.all))
	for _, v := range s.all {
		s.versions[v.key()] = v
	}
	return s, err
}

func (v SchemaVersion) key() versionKey { return versionKey{v.Subject, v.Version} }

func (m *importer) read(ctx context.Context) (err error) {
	m.progress("reading " + m.from.String())
	if m.source, err = m.from.snapshot(ctx); err != nil {
		return fmt.Errorf("source: %w", err)
	}
	if m.target, err = m.to.snapshot(ctx); err != nil {
		return fmt.Errorf("target: %w", err)
	}
	return nil
}

// differences returns the versions to copy or delete, each after those that it references. It fails on a conflict.
func (m *importer) differences(ctx context.Context) (pending []SchemaVersion, err error) {
	type idKey struct {
		context string
		id      int
	}
	owners := map[idKey]SchemaVersion{}
	for _, v := range m.target.all {
		owners[idKey{contextOf(v.Subject), v.ID}] = v
	}
	for _, v := range m.source.ordered() {
		existing, exists := m.target.versions[v.key()]
		if exists && existing.ID != v.ID {
			return nil, fmt.Errorf("version %d of %s has the ID %d in the source and %d in the target",
				v.Version, v.Subject, v.ID, existing.ID)
		}
		if exists && existing.Deleted && !v.Deleted {
			return nil, fmt.Errorf("version %d of %s is soft-deleted in the target only; delete it permanently there",
				v.Version, v.Subject)
		}
		if owner, taken := owners[idKey{contextOf(v.Subject), v.ID}]; taken {
			if same, err := m.equal(ctx, v, owner); err != nil {
				return nil, fmt.Errorf("compare the schemas with the ID %d: %w", v.ID, err)
			} else if !same {
				return nil, fmt.Errorf("the ID %d is a schema of %s in the source and a different one of %s in the target; "+
					"records name schemas by ID, so import into an empty registry", v.ID, v.Subject, owner.Subject)
			}
		}
		if !exists || existing.Deleted != v.Deleted {
			pending = append(pending, v)
		}
	}
	return pending, nil
}

// ordered returns the versions, each after those that it references.
func (s snapshot) ordered() (out []SchemaVersion) {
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

// equal reports whether a schema of the source and one of the target differ at most in spelling.
func (m *importer) equal(ctx context.Context, a, b SchemaVersion) (bool, error) {
	sameReference := func(x, y SchemaReference) bool {
		return x.Name == y.Name && x.Version == y.Version && x.Qualified(a.Subject) == y.Qualified(b.Subject)
	}
	if a.Type != b.Type || !slices.EqualFunc(a.References, b.References, sameReference) ||
		!sameJSON(a.Metadata, b.Metadata) || !sameJSON(a.RuleSet, b.RuleSet) {
		return false, nil
	}
	if a.Schema == b.Schema {
		return true, nil
	}
	x, errA := m.from.Parse(ctx, a)
	y, errB := m.to.Parse(ctx, b)
	if err := cmp.Or(errA, errB); err != nil {
		return false, err
	}
	return x.Fingerprint() == y.Fingerprint(), nil
}

// sameJSON compares two JSON objects, and takes an empty member to be an absent one.
func sameJSON(a, b json.RawMessage) bool {
	members := func(text json.RawMessage) (o map[string]any) {
		_ = json.Unmarshal(text, &o) // absent
		maps.DeleteFunc(o, func(_ string, v any) bool { return slices.Contains([]string{"<nil>", "[]", "map[]"}, fmt.Sprint(v)) })
		return o
	}
	return maps.EqualFunc(members(a), members(b), reflect.DeepEqual)
}

func (m *importer) copyVersions(ctx context.Context, pending []SchemaVersion) error {
	referenced := map[versionKey]bool{}
	for _, v := range m.source.all {
		for _, ref := range v.References {
			referenced[versionKey{ref.Qualified(v.Subject), ref.Version}] = true
		}
	}
	m.modes = map[string]map[string]any{}
	var deleteLast []SchemaVersion
	for i, v := range pending {
		err := m.open(ctx, v.Subject)
		if _, exists := m.target.versions[v.key()]; err == nil && !exists {
			_, err = m.to.Register(ctx, v)
		}
		if v.Deleted && referenced[v.key()] {
			deleteLast = append(deleteLast, v)
		} else if v.Deleted && err == nil { // at once, because a later version can have the same schema
			_, err = m.to.Delete(ctx, v.Subject, v.Version, false)
		}
		if err != nil {
			return fmt.Errorf("copy version %d of %s: %w", v.Version, v.Subject, err)
		}
		if (i+1)%500 == 0 {
			m.progress(fmt.Sprintf("copied %d of %d", i+1, len(pending)))
		}
	}
	for _, v := range slices.Backward(deleteLast) {
		if _, err := m.to.Delete(ctx, v.Subject, v.Version, false); err != nil {
			return fmt.Errorf("soft-delete version %d of %s: %w", v.Version, v.Subject, err)
		}
	}
	return nil
}

const importMode = "IMPORT"

// open sets a subject of the target to IMPORT mode.
func (m *importer) open(ctx context.Context, subject string) error {
	if _, done := m.modes[subject]; done {
		return nil
	}
	earlier, err := m.to.Setting(ctx, SchemaMode, subject, false)
	if err != nil {
		return err
	}
	if earlier["mode"] == importMode { // left by an import that was killed
		earlier = nil
	}
	m.modes[subject] = earlier
	return m.to.SetSetting(ctx, SchemaMode, subject, map[string]any{"mode": importMode}, true)
}

func (m *importer) restoreModes(ctx context.Context) error {
	for subject, earlier := range m.modes {
		if err := m.to.SetSetting(ctx, SchemaMode, subject, earlier, false); err != nil {
			return fmt.Errorf("end the IMPORT mode of %s: %w", subject, err)
		}
	}
	return nil
}

// copySettings copies the configurations of the registry, its contexts and its subjects, and the modes of subjects.
func (m *importer) copySettings(ctx context.Context) error {
	scopes := map[string]bool{"": true}
	for _, subject := range m.source.subjects {
		scopes[subject], scopes[contextOf(subject)] = true, true
	}
	for _, scope := range slices.Sorted(maps.Keys(scopes)) {
		err := m.copyConfig(ctx, scope)
		if err == nil && scope != contextOf(scope) {
			err = m.copyMode(ctx, scope)
		}
		if err != nil {
			return fmt.Errorf("copy the settings of %s: %w", cmp.Or(scope, "the registry"), err)
		}
	}
	return nil
}

// copyConfig sets one field at a time, so that one which the target does not support costs only a warning.
func (m *importer) copyConfig(ctx context.Context, scope string) error {
	want, err := m.from.Setting(ctx, SchemaConfig, scope, false)
	if err != nil || want == nil {
		return err
	}
	have, err := m.to.Setting(ctx, SchemaConfig, scope, false)
	for _, field := range slices.Sorted(maps.Keys(want)) {
		if err != nil || want[field] == nil || reflect.DeepEqual(want[field], have[field]) {
			continue
		}
		err = m.to.SetSetting(ctx, SchemaConfig, scope, map[string]any{field: want[field]}, false)
		if hasStatus(err, http.StatusUnprocessableEntity) && !strings.HasPrefix(field, "compatibility") {
			m.progress(fmt.Sprintf("warning: %s of %s was not copied: %v", printable(field), cmp.Or(scope, "the registry"), err))
			err = nil
		}
	}
	return err
}

func (m *importer) copyMode(ctx context.Context, subject string) error {
	want, err := m.from.Setting(ctx, SchemaMode, subject, false)
	if errors.Is(err, ErrRegistryUnavailable) && ctx.Err() == nil { // not every registry has modes
		m.progress(fmt.Sprintf("warning: the mode of %s was not copied: %v", subject, err))
		return nil
	}
	global, globalErr := m.from.Setting(ctx, SchemaMode, "", false)
	// Some registries answer with the global mode, which is READONLY during a migration.
	if err != nil || want == nil || want["mode"] == importMode || globalErr == nil && want["mode"] == global["mode"] {
		return err
	}
	return m.to.SetSetting(ctx, SchemaMode, subject, want, false)
}
