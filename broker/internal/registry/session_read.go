package registry

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/wire/schema"
)

// Subjects returns the visible subjects with a prefix, sorted. AllContexts lists them all.
func (s *Session) Subjects(ctx context.Context, prefix string, f Filter) ([]string, error) {
	subjects, err := read(ctx, s.r, func(st *state) (out []string, _ error) {
		for subject := range st.subjects {
			if hasPrefix(subject, prefix) && st.has(subject, f) && (f != OnlyDeleted || !st.has(subject, Live)) {
				out = append(out, subject)
			}
		}
		return out, nil
	})
	subjects = slices.DeleteFunc(subjects, func(subject string) bool { return !s.visible(subject) })
	slices.Sort(subjects)
	return subjects, err
}

// Configured returns the contexts and visible subjects with a prefix that have a configuration or a mode, sorted.
func (s *Session) Configured(ctx context.Context, prefix string) ([]string, error) {
	scopes, err := read(ctx, s.r, func(st *state) ([]string, error) {
		return slices.AppendSeq(slices.Collect(maps.Keys(st.configs)), maps.Keys(st.modes)), nil
	})
	scopes = slices.DeleteFunc(scopes, func(scope string) bool {
		return scope == "" || !hasPrefix(scope, prefix) || !isScope(scope) && !s.visible(scope)
	})
	slices.Sort(scopes)
	return slices.Compact(scopes), err
}

// Aliases returns the visible aliases of each subject that has any, sorted.
func (s *Session) Aliases(ctx context.Context) (map[string][]string, error) {
	return read(ctx, s.r, func(st *state) (map[string][]string, error) {
		aliases := map[string][]string{}
		for _, name := range slices.Sorted(maps.Keys(st.configs)) {
			if to := st.alias(name); to != name && s.visible(name) {
				aliases[to] = append(aliases[to], name)
			}
		}
		return aliases, nil
	})
}

// HighestID returns the highest ID that the context of a version ever had.
func (s *Session) HighestID(ctx context.Context, v Version) (int32, error) {
	return read(ctx, s.r, func(st *state) (int32, error) { return st.highest[v.context], nil })
}

// Schemas returns the versions of the visible subjects with a prefix, sorted.
func (s *Session) Schemas(ctx context.Context, prefix string, f Filter, latestOnly bool) ([]Version, error) {
	all, err := read(ctx, s.r, func(st *state) (out []Version, _ error) {
		for subject, entries := range st.subjects {
			if hasPrefix(subject, prefix) && s.visible(subject) {
				versions := f.copies(entries)
				if latestOnly {
					versions = versions[max(len(versions)-1, 0):]
				}
				out = append(out, versions...)
			}
		}
		return out, nil
	})
	slices.SortFunc(all, bySubjectAndNumber)
	return all, err
}

// Contexts returns the default context and those with a visible subject, sorted.
func (s *Session) Contexts(ctx context.Context) ([]string, error) {
	subjects, err := s.Subjects(ctx, AllContexts, WithDeleted)
	contexts := map[string]bool{DefaultContext: true}
	for _, subject := range subjects {
		contexts[contextOf(subject)] = true
	}
	return slices.Sorted(maps.Keys(contexts)), err
}

// Versions returns the versions of a subject, oldest first.
func (s *Session) Versions(ctx context.Context, subject string, f Filter) ([]Version, error) {
	return read(ctx, s.r, func(st *state) ([]Version, error) {
		subject, err := s.resolve(st, acl.Describe, subject)
		if err != nil {
			return nil, err
		}
		if !st.has(subject, min(f, WithDeleted)) {
			return nil, subjectNotFound(subject)
		}
		return f.copies(st.subjects[subject]), nil
	})
}

// Version returns a version by its number, which may be Latest. A user who may read a schema may also read the
// versions that it references, because a deserializer fetches them.
func (s *Session) Version(ctx context.Context, subject string, number int32, f Filter) (Version, error) {
	return read(ctx, s.r, func(st *state) (Version, error) {
		subject := st.alias(subject)
		if !st.reachable(st.referrers[versionKey{subject, number}], s.visible) {
			if err := s.authorize(acl.Describe, subject); err != nil {
				return Version{}, err
			}
		}
		return st.version(subject, number, f)
	})
}

// ReferencedBy returns the IDs of the visible schemas that reference a version and pass the filter.
func (s *Session) ReferencedBy(ctx context.Context, subject string, number int32, f Filter) ([]int32, error) {
	return read(ctx, s.r, func(st *state) (ids []int32, err error) {
		subject, err := s.resolve(st, acl.Describe, subject)
		if err != nil {
			return nil, err
		}
		v, err := st.version(subject, number, WithDeleted)
		for _, r := range f.copies(st.referrers[versionKey{subject, v.Number}]) {
			if s.visible(r.Subject) {
				ids = append(ids, r.ID)
			}
		}
		slices.Sort(ids)
		return slices.Compact(ids), err
	})
}

// ByID returns a version with an ID, even a soft-deleted one (R10). The user may be unable to describe its subject. hint
// is a subject or context that the ID belongs to, and may be empty.
func (s *Session) ByID(ctx context.Context, id int32, hint string) (Version, error) {
	return s.identified(ctx, id, func(st *state, fresh bool) []*entry { return st.users(id, hint, fresh) })
}

// Holder returns the visible subject and version that have a schema from ByID, preferably the hint's. It returns "" if there
// is none. Like ByID, it needs no barrier.
func (s *Session) Holder(v Version, hint string) (subject string, number int32) {
	_, name := split(hint)
	_, _ = s.r.view(func(st *state) error {
		for _, u := range st.ids[idKey{v.context, v.ID}] {
			if !u.conflict && (subject == "" || u.Subject == Qualify(v.context, name)) && s.visible(u.Subject) {
				subject, number = u.Subject, u.Number
			}
		}
		return nil
	})
	return subject, number
}

