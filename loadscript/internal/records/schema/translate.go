package schema

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/capture"
	"github.com/streambus/streambus/wire/client/registryclient"
	"github.com/streambus/streambus/wire/schema"
)

var errNotRegistered = errors.New("register it there, or pass --register-schemas")

// ChangesDoubtful reports whether a replay would translate or register a schema that is doubtful, if it trusted that schema.
func (r *Registry) ChangesDoubtful(ctx context.Context, flow *plan.Produce, m *capture.Metadata, register bool) (bool, error) {
	for _, s := range m.Schemas {
		if !s.Doubtful || !slices.Contains(ReplayedParts(flow), s.Part) {
			continue
		}
		same, err := r.hasUnderSameID(ctx, &s, flow.Topic.Name)
		if err != nil {
			return false, err
		}
		if register || !same {
			return true, nil
		}
	}
	return false, nil
}

// Translate finds the captured schemas of a replay in this registry, and gives the flow their IDs. It changes the
// registry only if register is set. It omits doubtful schemas, so the caller checks ChangesDoubtful first.
func (r *Registry) Translate(ctx context.Context, flow *plan.Produce, m *capture.Metadata, register bool) error {
	defer r.client.Close()
	replay := flow.Replay
	schemas := slices.DeleteFunc(slices.Clone(m.Schemas), func(s capture.Schema) bool {
		return s.Doubtful || !slices.Contains(ReplayedParts(flow), s.Part)
	})

	replay.SchemaIDs = [capture.Parts]map[string][]byte{{}, {}}
	// Versions are registered in their original order, which has passed the compatibility checks.
	version := func(s capture.Schema) int { return s.Subjects[sourceSubject(&s, replay.Topic)] }
	slices.SortStableFunc(schemas, func(a, b capture.Schema) int { return version(a) - version(b) })
	for _, s := range schemas {
		id, err := r.translate(ctx, &s, targetSubjects(&s, flow), register)
		if errors.Is(err, errNotRegistered) {
			same, failure := r.hasUnderSameID(ctx, &s, flow.Topic.Name)
			if same {
				continue
			}
			err = cmp.Or(failure, err)
		}
		if err != nil {
			return fmt.Errorf("%s of the captured topic %s: %w", &s, replay.Topic, err)
		}
		if !bytes.Equal(id, s.ID) {
			replay.SchemaIDs[s.Part][string(s.ID)] = id
			// Producers hash the schema ID along with the key.
			replay.ByKey = replay.ByKey || (s.Part == capture.Key && s.Inline && !replay.KeepPartitions)
		}
	}
	return nil
}

// ReplayedParts returns the parts that a replay takes from its capture.
func ReplayedParts(flow *plan.Produce) []capture.Part {
	if flow.Key.Kind != "captured" {
		return []capture.Part{capture.Value}
	}
	return []capture.Part{capture.Key, capture.Value}
}

func unqualified(subject string) string {
	return strings.TrimPrefix(subject, registryclient.ContextOf(subject))
}

// namesTopic reports whether a subject follows the default strategy.
func namesTopic(subject string) bool {
	return strings.HasSuffix(subject, "-value") || strings.HasSuffix(subject, "-key")
}

// sourceSubject returns the subject that the producers of a captured topic have most likely used.
func sourceSubject(s *capture.Schema, topic string) string {
	other := ""
	for _, subject := range slices.Sorted(maps.Keys(s.Subjects)) {
		switch name := unqualified(subject); {
		case name == s.Part.Subject(topic):
			return subject
		case !namesTopic(name) && (other == "" || strings.HasPrefix(name, topic+"-")):
			other = subject
		}
	}
	return cmp.Or(other, s.Part.Subject(topic))
}

// targetSubjects returns the subjects under which the target may have a schema. The first is the one to register.
func targetSubjects(s *capture.Schema, flow *plan.Produce) []string {
	source := unqualified(sourceSubject(s, flow.Replay.Topic))
	first := source
	if suffix, ok := strings.CutPrefix(source, flow.Replay.Topic+"-"); ok {
		first = flow.Topic.Name + "-" + suffix
	}
	if s.Part == capture.Value {
		first = cmp.Or(flow.Replay.Subject, first)
	}
	return slices.Compact([]string{first, s.Part.Subject(flow.Topic.Name), source})
}

