package registry

import (
	"crypto/md5"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/wire/schema"
)

// The operations of rpc.SchemaWrite. They are part of the inter-broker protocol.
const (
	opRegister      = "register"
	opDeleteVersion = "delete-version"
	opDeleteSubject = "delete-subject"
	opSetConfig     = "set-config"
	opDeleteConfig  = "delete-config"
	opSetMode       = "set-mode"
	opDeleteMode    = "delete-mode"
	opDeleteContext = "delete-context"
)

// change is the decision on a write. Without records, the state already is as requested.
type change struct {
	records []record
	result  rpc.SchemaResult
	audit   string // the message of the audit line
	details []any
}

func (c *change) set(k key, value []byte) { c.records = append(c.records, record{k.encode(), value}) }

// erase adds a tombstone for each spelling of a key (R5).
func (c *change) erase(s *state, k key) {
	for _, spelling := range s.spellings[k] {
		c.records = append(c.records, record{[]byte(spelling), nil})
	}
}

// maxRepairs bounds the orphaned keys that one write erases.
const maxRepairs = 1000

// withRepairs returns the records of a change, preceded by those that make the state survive compaction: the highest
// IDs (R1), and the tombstones that another registry has left out (R4).
func (s *state) withRepairs(records []record) []record {
	var c change
	if s.unmarked || slices.ContainsFunc(records, func(r record) bool { return r.value == nil }) {
		c.records = append(c.records, record{[]byte(marksKey), mustJSON(storedMarks{s.highest, s.lost, s.seen})})
	}
	for k := range s.orphans {
		c.erase(s, k)
		if len(c.records) > maxRepairs {
			break
		}
	}
	return append(c.records, records...)
}

// decide returns the change for any write but a registration.
func (s *state) decide(w rpc.SchemaWrite, maxBytes int64) (change, error) {
	adds := w.Op == opSetConfig && s.configs[w.Subject] == nil || w.Op == opSetMode && s.modes[w.Subject] == ""
	if adds && w.Subject != "" && s.bytes > maxBytes {
		return change{}, errFull(maxBytes)
	}
	if w.Op == opSetMode || w.Op == opDeleteMode {
		return s.decideMode(w)
	}
	if err := s.mode(w.Subject).permit(w.Subject, w.Import); err != nil {
		return change{}, err
	}
	switch w.Op {
	case opDeleteVersion:
		return s.decideDeleteVersion(w.Subject, w.Version, w.Permanent)
	case opDeleteSubject:
		return s.decideDeleteSubject(w.Subject, w.Permanent)
	case opSetConfig, opDeleteConfig:
		return s.decideConfig(w)
	case opDeleteContext:
		return s.decideDeleteContext(w.Subject)
	}
	return change{}, fmt.Errorf("the leader of _schemas does not know the operation %.40q; upgrade it", w.Op)
}

func (s *state) decideDeleteVersion(subject string, number int32, permanent bool) (change, error) {
	filter := WithDeleted
	if number == Latest && !permanent {
		filter = Live
	}
	v, err := s.version(subject, number, filter)
	switch {
	case err != nil:
		return change{}, err
	case v.Deleted && !permanent:
		return change{}, Errorf(VersionSoftDeleted,
			"Subject '%s' Version %d was soft deleted. Set permanent=true to delete it permanently.", subject, v.Number)
	}
	if err := s.checkUnreferenced(v, permanent, ""); err != nil {
		return change{}, err
	}
	if !v.Deleted && permanent {
		return change{}, Errorf(VersionNotSoftDeleted,
			"Subject '%s' Version %d was not deleted first before being permanently deleted.", subject, v.Number)
	}
	c := change{result: rpc.SchemaResult{Versions: []int32{v.Number}}, audit: "schema version deleted",
		details: []any{"version", v.Number, "id", v.ID, "permanent", permanent}}
	if k := (key{kindSchema, subject, v.Number}); permanent {
		c.erase(s, k)
	} else {
		v.Deleted = true
		c.set(k, encodeVersion(v))
		for _, other := range s.ids[idKey{v.context, v.ID}] {
			if other.conflict { // it would now have the earliest record, and so own the ID
				c.set(key{kindSchema, other.Subject, other.Number}, encodeVersion(other.Version))
			}
		}
	}
	return c, nil
}

