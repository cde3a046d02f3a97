package mirror

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"
)

// StateTopic is the compacted topic of the StreamBus cluster that holds the state. Keys and values are JSON, and a null
// value deletes its key. Readers skip unknown kinds and fields, so a later release may add them.
//
//	kind     other key fields           value
//	topic    name, failback             topicRecord
//	copy     name, partition            copyRecord
//	current  name                       currency
//	old      name of the sibling topic  oldCopy
//	reported name, topic                nanoseconds for which mirrors have reported a deletion; name is its date
//	offsets  cluster, name, topic       claim: the offsets that a mirror has committed for a group
//	moved    cluster, name              true: the group has consumed from the target
//	quota    cluster, name, quota       the value that was last mirrored; name is the entity
//	reversal cluster, name              reversal
//	handover cluster, name              the ID of a topic that Switch has fenced; here cluster is the target
//	opening  name, topic                an intent to open the topic; name is the process
//	lifting  name, topic                an intent to lift the fence of the source's topic
//	acl      cluster, acl               aclStatus
//	differs  cluster, name              []Check: the lasting differences; name is the mirror's selection
//
// cluster is the ID of the source, so that mirrors of several sources do not undo each other's work.
const StateTopic = "__streambus_mirror_state"

const (
	kindTopic    = "topic"
	kindCopy     = "copy"
	kindOldCopy  = "old"
	kindCurrency = "current"
	kindOffsets  = "offsets"
	kindMoved    = "moved"
	kindQuota    = "quota"
	kindReversal = "reversal"
	kindHandover = "handover"
	kindOpening  = "opening"
	kindLifting  = "lifting"
	kindReported = "reported"
	kindACL      = "acl"

	kindDifferences = "differs"
)

type stateKey struct {
	Kind      string `json:"kind"`
	Cluster   string `json:"cluster,omitempty"`
	Name      string `json:"name,omitempty"`
	Topic     string `json:"topic,omitempty"`
	Partition int32  `json:"partition,omitempty"`
	Failback  bool   `json:"failback,omitempty"`
	Quota     string `json:"quota,omitempty"`
	ACL       acl    `json:"acl,omitzero"`
}

// entry is a change to the state. A nil value deletes the key.
type entry struct {
	key   stateKey
	value any
}

// topicRecord binds one incarnation of a target topic to its source.
type topicRecord struct {
	TargetID      string   `json:"target_id"`
	SourceCluster string   `json:"source_cluster"`
	SourceID      string   `json:"source_id"`
	Inherited     bool     `json:"inherited,omitempty"` // the topic is older than its state
	Overrides     []string `json:"overrides,omitempty"` // settings that the mirror has set and may remove
	Diverged      string   `json:"diverged,omitempty"`  // kept because compaction may remove the evidence
	Registry      bool     `json:"registry,omitempty"`  // the source's built-in schema registry writes it

	// CutoverEnds are the target's end offsets, by partition, just before the last cutover; -1 if unknown. All records
	// below them came from the source. A mirror that ran beside a forced cutover may have added more.
	CutoverEnds []int64 `json:"cutover_ends,omitempty"`

	// Unfinished is set from just before a planned cutover opens the topic until it has made its last check.
	Unfinished bool `json:"unfinished,omitempty"`

	// Deleted is set once the source has deleted its topic.
	Deleted deletion `json:"deleted,omitzero"`

	// Retention has the limits that the mirror has removed from a copy that does not follow its source.
	Retention map[string]string `json:"retention,omitempty"`

	// Compared has the end offsets at which Reverse found the topic to be a prefix of its source.
	Compared []int64 `json:"compared,omitempty"`

	// Emptied has the source's end offsets when Reverse replaced the topic with an empty one.
	Emptied []int64 `json:"emptied,omitempty"`
}

// copyRecord is what audits have found out about one partition of one incarnation of a target topic.
type copyRecord struct {
	TargetID string `json:"target_id"`
	Proven   bool   `json:"proven,omitempty"` // it has passed an audit, and crossed gaps only under a lease since
	Stale    string `json:"stale,omitempty"`  // why it has failed one; kept because compaction may remove the evidence
}

// claim lists the offsets, by partition, that one process has committed for a group or is about to commit. It is written
// before the commit, so any other offset on the target is a consumer's, whenever the process dies.
type claim struct {
	Writer   string            `json:"writer"`
	TargetID string            `json:"target_id"`
	Offsets  map[int32][]int64 `json:"offsets"`

	at time.Time
}

// claimOverlap is how long before the newest claim those of other processes still count: their commits may land later.
const claimOverlap = 30 * time.Second

// state is what the records of StateTopic add up to.
type state struct {
	topics map[stateKey]topicRecord
	copies map[stateKey]copyRecord
	claims map[stateKey][]claim
	moved  map[stateKey]bool
	acls   map[stateKey]aclStatus

	oldCopies  map[stateKey]oldCopy
	quotas     map[stateKey]float64
	reversals  map[stateKey]reversal
	currencies map[stateKey]currency

	differences map[stateKey][]Check
	sources     map[string]bool // the clusters that topics have been mirrored from
	handovers   map[stateKey]string
	intended    map[stateKey]string
	reported    map[stateKey]time.Duration
}

