package share

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/group/record"
)

// Stored accumulates a group's records during a load. The latest record of a key wins, and keys may come in any order.
// The zero value is ready to use.
type Stored struct {
	values map[record.Key][]byte // the keys have no group
}

// Holds reports whether a record kind belongs to a share group.
func Holds(k record.Kind) bool {
	return k == record.Share || k == record.ShareMember || k == record.ShareState
}

// Apply applies a record of a kind that Holds accepts; a nil value is a tombstone.
func (s *Stored) Apply(k record.Key, value []byte) {
	k.Group = ""
	switch {
	case value == nil:
		delete(s.values, k)
	case s.values == nil:
		s.values = map[record.Key][]byte{k: bytes.Clone(value)}
	default:
		s.values[k] = bytes.Clone(value)
	}
}

// Restore rebuilds the group from its records. It returns nil if there is no group. The caller must call StartSessions.
// Errors: record.ErrRecord.
func (s *Stored) Restore() (*Group, error) {
	if _, exists := s.values[record.Key{Kind: record.Share}]; !exists {
		return nil, nil
	}
	g, _ := New()
	for k, b := range s.values {
		v := record.New(k.Kind)
		if err := record.Decode(b, v); err != nil {
			return nil, fmt.Errorf("record of kind %d: %w", k.Kind, err)
		}
		switch v := v.(type) {
		case *record.ShareValue:
			g.epoch, g.hash = v.Epoch, v.MetadataHash
		case *record.ShareMemberValue:
			topics := slices.Compact(slices.Sorted(slices.Values(v.Topics)))
			v.Topics = nil
			g.members[k.Name] = &member{ShareMemberValue: *v}
			g.subscribe(k.Name, topics)
		case *record.ShareStateValue:
			g.Partitions.put(k.Topic, k.Partition, *v)
		}
	}
	return g, nil
}

// StartSessions gives every member of a restored group a new session.
func (g *Group) StartSessions(now time.Time, t Timeouts) {
	for _, m := range g.members {
		m.epoch = g.epoch
		m.renew(now, t)
	}
}
