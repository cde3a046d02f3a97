package registry

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/streambus/streambus/wire/schema"
)

// maxContractBytes limits the metadata, the rules and the references of one schema together.
const maxContractBytes = 256 << 10

// checkRequest validates the parts of a requested schema that no parser sees, and returns a copy for a subject.
func checkRequest(subject string, in *Schema) (*Schema, error) {
	kind, err := schema.ParseType(string(in.Type))
	if err != nil {
		return nil, Errorf(InvalidSchema, "Invalid schema: %v", err)
	}
	s := &Schema{Type: kind, Text: in.Text, References: slices.Clone(in.References), Metadata: canonicalJSON(in.Metadata),
		RuleSet: canonicalJSON(in.RuleSet), GUID: in.GUID, context: contextOf(subject)}
	switch {
	case len(s.Text) > schema.MaxText:
		return nil, Errorf(TooLarge, "The schema has %d bytes, and the limit is %d. Split it with references.", len(s.Text), schema.MaxText)
	case len(s.References) > schema.MaxReferences || s.size()-int64(len(s.Text)) > maxContractBytes:
		return nil, Errorf(TooLarge, "The schema has more than %d references, or more than %d KiB of references, metadata and rules.",
			schema.MaxReferences, maxContractBytes>>10)
	case s.Metadata != nil && s.Metadata[0] != '{', s.RuleSet != nil && s.RuleSet[0] != '{':
		return nil, Errorf(InvalidSchema, "Invalid schema: metadata and ruleSet must be JSON objects.")
	case s.Text == "":
		return nil, Errorf(InvalidSchema, `Empty schema. Send it as a JSON string in the field "schema".`)
	}
	names := map[string]bool{}
	for _, r := range s.References {
		if r.Name == "" || r.Subject == "" || r.Version < 1 && r.Version != Latest || names[r.Name] {
			return nil, Errorf(InvalidSchema, "Invalid schema: the reference %.100q needs a unique name, a subject and a version.", r.Name)
		}
		names[r.Name] = true
	}
	return s, nil
}

// examination compares a requested schema with a basis. Its methods run in one of the parser's slots.
type examination struct {
	ctx context.Context
	*parser
	basis
	request   *Schema // with the text to store, once parsed
	importing bool
	parsed    *schema.Schema     // nil until parse
	resolved  []schema.Reference // of parsed
}

// examine runs f on a new examination. It first replaces references to the latest version by that version's number.
func (p *parser) examine(ctx context.Context, b basis, in *Schema, f func(*examination) error) error {
	s := &Schema{Type: in.Type, Text: in.Text, References: slices.Clone(in.References), Metadata: in.Metadata,
		RuleSet: in.RuleSet, GUID: in.GUID, context: in.context}
	for i, to := range b.references {
		if to.Schema == nil {
			return noReference(s.References[i], "does not exist. Register it first")
		}
		s.References[i].Version = to.Number
	}
	return p.with(ctx, func() error {
		return f(&examination{ctx: ctx, parser: p, basis: b, request: s, importing: b.mode == Import})
	})
}

func noReference(r Reference, problem string) error {
	return errors.Join(Errorf(InvalidSchema, "Invalid schema: it references version %d of '%.200s', which %s.",
		r.Version, r.Subject, problem), errNoReference)
}

// parse parses the request. An imported schema keeps its text, and with it its GUID.
func (x *examination) parse() (err error) {
	if x.parsed != nil {
		return nil
	}
	references, w := make([]schema.Reference, len(x.references)), walk{}
	for i, to := range x.references {
		references[i].Name = x.request.References[i].Name
		if references[i].Schema, err = x.stored(to.Schema, w); err != nil {
			return Errorf(InvalidSchema, "Invalid schema: its reference %.100q is invalid: %v", references[i].Name, err)
		}
	}
	if x.parsed, err = schema.ParseStored(x.request.Type, x.request.Text, references...); err == nil && !x.importing {
		x.request.Text = storedText(x.parsed)
	}
	if err != nil {
		return Errorf(InvalidSchema, "Invalid schema: %v", err)
	}
	x.resolved = references
	return nil
}

// parseStrictly also applies the checks that only a new schema must pass.
func (x *examination) parseStrictly() error {
	if err := x.parse(); err != nil {
		return err
	}
	if _, err := schema.Parse(x.request.Type, x.request.Text, x.resolved...); err != nil {
		return Errorf(InvalidSchema, "Invalid schema: %v", err)
	}
	return nil
}

// storedText returns the text under which a new schema is stored. JSON loses its whitespace, so that subjects share an
// ID however their clients format the schema.
func storedText(s *schema.Schema) string {
	var compact bytes.Buffer
	if s.Type() == schema.Protobuf || json.Compact(&compact, []byte(s.Text())) != nil {
		return s.Text()
	}
	return compact.String()
}