func (s *state) decideDeleteSubject(subject string, permanent bool) (change, error) {
	all := s.subjects[subject]
	switch live := slices.ContainsFunc(all, func(v *entry) bool { return !v.Deleted }); {
	case len(all) == 0:
		return change{}, subjectNotFound(subject)
	case !live && !permanent:
		return change{}, Errorf(SubjectSoftDeleted,
			"Subject '%s' was soft deleted. Set permanent=true to delete it permanently.", subject)
	}
	var c change
	for _, v := range all {
		if v.Deleted && !permanent {
			continue
		}
		if err := s.checkUnreferenced(v.Version, permanent, subject); err != nil {
			return change{}, err
		}
		if !v.Deleted && permanent {
			return change{}, Errorf(SubjectNotSoftDeleted,
				"Subject '%s' was not deleted first before being permanently deleted.", subject)
		}
		c.result.Versions = append(c.result.Versions, v.Number)
		if permanent {
			c.erase(s, key{kindSchema, subject, v.Number})
		}
	}
	if k := (key{kind: kindDeleteSubject, subject: subject}); permanent {
		c.erase(s, k)
	} else { // it covers the soft-deleted versions too, because compaction removes an earlier such record
		c.set(k, mustJSON(storedDeletion{subject, all[len(all)-1].Number}))
	}
	c.erase(s, key{kind: kindConfig, subject: subject})
	if s.modes[subject] != Import { // an import goes on after it has copied a deletion
		c.erase(s, key{kind: kindMode, subject: subject})
	}
	c.audit, c.details = "schema subject deleted", []any{"versions", len(c.result.Versions), "permanent", permanent}
	return c, nil
}

// checkUnreferenced returns an error if a version outside the subject except still needs v (R10). A soft-deleted
// version is readable by ID, so it needs its references until it is deleted permanently. An import may copy
// the soft deletion of a referenced version, which other registries allow.
func (s *state) checkUnreferenced(v Version, permanent bool, except string) error {
	if !permanent && s.mode(v.Subject) == Import {
		return nil
	}
	for _, r := range s.referrers[versionKey{v.Subject, v.Number}] {
		if r.Subject == except || r.Deleted && !permanent {
			continue
		}
		remedy := "Delete that schema first."
		if r.Deleted {
			remedy = "That schema is soft-deleted; delete it permanently first."
		}
		return Errorf(Referenced, "One or more references exist to version %d of '%s', such as the schema with ID %d. %s",
			v.Number, v.Subject, r.ID, remedy)
	}
	return nil
}

// decideDeleteContext removes the record that announces an empty context. Its IDs stay reserved (R1).
func (s *state) decideDeleteContext(scope string) (change, error) {
	if slices.ContainsFunc(s.within(scope), func(subject string) bool { return contextOf(subject) == contextOf(scope) }) {
		return change{}, Errorf(ContextNotEmpty, "The specified context '%s' is not empty. Delete its subjects permanently first.",
			contextOf(scope))
	}
	c := change{audit: "schema context deleted"}
	c.erase(s, key{kind: kindContext, subject: contextOf(scope)})
	return c, nil
}

func (s *state) decideConfig(w rpc.SchemaWrite) (change, error) {
	k, old := key{kind: kindConfig, subject: w.Subject}, s.configs[w.Subject]
	if w.Op == opDeleteConfig {
		if old == nil && w.Subject != "" {
			return change{}, subjectNotFound(w.Subject)
		}
		c := change{result: rpc.SchemaResult{Value: string(mustJSON(s.config(w.Subject)))}, audit: "schema configuration deleted"}
		c.erase(s, k)
		return c, nil
	}
	var update Config
	if err := json.Unmarshal([]byte(w.Value), &update); err != nil {
		return change{}, Errorf(InvalidConfig, "The configuration is invalid: %v", err)
	}
	c := change{audit: "schema configuration changed", details: []any{"config", w.Value}}
	if next := old.with(update); !sameConfig(old, next) {
		c.set(k, mustJSON(next))
	}
	return c, nil
}

func sameConfig(a, b Config) bool { return maps.EqualFunc(a, b, slices.Equal) }

func (s *state) decideMode(w rpc.SchemaWrite) (change, error) {
	var next storedMode
	if w.Op == opSetMode && (json.Unmarshal([]byte(w.Value), &next) != nil || !next.Mode.valid()) {
		return change{}, Errorf(InvalidMode, "Invalid mode. Use READWRITE, READONLY, READONLY_OVERRIDE or IMPORT.")
	}
	k, old := key{kind: kindMode, subject: w.Subject}, s.modes[w.Subject]
	if (next.Mode == Import || s.mode(w.Subject) == Import) && !w.Import {
		return change{}, Import.permit(w.Subject, false)
	}
	if w.Op == opDeleteMode {
		if old == "" && w.Subject != "" {
			return change{}, subjectNotFound(w.Subject)
		}
		c := change{result: rpc.SchemaResult{Value: string(mustJSON(storedMode{s.mode(w.Subject)}))}, audit: "schema mode deleted"}
		c.erase(s, k)
		return c, nil
	}
	if next.Mode == Import && s.mode(w.Subject) != Import && !w.Force &&
		slices.ContainsFunc(s.within(w.Subject), func(subject string) bool { return s.has(subject, Live) }) {
		return change{}, Errorf(NotPermitted, "Cannot import since found existing subjects. Set force=true to import beside them.")
	}
	c := change{audit: "schema mode changed", details: []any{"mode", next.Mode}}
	if next.Mode != old {
		c.set(k, mustJSON(next))
	}
	return c, nil
}

