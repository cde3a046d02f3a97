package registry

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/streambus/streambus/wire/schema"
)

// state is the fold of the records of _schemas.
type state struct {
	subjects  map[string][]*entry      // by version number
	ids       map[idKey][]*entry       // by offset; the first owns the ID
	guids     map[schema.GUID][]*entry // by offset
	referrers map[versionKey][]*entry
	configs   map[string]Config
	modes     map[string]Mode

	highest  map[string]int32  // the highest ID that each context ever had
	marked   map[string]int32  // what the log has under marksKey
	unmarked bool              // compaction may remove the last trace of an ID above marked
	lost     losses            // for which IDs were skipped, in all clusters that have had the log
	seen     map[string]losses // by topic ID: what its cluster counted at its last skip

	spellings map[key][]string // of a key, whose last record is not a tombstone (R5)
	orphans   map[key]struct{} // deleted keys that still have such spellings; compaction would bring them back

	unreadable map[string]Skipped // by spelling; at most maxSkipped
	conflicts  map[*entry]struct{}
	versions   int
	bytes      int64
}

type idKey struct {
	context string
	id      int32
}

type versionKey struct {
	subject string
	number  int32
}

// entry is a version in the state. Queries return copies of the Version.
type entry struct {
	Version
	offset   int64
	conflict bool // another schema owns the ID, so queries omit this version
}

// Skipped is a record of _schemas that the registry ignores.
type Skipped struct {
	Offset int64  `json:"offset"`
	Key    string `json:"key"`
	Reason string `json:"reason"`
}

// maxSkipped bounds the unreadable records that the state remembers.
const maxSkipped = 1000

// recordOverhead estimates the memory of a key in the state's maps.
const recordOverhead = 128

func newState() *state {
	return &state{
		subjects: map[string][]*entry{}, ids: map[idKey][]*entry{}, guids: map[schema.GUID][]*entry{},
		referrers: map[versionKey][]*entry{}, configs: map[string]Config{}, modes: map[string]Mode{},
		highest: map[string]int32{}, marked: map[string]int32{}, spellings: map[key][]string{},
		orphans: map[key]struct{}{}, unreadable: map[string]Skipped{}, conflicts: map[*entry]struct{}{},
	}
}

// apply folds one record into the state.
func (s *state) apply(e event) {
	short := e.spelling[:min(len(e.spelling), 2*maxSubject)]
	delete(s.unreadable, short)
	if e.err != nil {
		if len(s.unreadable) < maxSkipped && !e.tombstone {
			s.unreadable[string([]byte(short))] = Skipped{e.offset, fmt.Sprintf("%.200s", short), fmt.Sprintf("%.200s", e.err)}
		}
		if e.version.ID > 0 {
			s.reserve(contextOf(e.key.subject), e.version.ID)
		}
		return
	}
	if e.key.kind == kindNoop {
		s.mark(e.marks.Highest)
		s.lost = s.lost.union(e.marks.losses)
		if e.spelling == marksKey {
			s.seen = e.marks.Seen
		}
		return
	}
	s.spell(e)
	subject := e.key.subject
	switch e.key.kind {
	case kindSchema:
		s.remove(subject, e.key.version, e)
		if !e.tombstone {
			s.insert(&entry{Version: e.version, offset: e.offset})
		}
	case kindConfig:
		s.bytes += configSize(e.config) - configSize(s.configs[subject])
		s.configs[subject] = e.config
		if e.tombstone {
			delete(s.configs, subject)
		}
	case kindMode:
		s.modes[subject] = e.mode
		if e.tombstone {
			delete(s.modes, subject)
		}
	case kindDeleteSubject:
		for _, v := range s.subjects[subject] {
			v.Deleted = v.Deleted || v.Number <= e.upTo
		}
	case kindClearSubject:
		if !e.tombstone {
			s.clear(subject)
		}
	}
}

func configSize(c Config) (n int64) {
	for field, value := range c {
		n += int64(64 + len(field) + len(value))
	}
	return n
}