// find returns the newest of the versions that equals the request: by its text, or else by its fingerprint (R9).
func (x *examination) find(versions []Version) (_ Version, found bool, err error) {
	candidates := slices.DeleteFunc(slices.Clone(versions), func(v Version) bool { return !x.request.accepts(v.Schema) })
	slices.Reverse(candidates)
	if at := slices.IndexFunc(candidates, func(v Version) bool { return v.Text == x.request.Text }); at >= 0 {
		return candidates[at], true, nil
	}
	if err := x.parse(); err != nil {
		return Version{}, false, err
	}
	for _, v := range candidates {
		if v.Text == x.request.Text || x.matches(v.Schema, x.parsed.Fingerprint()) {
			return v, true, nil
		}
		if x.ctx.Err() != nil {
			return Version{}, false, Errorf(TimedOut, "Timed out comparing the schema with the subject's versions. Try again.")
		}
	}
	return Version{}, false, nil
}

// live returns the subject's versions that are not soft-deleted.
func (x *examination) live() []Version {
	return slices.DeleteFunc(slices.Clone(x.versions), func(v Version) bool { return v.Deleted })
}

// inherit gives a request without metadata or rules those of the latest version.
func (x *examination) inherit() {
	if live := x.live(); len(live) > 0 {
		if x.request.Metadata == nil {
			x.request.Metadata = live[len(live)-1].Metadata
		}
		if x.request.RuleSet == nil {
			x.request.RuleSet = live[len(live)-1].RuleSet
		}
	}
}

// maxHeldBytes limits the text of the schemas that one transitive check or one validation holds in parsed form (R13).
const maxHeldBytes = 32 << 20

// conflicts returns why the parsed request cannot follow the earlier versions under the subject's configuration.
func (x *examination) conflicts(earlier []Version) (reasons []string) {
	level := x.config.Level()
	if level == schema.None {
		return nil
	}
	if group := x.config.text(groupField); group != "" {
		own := x.request.Properties()[group]
		earlier = slices.DeleteFunc(slices.Clone(earlier), func(v Version) bool { return v.Properties()[group] != own })
	}
	if !level.Transitive() {
		earlier = earlier[max(len(earlier)-1, 0):]
	}
	versions, size := make([]schema.Version, len(earlier)), 0
	for i, v := range earlier {
		if size += len(v.Text); size > maxHeldBytes {
			return []string{"the subject's versions are too large to compare with all; use a level that is not transitive"}
		}
		s, err := x.stored(v.Schema, walk{})
		if err != nil {
			return []string{fmt.Sprintf("version %d cannot be parsed: %v; delete it, or use the level NONE", v.Number, err)}
		}
		versions[i] = schema.Version{Number: int(v.Number), Schema: s}
	}
	for _, r := range x.parsed.Check(level, schema.Policy(x.config.text(policyField)), versions) {
		reasons = append(reasons, r.String())
	}
	return reasons
}

// register examines a registration. It returns the version that already satisfies it, or else the version to add.
func (x *examination) register(want Version, mayImport bool) (v Version, exists bool, err error) {
	matching := slices.DeleteFunc(slices.Clone(x.versions), func(v Version) bool {
		return want.ID > 0 && v.ID != want.ID || want.Number > 0 && v.Number != want.Number ||
			v.Deleted && !(x.importing && want.Number > 0)
	})
	if v, exists, err = x.find(matching); exists || err != nil {
		return v, exists, err
	}
	if err := x.mode.permit(want.Subject, mayImport); err != nil {
		return v, false, err
	}
	if want.Schema = x.request; x.importing {
		return want, false, x.checkImport(want)
	}
	if want.ID > 0 {
		return v, false, Errorf(NotPermitted, "Subject '%s' is not in import mode, so the request cannot choose an ID.", want.Subject)
	}
	if at := slices.IndexFunc(x.references, func(v Version) bool { return v.Deleted }); at >= 0 {
		return v, false, noReference(x.request.References[at], "is deleted")
	}
	if at := slices.IndexFunc(contractFields, func(field string) bool { return x.config[field] != nil }); at >= 0 {
		return v, false, Errorf(NotPermitted, "The configuration of '%s' has %s, which this registry cannot apply. Delete the "+
			"configuration, and send metadata and rules with each schema.", want.Subject, contractFields[at])
	}
	if err := x.parseStrictly(); err != nil {
		return v, false, err
	}
	x.inherit()
	x.request.GUID = schema.GUID{}
	if reasons := x.conflicts(x.live()); len(reasons) > 0 {
		return v, false, Errorf(Incompatible, "Schema being registered is incompatible with an earlier schema for subject %q "+
			"under the compatibility level %s:\n%s", want.Subject, x.config.Level(), strings.Join(reasons, "\n"))
	}
	// a schema that returns after a soft deletion keeps its ID
	if v, found, err := x.find(x.versions); found && bytes.Equal(v.Metadata, x.request.Metadata) && bytes.Equal(v.RuleSet, x.request.RuleSet) {
		want.ID = v.ID
	} else if err != nil {
		return v, false, err
	}
	return want, false, nil
}

// checkImport checks that an imported version names an ID that is free or has an equal schema (R1).
func (x *examination) checkImport(want Version) error {
	if want.ID == 0 {
		return Errorf(NotPermitted, "Subject '%s' is in IMPORT mode, so the request must have an id. "+
			"To register new schemas, set the mode to READWRITE.", want.Subject)
	}
	if x.owner == nil {
		return nil
	}
	_, equal, err := x.find([]Version{{Schema: x.owner}})
	if err == nil && !equal {
		err = Errorf(NotPermitted, "Overwrite new schema with id %d is not permitted: the ID belongs to a different schema.", want.ID)
	}
	return err
}