// ContextID is the ID that a schema has in one context.
type ContextID struct {
	Context string `json:"context"`
	ID      int32  `json:"id"`
}

// IDs returns the IDs of the readable schemas with a GUID, sorted.
func (s *Session) IDs(ctx context.Context, guid schema.GUID) ([]ContextID, error) {
	return read(ctx, s.r, func(st *state) (ids []ContextID, _ error) {
		for _, v := range st.guids[guid] {
			if st.reachable([]*entry{v}, s.visible) {
				ids = append(ids, ContextID{v.context, v.ID})
			}
		}
		slices.SortFunc(ids, func(a, b ContextID) int { return cmp.Or(cmp.Compare(a.Context, b.Context), cmp.Compare(a.ID, b.ID)) })
		return slices.Compact(ids), nil
	})
}

// ByGUID is ByID for a GUID.
func (s *Session) ByGUID(ctx context.Context, guid schema.GUID) (Version, error) {
	return s.identified(ctx, guid, func(st *state, _ bool) []*entry { return st.guids[guid] })
}

// identified returns a schema that this broker knows at once, and otherwise after a barrier.
func (s *Session) identified(ctx context.Context, name any, users func(st *state, fresh bool) []*entry) (v Version, err error) {
	_, _ = s.r.view(func(st *state) error {
		if known := users(st, false); st.reachable(known, s.visible) {
			v = known[0].Version
		}
		return nil
	})
	if v.Schema != nil {
		return v, nil
	}
	return read(ctx, s.r, func(st *state) (Version, error) {
		known := users(st, true)
		if len(known) == 0 {
			return Version{}, schemaNotFound(name)
		}
		if err := s.authorizeUsers(st, known); err != nil {
			return Version{}, err
		}
		return known[0].Version, nil
	})
}

// Uses returns the visible versions with an ID, sorted.
func (s *Session) Uses(ctx context.Context, id int32, hint string, f Filter) ([]Version, error) {
	return read(ctx, s.r, func(st *state) ([]Version, error) {
		users := st.users(id, hint, true)
		if len(users) == 0 {
			return nil, schemaNotFound(id)
		}
		versions := slices.DeleteFunc(f.copies(users), func(v Version) bool { return !s.visible(v.Subject) })
		slices.SortFunc(versions, bySubjectAndNumber)
		return versions, s.authorizeUsers(st, users)
	})
}

// Parse returns the parsed form of a version that a Session has returned.
func (s *Session) Parse(ctx context.Context, v Version) (*schema.Schema, error) {
	c := s.r.parser.get(ctx, v.Schema)
	if c.err != nil && !hasCode(c.err, TimedOut) && !hasCode(c.err, TooLarge) {
		return nil, Errorf(InvalidSchema, "The schema with ID %d cannot be parsed: %v", v.ID, c.err)
	}
	return c.schema, c.err
}

// Resolve returns the parsed schema that a key or value names.
func (s *Session) Resolve(ctx context.Context, f schema.Frame) (Version, *schema.Schema, error) {
	var v Version
	var err error
	if f.ByGUID {
		v, err = s.ByGUID(ctx, f.GUID)
	} else {
		v, err = s.ByID(ctx, int32(f.ID), "")
	}
	if err != nil {
		return Version{}, nil, err
	}
	parsed, err := s.Parse(ctx, v)
	return v, parsed, err
}

// Config returns the configuration of a subject, a context or, for "", the registry. If inherited is set, or for the
// registry, that includes the fields from wider scopes and the defaults.
func (s *Session) Config(ctx context.Context, scope string, inherited bool) (Config, error) {
	if err := s.authorizeScope(scope); err != nil {
		return nil, err
	}
	return read(ctx, s.r, func(st *state) (Config, error) {
		if inherited || scope == "" {
			return st.config(scope), nil
		}
		if st.configs[scope] == nil {
			return nil, Errorf(ConfigNotFound, "Subject '%s' does not have subject-level compatibility configured", scope)
		}
		return st.configs[scope], nil
	})
}

// Mode is Config for the mode.
func (s *Session) Mode(ctx context.Context, scope string, inherited bool) (Mode, error) {
	if err := s.authorizeScope(scope); err != nil {
		return "", err
	}
	return read(ctx, s.r, func(st *state) (Mode, error) {
		if at := s.r.route(); (inherited || scope == "") && at.exists() && !at.managed {
			return ReadOnly, nil
		} else if inherited || scope == "" {
			return st.mode(scope), nil
		}
		if st.modes[scope] == "" {
			return "", Errorf(ModeNotFound, "Subject '%s' does not have subject-level mode configured", scope)
		}
		return st.modes[scope], nil
	})
}

// authorizeScope authorizes reading a configuration or mode. Every user may read those that subjects inherit.
func (s *Session) authorizeScope(scope string) error {
	if isScope(scope) {
		return nil
	}
	return s.authorize(acl.Describe, scope)
}

// Skipped returns the records of _schemas that the registry ignores (R8). It requires Describe on the cluster.
func (s *Session) Skipped(ctx context.Context) ([]Skipped, error) {
	if err := s.authorizeCluster(acl.Describe); err != nil {
		return nil, err
	}
	return read(ctx, s.r, func(st *state) ([]Skipped, error) { return st.skipped(), nil })
}

// ClusterID returns the ID of the Kafka cluster.
func (s *Session) ClusterID() string { return s.r.o.Topics.Store().Image().ClusterID.String() }