// Foreign reports whether a schema, which was found by its ID alone, is registered only for other topics than a replay's.
// The ID then probably meant another schema where the records were captured.
func Foreign(s *capture.Schema, flow *plan.Produce) bool {
	own := targetSubjects(s, flow)
	for subject := range s.Subjects {
		if slices.Contains(own, subject) || slices.Contains(own, unqualified(subject)) {
			return false
		}
	}
	return len(s.Subjects) > 0
}

// translate returns the capture.SchemaID that a schema has in this registry.
func (r *Registry) translate(ctx context.Context, s *capture.Schema, subjects []string, register bool) ([]byte, error) {
	imports, err := s.Imports()
	if err != nil {
		return nil, err
	}
	// A reference names a version, whose number differs between registries too.
	versions := map[registryclient.Reference]int{}
	locate := func(v registryclient.Version, subjects ...string) (registryclient.Version, error) {
		wanted := registryclient.Version{Type: v.Type, Schema: v.Schema, Metadata: v.Metadata, RuleSet: v.RuleSet}
		for _, ref := range v.References {
			ref.Version = versions[registryclient.Reference{Subject: ref.Qualified(v.Subject), Version: ref.Version}]
			ref.Subject = unqualified(ref.Subject)
			wanted.References = append(wanted.References, ref)
		}
		if register {
			wanted.Subject = subjects[0]
			return r.ensure(ctx, wanted)
		}
		return r.find(ctx, wanted, subjects)
	}
	for _, i := range imports {
		found, err := locate(i.Version, registryclient.ContextOf(subjects[0])+unqualified(i.Version.Subject))
		if err != nil {
			return nil, fmt.Errorf("reference %.100q: %w", i.Name, err)
		}
		versions[registryclient.Reference{Subject: i.Version.Subject, Version: i.Version.Version}] = found.Version
	}
	found, err := locate(s.Definition, subjects...)
	if guid, invalid := schema.ParseGUID(found.GUID); invalid == nil && len(s.ID) > len(guid) {
		return append([]byte{s.ID[0]}, guid[:]...), err
	}
	return schema.AppendHeader(nil, uint32(found.ID)), err
}

// find looks a schema up under each subject: as it is, and then normalized and without its metadata and rules.
func (r *Registry) find(ctx context.Context, v registryclient.Version, subjects []string) (registryclient.Version, error) {
	reason := ""
	for _, normalize := range []bool{false, true} {
		for _, v.Subject = range subjects {
			found, err := r.result(r.client.Lookup(ctx, v, normalize))
			if !isRefusal(err) {
				return found, err
			}
			if !registryclient.IsMissing(err) {
				reason = fmt.Sprintf(" (%v)", err)
			}
		}
		v.Metadata, v.RuleSet = nil, nil
	}
	return v, fmt.Errorf("it was not found under subject %s%s: %w", strings.Join(subjects, " or "), reason, errNotRegistered)
}

// hasUnderSameID reports whether the ID needs no translation. A lookup misses a version that is soft-deleted, or in a context.
func (r *Registry) hasUnderSameID(ctx context.Context, s *capture.Schema, topic string) (bool, error) {
	own := capture.Schema{Part: s.Part, ID: s.ID}
	equal := func(a, b registryclient.Version) bool { return a.Type == b.Type && a.Schema == b.Schema }
	found, err := r.fetch(ctx, topic, &own)
	return found && err == nil && equal(own.Definition, s.Definition) && slices.EqualFunc(own.References, s.References, equal), err
}

// HasSubject reports whether the registry shows a live version of a subject.
func (r *Registry) HasSubject(ctx context.Context, subject string) (bool, error) {
	_, found, err := r.latest(ctx, subject)
	return found, err
}

// latest returns the latest version of a subject, and reports whether the registry shows one.
func (r *Registry) latest(ctx context.Context, subject string) (v registryclient.Version, found bool, err error) {
	defer r.client.Close()
	v, err = r.result(r.client.Version(ctx, subject, registryclient.Latest))
	if isRefusal(err) {
		return v, false, nil
	}
	return v, err == nil, err
}
