package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/streambus/streambus/wire/client/registryclient"
)

// ImportOptions configure [Registry.Import] and [Client.AdoptSchemasFrom].
type ImportOptions struct {
	DryRun   bool         // only report what would change, and fail if the import would
	Progress func(string) // optional; receives one line per step, and warnings

	// The target may have versions or settings that the source lacks, and only the operator knows whether they are its own
	// or the source has deleted them. At most one of these may be set. Without any, an import keeps and reports them, and
	// an adoption fails on a version that the source may have deleted.
	Prune bool // delete them permanently
	Merge bool // keep them
	Exact bool // fail, and change nothing

	// Waive accepts a verification that cannot finish: "id:denied" if the source forbids lookups by ID, "id:unchecked" if no
	// route covers some IDs, or "id" for both. A schema that is known to be missing always fails.
	Waive []string

	adopting bool // the target holds a copy of the source's topic
}

// Imported summarizes an import.
type Imported struct {
	Subjects int `json:"subjects"`
	Versions int `json:"versions"`
	Deleted  int `json:"soft_deleted"` // how many of the versions are soft-deleted
	Copied   int `json:"copied"`       // how many of them the target lacked, or had in another state
}

// Import copies another registry: its versions with their IDs, numbers and soft deletions, its configurations, aliases and
// modes except the global mode and IMPORT, and its highest IDs. With Prune or Exact, the two registries end equal. It
// writes nothing if the target uses an ID or version differently. It succeeds only after it has compared the result with
// the source, and it can be repeated.
func (r *Registry) Import(ctx context.Context, from *Registry, o ImportOptions) (Imported, error) {
	return r.importAfter(ctx, from, o, nil)
}

// importAfter is Import. It calls prepare, unless that is nil, before the first write.
func (r *Registry) importAfter(ctx context.Context, from *Registry, o ImportOptions, prepare func() error) (Imported, error) {
	if r.String() == from.String() { // it would succeed without copying anything
		return Imported{}, fmt.Errorf("%w: %s is both the source and the target; select the target with --schema-registry", ErrOptions, r)
	}
	if o.Prune && o.Merge || o.Exact && (o.Prune || o.Merge) {
		return Imported{}, fmt.Errorf("%w: --prune, --merge and --exact exclude each other", ErrOptions)
	}
	for _, name := range o.Waive {
		if name != waiveIDs && name != waiveDenied && name != waiveUnchecked {
			return Imported{}, fmt.Errorf("%w: cannot waive %q: give %s, %s or %s", ErrOptions, name, waiveIDs, waiveDenied, waiveUnchecked)
		}
	}
	if o.Progress == nil {
		o.Progress = func(string) {}
	}
	m := &importer{from: from, to: r, opened: map[string]bool{}}
	err := m.compare(ctx, o)
	// A dry run has no verification, and for a deletion or an adoption it would come too late.
	if err == nil && (o.DryRun || o.Prune || o.adopting) {
		err = m.checkSource(ctx)
	}
	if err == nil && !o.adopting && len(m.steps()) > 0 {
		err = m.checkWritable(ctx)
	}
	if err != nil {
		return Imported{}, fmt.Errorf("nothing was copied: %w", err)
	}
	result := m.announce()
	if o.DryRun {
		return result, nil
	}
	if prepare != nil {
		if err := prepare(); err != nil {
			return Imported{}, err
		}
		if err := m.compare(ctx, o); err != nil { // the global mode reads differently now
			return Imported{}, err
		}
	}
	if err := errors.Join(m.apply(ctx), m.setModes(context.WithoutCancel(ctx))); err != nil {
		return Imported{}, fmt.Errorf("%w; the command can be repeated", err)
	}
	o.Progress("verifying")
	if err := m.verify(ctx); err != nil {
		return Imported{}, fmt.Errorf("verification failed: %w; if the source has changed, stop its writes and repeat the command", err)
	}
	verified := "verified: the target has the source's versions, deletions, settings and IDs"
	if n := len(m.kept); n > 0 {
		verified = fmt.Sprintf("verified: the target has the source's versions, soft deletions, settings and IDs, "+
			"and %s that the source lacks", countExtras(n))
	}
	if len(m.source.warnings) > 0 {
		verified += ", except for the settings that the source does not reveal (see the warnings)"
	}
	if reasons := slices.Sorted(maps.Values(m.source.unverified)); len(reasons) > 0 {
		verified = "waived: the target has what the source lists, but " + strings.Join(reasons, ", and ")
	}
	o.Progress(verified)
	return result, nil
}