// spell tracks the spellings of a record's key.
func (s *state) spell(e event) {
	known := s.spellings[e.key]
	switch at := slices.Index(known, e.spelling); {
	case at < 0 && !e.tombstone:
		known, s.bytes = append(known, e.spelling), s.bytes+int64(recordOverhead+len(e.spelling))
	case at >= 0 && e.tombstone:
		known, s.bytes = slices.Delete(known, at, at+1), s.bytes-int64(recordOverhead+len(e.spelling))
	}
	delete(s.orphans, e.key)
	s.spellings[e.key] = known
	if len(known) == 0 {
		delete(s.spellings, e.key)
	} else if e.tombstone {
		s.orphans[e.key] = struct{}{}
	}
}

// reserve keeps an ID from being assigned although no version has it.
func (s *state) reserve(context string, id int32) {
	s.highest[context] = max(s.highest[context], id)
	s.unmarked = s.unmarked || id > s.marked[context]
}

func (s *state) mark(marks map[string]int32) {
	if marks == nil {
		return
	}
	s.marked, s.unmarked = marks, false
	for context, id := range marks {
		s.highest[context] = max(s.highest[context], id)
	}
	for context, id := range s.highest {
		s.unmarked = s.unmarked || id > marks[context]
	}
}

func find(versions []*entry, number int32) (int, bool) {
	return slices.BinarySearchFunc(versions, number, func(v *entry, n int32) int { return cmp.Compare(v.Number, n) })
}

func (s *state) insert(v *entry) {
	id := idKey{v.context, v.ID}
	if users := s.ids[id]; len(users) > 0 {
		if owner := users[0].Schema; owner.identical(v.Schema) && owner.GUID == v.GUID {
			v.Schema = owner
		}
		s.setConflict(v, !users[0].interchangeable(v.Schema))
	}
	at, _ := find(s.subjects[v.Subject], v.Number)
	s.subjects[v.Subject] = slices.Insert(s.subjects[v.Subject], at, v)
	s.ids[id], s.guids[v.GUID] = append(s.ids[id], v), append(s.guids[v.GUID], v)
	for _, r := range v.References {
		s.referrers[v.target(r)] = append(s.referrers[v.target(r)], v)
	}
	s.highest[v.context] = max(s.highest[v.context], v.ID)
	s.versions, s.bytes = s.versions+1, s.bytes+v.size()
}

// remove drops a version, if it exists, because of the record e.
func (s *state) remove(subject string, number int32, e event) {
	at, found := find(s.subjects[subject], number)
	if !found {
		return
	}
	v := s.subjects[subject][at]
	id := idKey{v.context, v.ID}
	owner := s.ids[id][0].Schema
	unlink(s.subjects, subject, v)
	unlink(s.ids, id, v)
	unlink(s.guids, v.GUID, v)
	for _, r := range v.References {
		unlink(s.referrers, v.target(r), v)
	}
	s.setConflict(v, false)
	if users := s.ids[id]; len(users) > 0 && users[0].Schema != owner {
		for _, u := range users {
			s.setConflict(u, !users[0].interchangeable(u.Schema))
		}
	}
	if e.version.Schema == nil || e.version.ID != v.ID {
		s.reserve(v.context, v.ID)
	}
	s.versions, s.bytes = s.versions-1, s.bytes-v.size()
}

func unlink[K comparable](index map[K][]*entry, k K, v *entry) {
	list := index[k]
	if at := slices.Index(list, v); at >= 0 {
		list = slices.Delete(list, at, at+1)
	}
	index[k] = list
	if len(list) == 0 {
		delete(index, k)
	}
}

func (s *state) setConflict(v *entry, conflict bool) {
	v.conflict = conflict
	if conflict {
		s.conflicts[v] = struct{}{}
	} else {
		delete(s.conflicts, v)
	}
}

// clear drops the soft-deleted versions of a subject or a scope.
func (s *state) clear(scope string) {
	for _, subject := range s.within(scope) {
		for _, v := range slices.Clone(s.subjects[subject]) {
			if v.Deleted {
				s.remove(subject, v.Number, event{})
				s.orphans[key{kindSchema, subject, v.Number}] = struct{}{}
			}
		}
	}
}
