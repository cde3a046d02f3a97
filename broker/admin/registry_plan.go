package admin

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"unicode"

	"github.com/streambus/streambus/wire/client/registryclient"
	"github.com/streambus/streambus/wire/schema"
)

// importPlan is what gives a target the state of its source. It has no steps if the target has that.
type importPlan struct {
	source, target *snapshot
	o              ImportOptions

	prune    []SchemaVersion          // to delete permanently, each before those that it references
	pending  []SchemaVersion          // to copy or soft-delete, each after those that it references
	reserve  map[string]int           // by context: a deleted ID that the target must not assign
	wanted   map[string]scopeSettings // of every scope
	changed  []string                 // the scopes whose settings differ
	own      []SchemaVersion          // that only the target has, and keeps
	kept     []string                 // describes own, and the settings that only the target has, and keeps
	warnings []string
}

// placeholder is the subject under which an import reserves an ID. It exists only for a moment.
const placeholder = "streambus-import-highest-id"

// planImport compares two registries. It fails if the import would.
func planImport(source, target *snapshot, o ImportOptions) (*importPlan, error) {
	if o.Prune && len(source.all) == 0 && len(target.all) > 0 {
		return nil, errors.New("the source lists no schemas, so --prune would delete all of the target's; " +
			"check --from, and that its user may read the subjects")
	}
	p := &importPlan{source: source, target: target, o: o, reserve: map[string]int{}, wanted: map[string]scopeSettings{},
		warnings: slices.Clone(source.warnings)}
	refused := p.planExtras()
	if err := p.planVersions(); err != nil {
		return nil, err
	}
	if refused = append(refused, p.planSettings()...); len(refused) > 0 {
		return nil, fmt.Errorf("the target has %s that the source lacks, such as %s. If the source has "+
			"deleted them, use --prune; if they are the target's own, use --merge", countExtras(len(refused)), refused[0])
	}
	p.planIDs()
	return p, nil
}

func countExtras(n int) string {
	if n == 1 {
		return "1 version or setting"
	}
	return fmt.Sprintf("%d versions or settings", n)
}

func (v SchemaVersion) name() string {
	return fmt.Sprintf("version %d of %s", v.Version, printable(v.Subject))
}

// planExtras sorts the versions that the source lacks. One with a subject or an ID that the source has used may be a copy
// of a version that it has since deleted permanently, which an adoption must not bring back unasked.
func (p *importPlan) planExtras() (refused []string) {
	subjects, last := map[string]bool{}, p.source.lastID()
	for _, v := range p.source.all {
		subjects[v.Subject] = true
	}
	for _, v := range slices.Backward(p.target.ordered()) {
		original, exists := p.source.versions[v.key()]
		replaced := exists && (original.ID != v.ID || v.Deleted && !original.Deleted)
		switch context := registryclient.ContextOf(v.Subject); {
		case v.Subject == context+placeholder, p.o.Prune && (!exists || replaced):
			p.prune = append(p.prune, v)
		case exists:
		case p.o.Exact, p.o.adopting && !p.o.Merge && (subjects[v.Subject] || v.ID <= last[context]):
			refused = append(refused, v.name())
		default:
			p.own, p.kept = append(p.own, v), append(p.kept, v.name())
		}
	}
	slices.Reverse(p.kept)
	return refused
}