// importer carries out an importPlan.
type importer struct {
	*importPlan
	from, to *Registry
	opened   map[string]bool // the scopes whose mode setModes must set; true if they are in IMPORT mode
}

// compare reads both registries and makes the plan.
func (m *importer) compare(ctx context.Context, o ImportOptions) error {
	o.Progress("reading " + m.from.String())
	target, err := m.to.snapshot(ctx, nil)
	if err != nil {
		return fmt.Errorf("target: %w", err)
	}
	source, err := m.from.snapshot(ctx, slices.Collect(maps.Keys(target.scopes)))
	if err != nil {
		return fmt.Errorf("source: %w", err)
	}
	if err := source.dropEchoedModes(ctx, m.from); err != nil {
		return fmt.Errorf("source: %w", err)
	}
	if err := target.readSettings(ctx, m.to, slices.Collect(maps.Keys(source.scopes))); err != nil {
		return fmt.Errorf("target: %w", err)
	}
	m.importPlan, err = planImport(source, target, o)
	return err
}

// checkWritable finds out whether the target would refuse the import, by deleting a mode that does not exist.
func (m *importer) checkWritable(ctx context.Context) error {
	const notPermitted = 42205
	if m.target.scopes[""].mode == overrideMode {
		return errors.New("the target's mode is " + overrideMode + "; change it with `streambus schema mode --set READWRITE`")
	}
	err := m.to.SetSetting(ctx, SchemaMode, absentScope, nil, false)
	if e, ok := errors.AsType[*RegistryError](err); ok && (e.Status == http.StatusForbidden || e.Code == notPermitted) {
		return fmt.Errorf("target: %w", err)
	}
	return nil
}

// announce reports the plan.
func (m *importer) announce() Imported {
	for _, line := range slices.Concat(m.warnings, m.unparsable(), m.keptWarnings()) {
		m.o.Progress("warning: " + line)
	}
	for _, line := range m.steps() {
		m.o.Progress("plan: " + line)
	}
	result := Imported{Versions: len(m.source.all), Copied: len(m.pending)}
	for i, v := range m.source.all {
		if i == 0 || v.Subject != m.source.all[i-1].Subject {
			result.Subjects++
		}
		if v.Deleted {
			result.Deleted++
		}
	}
	return result
}

func (m *importer) verify(ctx context.Context) error {
	reserved := m.reserve
	if err := m.compare(ctx, m.o); err != nil {
		return err
	}
	maps.DeleteFunc(m.reserve, func(context string, id int) bool { // a context without versions cannot report its highest ID
		return m.target.highest[context] == 0 && reserved[context] == id
	})
	if len(m.pending) > 0 {
		return fmt.Errorf("%d versions differ, such as %s", len(m.pending), m.pending[0].name())
	}
	if steps := m.steps(); len(steps) > 0 {
		return fmt.Errorf("%d steps remain, such as: %s", len(steps), steps[0])
	}
	return m.checkSource(ctx)
}

// apply makes all changes but those of modes.
func (m *importer) apply(ctx context.Context) error {
	for _, v := range m.prune {
		err := m.open(ctx, v.Subject)
		if err == nil {
			_, err = m.to.Delete(ctx, v.Subject, v.Version, true)
		}
		delete(m.target.versions, v.key())
		if err != nil {
			return fmt.Errorf("delete %s: %w", v.name(), err)
		}
	}
	if err := m.copyVersions(ctx); err != nil {
		return err
	}
	for context, id := range m.reserve {
		if err := m.reserveID(ctx, context, id); err != nil {
			return fmt.Errorf("reserve the ID %d: %w", id, err)
		}
	}
	for _, scope := range m.changed {
		if err := m.copyConfig(ctx, scope); err != nil {
			return fmt.Errorf("copy the configuration of %s: %w", scopeName(scope), err)
		}
		if m.wanted[scope].mode != m.target.scopes[scope].mode && !m.opened[scope] {
			m.opened[scope] = false
		}
	}
	return nil
}