func newState() *state {
	return &state{
		map[stateKey]topicRecord{}, map[stateKey]copyRecord{}, map[stateKey][]claim{}, map[stateKey]bool{}, map[stateKey]aclStatus{},
		map[stateKey]oldCopy{}, map[stateKey]float64{}, map[stateKey]reversal{}, map[stateKey]currency{},
		map[stateKey][]Check{}, map[string]bool{}, map[stateKey]string{}, map[stateKey]string{}, map[stateKey]time.Duration{},
	}
}

// apply adds one record, which was appended at a time.
func (s *state) apply(rawKey, value []byte, at time.Time) error {
	var key stateKey
	if err := json.Unmarshal(rawKey, &key); err != nil {
		return fmt.Errorf("key: %w", err)
	}
	switch key.Kind {
	case kindReported:
		return put(s.reported, key, value)
	case kindHandover:
		return put(s.handovers, key, value)
	case kindOpening, kindLifting:
		return put(s.intended, key, value)
	case kindTopic:
		err := put(s.topics, key, value)
		if r, ok := s.topics[key]; ok && !key.Failback {
			s.sources[r.SourceCluster] = true
		}
		return err
	case kindDifferences:
		return put(s.differences, key, value)
	case kindCopy:
		return put(s.copies, key, value)
	case kindOldCopy:
		return put(s.oldCopies, key, value)
	case kindQuota:
		return put(s.quotas, key, value)
	case kindReversal:
		return put(s.reversals, key, value)
	case kindCurrency:
		return put(s.currencies, key, value)
	case kindMoved:
		return put(s.moved, key, value)
	case kindACL:
		return put(s.acls, key, value)
	case kindOffsets:
		if value == nil {
			delete(s.claims, key)
			return nil
		}
		c := claim{at: at}
		if err := json.Unmarshal(value, &c); err != nil {
			return err
		}
		s.claims[key] = append(slices.DeleteFunc(s.claims[key], func(old claim) bool {
			return old.Writer == c.Writer || at.Sub(old.at) > claimOverlap
		}), c)
	}
	return nil
}

func put[V any](m map[stateKey]V, key stateKey, value []byte) error {
	if value == nil {
		delete(m, key)
		return nil
	}
	var v V
	if err := json.Unmarshal(value, &v); err != nil {
		return err
	}
	m[key] = v
	return nil
}

func topicKey(name string) stateKey { return stateKey{Kind: kindTopic, Name: name} }

// recordOf returns the record of a target topic's current incarnation, or nil.
func (s *state) recordOf(key stateKey, target *side) *topicRecord {
	r, ok := s.topics[key]
	if !ok || target == nil || target.id.String() != r.TargetID {
		return nil
	}
	return &r
}

func copyKey(id partitionID) stateKey {
	return stateKey{Kind: kindCopy, Name: id.topic, Partition: id.index}
}

// copyOf returns the record of a partition of t's current target topic.
func (s *state) copyOf(t *topic, index int32) (copyRecord, bool) {
	if r, ok := s.copies[copyKey(partitionID{t.name, index})]; ok && r.TargetID == t.target.id.String() {
		return r, true
	}
	return copyRecord{}, false
}

// unproven reports whether only an audit can tell that a copy lacks no tombstone or marker. One without a record may have
// been made by a release that had no audits.
func (s *state) unproven(t *topic, index int32) bool {
	r, ok := s.copyOf(t, index)
	return !r.Proven && (ok || t.compacted())
}

func offsetsKey(cluster, group, topic string) stateKey {
	return stateKey{Kind: kindOffsets, Cluster: cluster, Name: group, Topic: topic}
}

func movedKey(cluster, group string) stateKey {
	return stateKey{Kind: kindMoved, Cluster: cluster, Name: group}
}

func aclEntry(cluster string, a acl, status aclStatus) entry {
	e := entry{key: stateKey{Kind: kindACL, Cluster: cluster, ACL: a}}
	if status != "" {
		e.value = status
	}
	return e
}

// claimed returns the offsets that mirrors have claimed for a partition of one incarnation of the target topic.
func (s *state) claimed(key stateKey, target topicID, partition int32) (offsets []int64) {
	for _, c := range s.claims[key] {
		if c.TargetID == target.String() {
			offsets = append(offsets, c.Offsets[partition]...)
		}
	}
	return offsets
}

// groups returns the groups of a source that have mirrored offsets.
func (s *state) groups(cluster string) []string {
	names := map[string]bool{}
	for key := range s.claims {
		if key.Cluster == cluster {
			names[key.Name] = true
		}
	}
	return slices.Collect(maps.Keys(names))
}

func (s *state) aclsOf(cluster string) map[acl]aclStatus {
	statuses := map[acl]aclStatus{}
	for key, status := range s.acls {
		if key.Cluster == cluster {
			statuses[key.ACL] = status
		}
	}
	return statuses
}
