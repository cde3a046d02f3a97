package registry

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/streambus/streambus/wire/schema"
)

// maxContractBytes limits the metadata, the rules and the references of one schema together.
const maxContractBytes = 256 << 10

var (
	errEmpty         = Errorf(InvalidSchema, `Empty schema. Send it as a JSON string in the field "schema".`)
	errLargeContract = Errorf(TooLarge,
		"The schema has more than %d references, or more than %d KiB of references, metadata and rules.",
		schema.MaxReferences, maxContractBytes>>10)
)

// checkRequest validates the parts of a requested schema that no parser sees, and returns a copy for a subject.
func checkRequest(subject string, in *Schema) (*Schema, error) {
	kind, err := schema.ParseType(string(in.Type))
	if err != nil {
		return nil, Errorf(InvalidSchema, "Invalid schema: %v", err)
	}
	if len(in.Metadata)+len(in.RuleSet) > maxContractBytes { // before they are decoded, which takes many times their size
		return nil, errLargeContract
	}
	s := &Schema{Type: kind, Text: in.Text, References: slices.Clone(in.References), Metadata: canonicalJSON(in.Metadata),
		RuleSet: canonicalJSON(in.RuleSet), GUID: in.GUID, context: contextOf(subject)}
	switch {
	case len(s.References) > schema.MaxReferences || s.size()-int64(len(s.Text)) > maxContractBytes:
		return nil, errLargeContract
	case s.Metadata != nil && s.Metadata[0] != '{', s.RuleSet != nil && s.RuleSet[0] != '{':
		return nil, Errorf(InvalidSchema, "Invalid schema: metadata and ruleSet must be JSON objects.")
	}
	return s, nil
}

// examination compares a requested schema with a basis. It takes the parser's slots when it first needs them.
type examination struct {
	ctx context.Context
	*parser
	basis
	request   *Schema // with the text to store, once parsed
	importing bool
	templated bool           // the request has no text of its own
	numbered  bool           // a new version gets versionProperty
	parsed    *schema.Schema // nil until parse
	release   func()         // of the slots; nil until parse
	unchecked []int32        // versions that conflicts has skipped, because they cannot be parsed
}

// examine runs f on a new examination. It first replaces references to the latest version by that version's number.
func (p *parser) examine(ctx context.Context, b basis, in *Schema, f func(*examination) error) error {
	x := &examination{ctx: ctx, parser: p, basis: b, importing: b.mode == Import}
	content := b.template(in)
	if x.templated = content != nil; !x.templated {
		content = in
	}
	x.request = &Schema{Type: content.Type, Text: content.Text, References: slices.Clone(content.References),
		Metadata: in.Metadata, RuleSet: in.RuleSet, GUID: in.GUID, context: in.context}
	if x.request.blank() {
		return errEmpty
	}
	if err := x.resolveReferences(); err != nil {
		return err
	}
	if x.templated {
		x.inherit()
	}
	defer func() {
		if x.release != nil {
			x.release()
		}
	}()
	return f(x)
}

// resolveReferences checks the request's references. An import keeps whatever another registry has stored (R7).
func (x *examination) resolveReferences() error {
	names := map[string]bool{}
	for i, r := range x.request.References {
		switch to := x.references[i]; {
		case r.Subject == "" || r.Version < 1 && r.Version != Latest || !x.importing && (r.Name == "" || names[r.Name]):
			return Errorf(InvalidSchema, "Invalid schema: the reference %.100q needs a unique name, a subject and a version.", r.Name)
		case to.Schema != nil:
			x.request.References[i].Version = to.Number
		case !x.importing || r.Version == Latest:
			return noReference(r, "does not exist. Register it first")
		}
		names[r.Name] = true
	}
	return nil
}

func noReference(r Reference, problem string) error {
	return errors.Join(Errorf(InvalidSchema, "Invalid schema: it references version %d of '%.200s', which %s.",
		r.Version, r.Subject, problem), errNoReference)
}

// parse parses the request, with memory for one stored version beside it. An imported schema keeps its text, and with it
// its GUID.
func (x *examination) parse() error {
	if x.parsed != nil {
		return nil
	}
	if n := len(x.request.Text); n > schema.MaxText {
		return Errorf(TooLarge, "The schema has %d bytes, and the limit is %d. Split it with references.", n, schema.MaxText)
	}
	own, err := x.admit(x.request)
	if err != nil {
		return err
	}
	if x.release == nil {
		var largest int64
		if x.owner != nil {
			largest = x.footprint(x.owner)
		}
		for _, v := range x.versions {
			largest = max(largest, x.footprint(v.Schema))
		}
		if x.release, err = x.reserve(x.ctx, own+largest); err != nil {
			return err
		}
	}
	if x.parsed, err = x.requested(x.request, x.references, own); err != nil {
		return Errorf(InvalidSchema, "Invalid schema: %v", err)
	}
	if !x.importing && !x.templated {
		x.request.Text = x.parsed.Portable()
	}
	return nil
}

// parseNew also applies the checks that only a new schema must pass. A subject whose latest version fails them, because
// another registry has accepted it, is exempt: its owner cannot always repair it compatibly (R7).
func (x *examination) parseNew() error {
	if err := x.parse(); err != nil {
		return err
	}
	invalid := x.parsed.Validate()
	if live := x.live(); invalid != nil && len(live) > 0 {
		if latest := x.stored(live[len(live)-1].Schema); latest.err == nil && latest.schema.Validate() != nil {
			return nil
		}
	}
	if invalid != nil {
		return Errorf(InvalidSchema, "Invalid schema: %v", invalid)
	}
	return nil
}