func (m *importer) copyVersions(ctx context.Context) error {
	referenced := map[versionKey]bool{}
	for _, v := range m.source.all {
		for _, ref := range v.References {
			referenced[versionKey{ref.Qualified(v.Subject), ref.Version}] = true
		}
	}
	var deleteLast []SchemaVersion
	for i, v := range m.pending {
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
			return fmt.Errorf("copy %s: %w", v.name(), err)
		}
		if (i+1)%500 == 0 {
			m.o.Progress(fmt.Sprintf("copied %d of %d", i+1, len(m.pending)))
		}
	}
	for _, v := range slices.Backward(deleteLast) {
		if _, err := m.to.Delete(ctx, v.Subject, v.Version, false); err != nil {
			return fmt.Errorf("soft-delete %s: %w", v.name(), err)
		}
	}
	return nil
}

// reserveID repeats what the source did: it registers a schema with the ID, and deletes it permanently.
func (m *importer) reserveID(ctx context.Context, context string, id int) error {
	v := SchemaVersion{Subject: context + placeholder, Version: 1, ID: id,
		Schema: fmt.Sprintf(`{"type":"fixed","name":"Id%d","size":0}`, id)}
	err := m.open(ctx, v.Subject)
	if err == nil {
		_, err = m.to.Register(ctx, v)
	}
	if err == nil {
		_, err = m.to.Delete(ctx, v.Subject, v.Version, true)
	}
	return err
}

// open sets a scope of the target to IMPORT mode, and with it any wider one that would override that.
func (m *importer) open(ctx context.Context, scope string) error {
	for _, s := range []string{"", registryclient.ContextOf(scope), scope} {
		if m.opened[s] || s != scope && m.target.scopes[s].mode != overrideMode {
			continue
		}
		m.opened[s] = true
		if err := m.to.SetSetting(ctx, SchemaMode, s, map[string]any{"mode": importMode}, true); err != nil {
			return err
		}
	}
	if own := m.target.scopes[scope]; own.config["alias"] != nil { // it would redirect the writes; copyConfig restores it
		m.target.scopes[scope], m.changed = scopeSettings{mode: own.mode}, append(m.changed, scope)
		return m.to.SetSetting(ctx, SchemaConfig, scope, nil, false)
	}
	return nil
}

func (m *importer) copyConfig(ctx context.Context, scope string) error {
	want := m.wanted[scope].config
	if sameFields(want, m.target.scopes[scope].config) {
		return nil
	}
	modes := []string{m.target.scopes[scope].mode, m.target.scopes[registryclient.ContextOf(scope)].mode, m.target.scopes[""].mode}
	if cmp.Or(cmp.Or(modes...), writableMode) != writableMode || slices.Contains(modes, overrideMode) {
		if err := m.open(ctx, scope); err != nil {
			return err
		}
	}
	var err error
	have := m.target.scopes[scope]
	if slices.ContainsFunc(slices.Collect(maps.Keys(have.config)), func(field string) bool { return want[field] == nil }) {
		err = m.to.SetSetting(ctx, SchemaConfig, scope, nil, false)
	}
	if err == nil && len(want) > 0 {
		err = m.to.SetSetting(ctx, SchemaConfig, scope, want, false)
	}
	m.target.scopes[scope] = scopeSettings{want, have.mode}
	return err
}

// setModes ends the IMPORT mode, and copies the modes. It also runs after a failure.
func (m *importer) setModes(ctx context.Context) error {
	for scope := range m.opened {
		var fields map[string]any
		if mode := m.wanted[scope].mode; mode != "" {
			fields = map[string]any{"mode": mode}
		}
		if err := m.to.SetSetting(ctx, SchemaMode, scope, fields, true); err != nil {
			return fmt.Errorf("set the mode of %s: %w", scopeName(scope), err)
		}
	}
	return nil
}