// basis is the part of the state that a registration is examined against. The examination runs parsers, so it happens
// outside the writer's lock, and is repeated if the basis has changed meanwhile.
type basis struct {
	mode       Mode
	config     Config
	versions   []Version // of the subject, also the soft-deleted ones
	references []Version // the zero Version for one that does not exist
	owner      *Schema   // of the requested ID, if any
	next       int64     // the number of the subject's next version
}

func (s *state) basis(v Version) basis {
	b := basis{mode: s.mode(v.Subject), config: s.config(v.Subject), versions: WithDeleted.copies(s.subjects[v.Subject]),
		next: s.next(v.Subject)}
	if latest := b.template(v.Schema); latest != nil {
		v.Schema = latest
	}
	for _, r := range v.References {
		filter := WithDeleted
		if r.Version == Latest {
			filter = Live
		}
		to, _ := s.version(v.target(r).subject, r.Version, filter)
		b.references = append(b.references, to)
	}
	if users := s.ids[idKey{v.context, v.ID}]; len(users) > 0 && v.ID > 0 {
		b.owner = users[0].Schema
	}
	return b
}

// template returns the schema whose text and references a request with only metadata or rules takes, or nil. A request
// with none of the three is a mistake, such as an empty file, and must not succeed as the latest version.
func (b basis) template(request *Schema) *Schema {
	if b.mode == Import || !request.blank() || request.Metadata == nil && request.RuleSet == nil {
		return nil
	}
	for _, v := range slices.Backward(b.versions) {
		if !v.Deleted {
			return v.Schema
		}
	}
	return nil
}

func (s *state) next(subject string) int64 {
	if versions := s.subjects[subject]; len(versions) > 0 {
		return int64(versions[len(versions)-1].Number) + 1
	}
	return 1
}

func (b basis) equal(o basis) bool {
	return b.mode == o.mode && sameConfig(b.config, o.config) && slices.Equal(b.versions, o.versions) &&
		slices.Equal(b.references, o.references) && b.owner == o.owner && b.next == o.next
}

// decideRegister returns the change that adds an examined version. It assigns the number, the ID and the GUID, unless
// the version has them.
func (s *state) decideRegister(v Version, maxBytes int64) (change, error) {
	if s.bytes+v.size() > maxBytes {
		return change{}, errFull(maxBytes)
	}
	next := s.next(v.Subject)
	switch _, taken := find(s.subjects[v.Subject], v.Number); {
	case v.Number == 0 && next > math.MaxInt32:
		return change{}, Errorf(NotPermitted, "Subject '%s' has used its last version number.", v.Subject)
	case v.Number == 0:
		v.Number = int32(next)
	case taken:
		return change{}, Errorf(NotPermitted, "Version %d of '%s' exists with another schema or ID.", v.Number, v.Subject)
	case int64(v.Number) != next && s.mode(v.Subject) != Import:
		return change{}, Errorf(InvalidSchema, "Version %d is not the next version of '%s', which is %d.", v.Number, v.Subject, next)
	}
	if err := s.identify(&v); err != nil {
		return change{}, err
	}
	value := encodeVersion(v)
	c := change{result: rpc.SchemaResult{Value: string(value)}, audit: "schema registered",
		details: []any{"version", v.Number, "id", v.ID, "type", v.Type}}
	if k := (key{kind: kindContext, subject: v.context}); v.context != DefaultContext && s.spellings[k] == nil {
		c.set(k, mustJSON(storedContext{Tenant: "default", Context: v.context}))
	}
	c.set(key{kindSchema, v.Subject, v.Number}, value)
	return c, nil
}

func errFull(maxBytes int64) error {
	return Errorf(TooLarge, "The registry has reached its limit of %d MiB. Delete unused subjects permanently.", maxBytes>>20)
}

// identify gives a version its ID and GUID. An identical schema of the context shares them.
func (s *state) identify(v *Version) error {
	if users := s.ids[idKey{v.context, v.ID}]; v.ID > 0 && len(users) > 0 {
		v.Schema = users[0].Schema // the examination found it equal
		return nil
	}
	guid := v.GUID
	if guid == (schema.GUID{}) {
		guid = v.digest()
	}
	// The digest does not cover the format, and MD5 collisions can be constructed.
	for len(s.guids[guid]) > 0 && !s.guids[guid][0].identical(v.Schema) {
		guid = md5.Sum(guid[:])
	}
	v.Schema = &Schema{Type: v.Type, Text: v.Text, References: v.References, Metadata: v.Metadata, RuleSet: v.RuleSet,
		GUID: guid, context: v.context}
	if v.ID > 0 {
		return nil
	}
	for _, other := range s.guids[guid] {
		if other.context == v.context && !other.conflict && other.ID > 0 && other.identical(v.Schema) {
			v.ID = other.ID
			return nil
		}
	}
	if s.lastID(v.context) == math.MaxInt32 {
		return Errorf(NotPermitted, "The context '%s' has used its last schema ID. Use another context.", v.context)
	}
	v.ID = s.lastID(v.context) + 1
	return nil
}