// live returns the subject's versions that are not soft-deleted.
func (x *examination) live() []Version {
	return without(x.versions, func(v Version) bool { return v.Deleted })
}

// inherit gives a request without metadata or rules those of the latest version, and adds the configured ones.
func (x *examination) inherit() {
	r := x.request
	if live := x.live(); len(live) > 0 {
		if r.Metadata == nil {
			r.Metadata = live[len(live)-1].Metadata
			if r.Properties()[versionProperty] != "" {
				r.Metadata, x.numbered = withVersion(r.Metadata, 0), true
			}
		}
		if r.RuleSet == nil {
			r.RuleSet = live[len(live)-1].RuleSet
		}
	}
	r.Metadata, r.RuleSet = x.config.complete("Metadata", r.Metadata), x.config.complete("RuleSet", r.RuleSet)
}

// conflicts returns why the parsed request cannot follow the earlier versions under the subject's configuration. It holds
// one of them at a time. A version that cannot be parsed does not freeze its subject (R7).
func (x *examination) conflicts(earlier []Version) (reasons []string, _ error) {
	level, policy := x.config.Level(), schema.Policy(x.config.text(policyField))
	if level == schema.None {
		return nil, nil
	}
	if group := x.config.text(groupField); group != "" {
		own := x.request.Properties()[group]
		earlier = without(earlier, func(v Version) bool { return v.Properties()[group] != own })
	}
	for _, v := range slices.Backward(earlier) {
		if x.ctx.Err() != nil {
			return nil, errComparing
		}
		c := x.stored(v.Schema)
		if hasCode(c.err, TooLarge) {
			return nil, Errorf(TooLarge, "Cannot compare with version %d. %v", v.Number, c.err)
		} else if c.err != nil {
			x.unchecked = append(x.unchecked, v.Number)
			continue
		}
		for _, r := range x.parsed.Check(level, policy, []schema.Version{{Number: int(v.Number), Schema: c.schema}}) {
			reasons = append(reasons, r.String())
		}
		if len(reasons) > 0 || !level.Transitive() {
			break
		}
	}
	return reasons, nil
}

// register examines a registration. It returns the version that already satisfies it, or else the version to add. If
// want.Number is Latest, only the latest version can satisfy it.
func (x *examination) register(want Version, mayImport bool) (v Version, exists bool, err error) {
	matching := x.versions
	x.numbered = x.numbered || want.Number != 0
	if want.Number == Latest {
		matching, want.Number = x.live(), 0
		matching = matching[max(len(matching)-1, 0):]
	}
	matching = without(matching, func(v Version) bool {
		return want.ID > 0 && v.ID != want.ID || want.Number > 0 && v.Number != want.Number ||
			v.Deleted && !(x.importing && want.Number > 0)
	})
	if v, exists, err = x.find(matching); exists || err != nil && !(x.importing && isUnparsable(err)) {
		return v, exists, err
	}
	if err := x.mode.permit(want.Subject, mayImport); err != nil {
		return v, false, err
	}
	want.Schema = x.request
	if x.importing {
		return want, false, x.checkImport(want)
	}
	if want.ID > 0 {
		return v, false, Errorf(NotPermitted, "Subject '%s' is not in import mode, so the request cannot choose an ID.", want.Subject)
	}
	if at := slices.IndexFunc(x.references, func(v Version) bool { return v.Deleted }); at >= 0 {
		return v, false, noReference(x.request.References[at], "is deleted")
	}
	if err := x.parseNew(); err != nil {
		return v, false, err
	}
	x.inherit()
	if v, exists, err = x.find(matching); exists || err != nil { // with the configured metadata and rules
		return v, exists, err
	}
	x.request.GUID = (schema.GUID{})
	if x.numbered || x.request.Properties()[versionProperty] != "" {
		x.request.Metadata = withVersion(x.request.Metadata, x.next)
	}
	reasons, err := x.conflicts(x.live())
	if err != nil {
		return v, false, err
	}
	if len(reasons) > 0 {
		return v, false, Errorf(Incompatible, "Schema being registered is incompatible with an earlier schema for subject %q "+
			"under the compatibility level %s:\n%s", want.Subject, x.config.Level(), strings.Join(reasons, "\n"))
	}
	// A schema that returns after a soft deletion keeps its ID.
	v, found, err := x.findLiteral(x.versions)
	if found && bytes.Equal(v.Metadata, x.request.Metadata) && bytes.Equal(v.RuleSet, x.request.RuleSet) {
		want.ID = v.ID
	}
	return want, false, err
}

// checkImport checks that an imported version names an ID that is free or has an equal schema (R1).
func (x *examination) checkImport(want Version) error {
	if want.ID == 0 {
		return Errorf(NotPermitted, "Subject '%s' is in IMPORT mode, so the request must have an id. "+
			"To register new schemas, set the mode to READWRITE.", want.Subject)
	}
	if x.owner == nil || x.request.accepts(x.owner) && x.request.interchangeable(x.owner) {
		return nil
	}
	_, equal, err := x.find([]Version{{Schema: x.owner}})
	if err == nil && !(equal && x.request.sameReferences(x.owner)) || isUnparsable(err) {
		err = Errorf(NotPermitted, "Overwrite new schema with id %d is not permitted: the ID belongs to a different schema.", want.ID)
	}
	return err
}

func isUnparsable(err error) bool { return hasCode(err, InvalidSchema) || hasCode(err, TooLarge) }