func (p *importPlan) planVersions() error {
	type idKey struct {
		context string
		id      int
	}
	type owner struct {
		SchemaVersion
		in *snapshot
	}
	kept, owners := maps.Clone(p.target.versions), map[idKey]owner{}
	for _, v := range p.prune {
		delete(kept, v.key())
	}
	for _, v := range p.target.all {
		if _, ok := kept[v.key()]; !ok {
			continue
		}
		owners[idKey{registryclient.ContextOf(v.Subject), v.ID}] = owner{v, p.target}
		for _, ref := range v.References {
			to, exists := p.target.versions[versionKey{ref.Qualified(v.Subject), ref.Version}]
			if _, stays := kept[to.key()]; exists && !stays {
				return fmt.Errorf("%s cannot be pruned, because %s references it", to.name(), v.name())
			}
		}
	}
	for _, v := range p.source.ordered() {
		existing, exists := kept[v.key()]
		id := idKey{registryclient.ContextOf(v.Subject), v.ID}
		switch o, taken := owners[id]; {
		case exists && existing.ID != v.ID:
			return fmt.Errorf("%s has the ID %d in the source and %d in the target; --prune replaces it", v.name(), v.ID, existing.ID)
		case exists && existing.Deleted && !v.Deleted:
			return fmt.Errorf("%s is soft-deleted in the target only; --prune replaces it", v.name())
		case !taken:
			owners[id] = owner{v, p.source}
		case exists && equalSchemas(p.source, v, p.target, existing), !exists && equalSchemas(p.source, v, o.in, o.SchemaVersion):
		case o.in == p.source:
			return fmt.Errorf("the source gives the ID %d to different schemas, %s and %s; delete one permanently there",
				v.ID, o.name(), v.name())
		default:
			return fmt.Errorf("the ID %d is a schema of %s in the source and a different one of %s in the target; "+
				"records name schemas by ID, so import into an empty registry", v.ID, v.Subject, o.Subject)
		}
		if !exists {
			if err := checkImportable(v); err != nil {
				return err
			}
		}
		if !exists || existing.Deleted != v.Deleted {
			p.pending = append(p.pending, v)
		}
	}
	return nil
}

// checkImportable applies the limits that the built-in registry has even in IMPORT mode.
func checkImportable(v SchemaVersion) error {
	const maxSubject, maxContract, maxRequest = 1024, 255 << 10, 4 * schema.MaxText
	request, _ := json.Marshal(v) // it was decoded from JSON
	_, unknownType := schema.ParseType(string(v.Type))
	switch {
	case unknownType != nil:
		return fmt.Errorf("%s: %w", v.name(), unknownType)
	case len(v.Subject) > maxSubject || strings.ContainsFunc(v.Subject, unicode.IsControl):
		return fmt.Errorf("the subject %.100q has more than %d bytes, or a control character", v.Subject, maxSubject)
	case len(request) > maxRequest || len(v.Metadata)+len(v.RuleSet) > maxContract || len(v.References) > schema.MaxReferences:
		return fmt.Errorf("%s has more than %d MiB, %d references, or %d KiB of metadata and rules", v.name(),
			maxRequest>>20, schema.MaxReferences, maxContract>>10)
	}
	return nil
}

