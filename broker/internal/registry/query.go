package registry

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/streambus/streambus/wire/schema"
)

// Filter selects versions by whether they are soft-deleted.
type Filter uint8

// The filters.
const (
	Live Filter = iota
	WithDeleted
	OnlyDeleted
)

func (f Filter) admits(v *entry) bool {
	return !v.conflict && (f == WithDeleted || v.Deleted == (f == OnlyDeleted))
}

// copies returns the versions that pass the filter.
func (f Filter) copies(entries []*entry) (out []Version) {
	for i, v := range entries {
		if f.admits(v) {
			out = append(slices.Grow(out, len(entries)-i), v.Version)
		}
	}
	return out
}

// without returns the versions that drop does not select. The result may share their memory, so it is read-only.
func without(versions []Version, drop func(Version) bool) []Version {
	if !slices.ContainsFunc(versions, drop) {
		return versions
	}
	return slices.DeleteFunc(slices.Clone(versions), drop)
}

func bySubjectAndNumber(a, b Version) int {
	return cmp.Or(strings.Compare(a.Subject, b.Subject), cmp.Compare(a.Number, b.Number))
}

// within returns the subjects that a subject, a context or the whole registry covers, in any order.
func (s *state) within(scope string) (subjects []string) {
	if !isScope(scope) {
		return []string{scope}
	}
	for subject := range s.subjects {
		if scope == "" || hasPrefix(subject, scope) {
			subjects = append(subjects, subject)
		}
	}
	return subjects
}

// has reports whether a subject has a version that passes the filter.
func (s *state) has(subject string, f Filter) bool {
	return slices.ContainsFunc(s.subjects[subject], f.admits)
}

// version returns a version by its number, which may be Latest.
func (s *state) version(subject string, number int32, f Filter) (Version, error) {
	versions := s.subjects[subject]
	if number == Latest {
		for _, v := range slices.Backward(versions) {
			if f.admits(v) {
				return v.Version, nil
			}
		}
	} else if at, found := find(versions, number); found && f.admits(versions[at]) {
		return versions[at].Version, nil
	}
	if !s.has(subject, f) {
		return Version{}, subjectNotFound(subject)
	}
	return Version{}, versionNotFound(number)
}

// alias returns the subject that a subject stands for. An alias of an alias is not followed.
func (s *state) alias(subject string) string {
	if c := s.configs[subject]; c[aliasField] != nil {
		return Qualify(contextOf(subject), c.text(aliasField))
	}
	return subject
}

// config returns a subject's configuration with all inherited fields.
func (s *state) config(subject string) Config {
	c := Config{LevelField: mustJSON(schema.Backward)}
	from := scopes(subject)
	for _, scope := range slices.Backward(from[:]) {
		c = c.with(s.configs[scope])
	}
	return c
}

// mode returns the mode that applies to a subject.
func (s *state) mode(subject string) (m Mode) {
	for _, scope := range scopes(subject) {
		if s.modes[scope] == ReadOnlyOverride {
			return ReadOnlyOverride
		}
		m = cmp.Or(m, s.modes[scope])
	}
	return cmp.Or(m, ReadWrite)
}

// users returns the versions with an ID. hint is a subject or a context, and may be empty. Contexts repeat IDs, so an
// unqualified subject selects the context in which it has the ID, with the default context first. Only a fresh state can
// tell that the default context lacks the ID or the subject's use of it, and clients cache a wrong schema for good.
func (s *state) users(id int32, hint string, fresh bool) []*entry {
	context, name := split(hint)
	own := s.ids[idKey{context, id}]
	matches := func(v *entry) bool { _, has := split(v.Subject); return name == "" || has == name }
	switch {
	case context != DefaultContext || slices.ContainsFunc(own, matches):
		return own
	case !fresh && (len(own) == 0 || len(s.highest) > 1):
		return nil
	}
	for _, context := range slices.Sorted(maps.Keys(s.highest)) {
		if users := s.ids[idKey{context, id}]; slices.ContainsFunc(users, matches) {
			return users
		}
	}
	return own
}

// reachable reports whether one of the versions, or a version that references one directly or indirectly, belongs to a
// subject that satisfies ok.
func (s *state) reachable(from []*entry, ok func(subject string) bool) bool {
	var seen map[*entry]bool
	for len(from) > 0 {
		if slices.ContainsFunc(from, func(v *entry) bool { return !v.conflict && ok(v.Subject) }) {
			return true
		}
		if seen == nil {
			seen = map[*entry]bool{}
		}
		var next []*entry
		for _, v := range from {
			for _, r := range s.referrers[versionKey{v.Subject, v.Number}] {
				if !seen[r] {
					seen[r], next = true, append(next, r)
				}
			}
		}
		from = next
	}
	return false
}

// skipped returns the ignored records by offset.
func (s *state) skipped() []Skipped {
	out := slices.Collect(maps.Values(s.unreadable))
	for v := range s.conflicts {
		owner := s.ids[idKey{v.context, v.ID}][0]
		out = append(out, Skipped{v.offset, string(key{kindSchema, v.Subject, v.Number}.encode()),
			fmt.Sprintf("ID %d belongs to a different schema: version %d of %s", v.ID, owner.Number, owner.Subject)})
	}
	slices.SortFunc(out, func(a, b Skipped) int { return cmp.Compare(a.Offset, b.Offset) })
	return out
}