// equalSchemas reports whether the schemas of two versions differ at most in spelling.
func equalSchemas(inA *snapshot, a SchemaVersion, inB *snapshot, b SchemaVersion) bool {
	sameReference := func(x, y SchemaReference) bool {
		return x.Name == y.Name && x.Version == y.Version && x.Qualified(a.Subject) == y.Qualified(b.Subject)
	}
	byName := func(v SchemaVersion) []SchemaReference {
		return slices.SortedStableFunc(slices.Values(v.References),
			func(x, y SchemaReference) int { return strings.Compare(x.Name, y.Name) })
	}
	if a.Type != b.Type || !slices.EqualFunc(byName(a), byName(b), sameReference) ||
		!sameJSON(a.Metadata, b.Metadata) || !sameJSON(a.RuleSet, b.RuleSet) {
		return false
	}
	if a.Schema == b.Schema {
		return true
	}
	x, errA := inA.parse(a)
	y, errB := inB.parse(b)
	if errA == nil && errB == nil {
		return x.Fingerprint() == y.Fingerprint()
	}
	var valueA, valueB any // a registry may serve another spelling than it stores
	if json.Unmarshal([]byte(a.Schema), &valueA) == nil && json.Unmarshal([]byte(b.Schema), &valueB) == nil {
		return reflect.DeepEqual(valueA, valueB)
	}
	return slices.Equal(strings.Fields(a.Schema), strings.Fields(b.Schema))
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

// supportedSetting reports whether the built-in registry honours a field of a configuration.
func supportedSetting(scope, field string, value any) bool {
	switch field {
	case "compatibility", "compatibilityGroup", "normalize", "defaultMetadata", "overrideMetadata", "defaultRuleSet", "overrideRuleSet":
		return true
	case "compatibilityPolicy":
		return slices.Contains([]schema.Policy{schema.Strict, schema.Lenient, schema.Sound}, schema.Policy(fmt.Sprint(value)))
	}
	return field == "alias" && !isScope(scope)
}

// planSettings chooses the settings of each scope. The mode of the registry stays, because the source is read-only
// during a migration.
func (p *importPlan) planSettings() (refused []string) {
	inSource, inOwn := map[string]bool{"": true}, map[string]bool{}
	for _, v := range p.source.all {
		inSource[v.Subject], inSource[registryclient.ContextOf(v.Subject)] = true, true
	}
	for _, v := range p.own {
		inOwn[v.Subject], inOwn[registryclient.ContextOf(v.Subject)] = true, true
	}
	for _, scope := range slices.Sorted(maps.Keys(p.target.scopes)) {
		want, have := p.copiedSettings(scope), p.target.scopes[scope]
		have.config = maps.Clone(have.config)
		maps.DeleteFunc(have.config, func(field string, value any) bool { return !supportedSetting(scope, field, value) })
		own := have
		opened := inSource[scope] || !want.isEmpty() || scope == registryclient.ContextOf(scope)+placeholder
		if own.mode == importMode && opened && !isScope(scope) { // left by an import that was killed
			own.mode = ""
		}
		ownScope := inOwn[scope] && !inSource[scope] && want.isEmpty()
		if scope == "" || p.source.noModes {
			want.mode = own.mode
		}
		// An alias that only the target has would answer for the subject in place of the imported versions.
		hides := inSource[scope] && own.config["alias"] != nil && want.config["alias"] == nil
		name := fmt.Sprintf("the settings %v of %s", own.without(want), scopeName(scope))
		switch merged := want.over(own); {
		case merged.equal(want), p.o.Prune:
		case p.o.adopting && !p.o.Merge && !ownScope: // the topic has what the source has removed without a record
		case p.o.Exact, hides && !p.o.Merge:
			refused = append(refused, name)
		default:
			want, p.kept = merged, append(p.kept, name)
		}
		p.wanted[scope] = want
		if !want.equal(have) {
			p.changed = append(p.changed, scope)
		}
	}
	return refused
}

// copiedSettings returns the source's settings of a scope, without those that an import leaves out.
func (p *importPlan) copiedSettings(scope string) scopeSettings {
	s := p.source.scopes[scope]
	s.config = maps.Clone(s.config)
	for _, field := range slices.Sorted(maps.Keys(s.config)) {
		if !supportedSetting(scope, field, s.config[field]) {
			p.warnings = append(p.warnings, fmt.Sprintf("%s of %s is not supported, and has no effect here",
				printable(field), scopeName(scope)))
			delete(s.config, field)
		}
	}
	if s.mode == importMode && scope != "" { // it belongs to a copy into the source
		p.warnings = append(p.warnings, fmt.Sprintf("the IMPORT mode of %s is not copied, because producers could not "+
			"register in it; make sure that nothing still imports into the source", scopeName(scope)))
		s.mode = ""
	}
	return s
}

func (s scopeSettings) isEmpty() bool { return len(s.config) == 0 && s.mode == "" }

func (s scopeSettings) equal(o scopeSettings) bool {
	return s.mode == o.mode && sameFields(s.config, o.config)
}

// over returns the settings with the fields and the mode that only base has.
func (s scopeSettings) over(base scopeSettings) scopeSettings {
	config := map[string]any{}
	maps.Copy(config, base.config)
	maps.Copy(config, s.config)
	return scopeSettings{config, cmp.Or(s.mode, base.mode)}
}

// without returns the fields and the mode that o does not set.
func (s scopeSettings) without(o scopeSettings) scopeSettings {
	s.config = maps.Clone(s.config)
	maps.DeleteFunc(s.config, func(field string, _ any) bool { return o.config[field] != nil })
	if o.mode != "" {
		s.mode = ""
	}
	return s
}

func sameFields(a, b map[string]any) bool { return maps.EqualFunc(a, b, reflect.DeepEqual) }

// planIDs finds the IDs that the source has deleted permanently, and that are above all that the target will have.
func (p *importPlan) planIDs() {
	covered := p.target.lastID()
	for _, v := range p.source.all {
		covered[registryclient.ContextOf(v.Subject)] = max(covered[registryclient.ContextOf(v.Subject)], v.ID)
	}
	for _, context := range slices.Sorted(maps.Keys(p.source.lastID())) {
		switch highest, reported := p.source.highest[context]; {
		case !reported:
			p.warnings = append(p.warnings, fmt.Sprintf("the highest ID of %s is not reported, so the target may assign "+
				"an ID that the source has deleted permanently", scopeName(context)))
		case highest > covered[context]:
			p.reserve[context] = highest
		}
	}
}

// keptWarnings names what the target has beyond the source.
func (p *importPlan) keptWarnings() (warnings []string) {
	const maxNamed = 20
	for _, name := range p.kept[:min(len(p.kept), maxNamed)] {
		warnings = append(warnings, "only the target has "+name)
	}
	if len(p.kept) > 0 {
		summary := fmt.Sprintf("the target keeps %s that the source lacks", countExtras(len(p.kept)))
		if !p.o.Merge {
			summary += "; if the source has deleted them, repeat the command with --prune"
		}
		warnings = append(warnings, summary)
	}
	return warnings
}

// unparsable describes the source's versions that the target serves, but cannot fully use.
func (p *importPlan) unparsable() (warnings []string) {
	for _, v := range p.source.all {
		if parsed, err := p.source.parse(v); err != nil {
			warnings = append(warnings, fmt.Sprintf("%s cannot be parsed. It is served, but its records are not decoded, and "+
				"new versions are not checked against it: %s", v.name(), printable(err.Error())))
		} else if err := parsed.Validate(); err != nil {
			warnings = append(warnings, fmt.Sprintf("%s would be refused in a new subject, but works: %s",
				v.name(), printable(err.Error())))
		}
	}
	return warnings
}

// steps describes the plan, with a line for each step but the copying.
func (p *importPlan) steps() (lines []string) {
	for _, v := range p.prune {
		lines = append(lines, "delete "+v.name()+" permanently")
	}
	if len(p.pending) > 0 {
		lines = append(lines, fmt.Sprintf("copy %d of %d versions, starting with %s",
			len(p.pending), len(p.source.all), p.pending[0].name()))
	}
	for _, context := range slices.Sorted(maps.Keys(p.reserve)) {
		lines = append(lines, fmt.Sprintf("reserve the IDs of %s up to %d", scopeName(context), p.reserve[context]))
	}
	for _, scope := range p.changed {
		lines = append(lines, fmt.Sprintf("change the settings of %s from %v to %v",
			scopeName(scope), p.target.scopes[scope], p.wanted[scope]))
	}
	return lines
}

func (s scopeSettings) String() string {
	var parts []string
	for _, field := range slices.Sorted(maps.Keys(s.config)) {
		parts = append(parts, fmt.Sprintf("%s=%.60s", field, fmt.Sprint(s.config[field])))
	}
	if s.mode != "" {
		parts = append(parts, "mode="+s.mode)
	}
	return printable("[" + strings.Join(parts, " ") + "]")
}
