package consumer

import (
	"math"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/group/record"
)

// Stored accumulates a group's records during a load. The latest record of a key wins, and keys may come in any order.
// The zero value is ready to use.
type Stored struct {
	consumer *record.ConsumerValue
	target   *record.TargetValue
	members  map[string]*record.MemberValue
	targets  map[string]*record.MemberTargetValue
	currents map[string]*record.CurrentValue
	regexes  map[string]*record.RegexValue
}

// Apply applies a record; a nil value is a tombstone. It ignores kinds that do not belong to a consumer group. Errors:
// record.ErrRecord.
func (s *Stored) Apply(k record.Key, value []byte) error {
	switch k.Kind {
	case record.Consumer:
		return decodeSingle(&s.consumer, value)
	case record.Target:
		return decodeSingle(&s.target, value)
	case record.Member:
		return decodeKeyed(&s.members, k.Name, value)
	case record.MemberTarget:
		return decodeKeyed(&s.targets, k.Name, value)
	case record.Current:
		return decodeKeyed(&s.currents, k.Name, value)
	case record.Regex:
		return decodeKeyed(&s.regexes, k.Name, value)
	}
	return nil
}

// value is a pointer to a record's value.
type value[T any] interface {
	*T
	record.Value
}

func decodeSingle[T any, P value[T]](at *P, b []byte) error {
	if b == nil {
		*at = nil
		return nil
	}
	*at = new(T)
	return record.Decode(b, *at)
}

func decodeKeyed[T any, P value[T]](at *map[string]P, name string, b []byte) error {
	if b == nil {
		delete(*at, name)
		return nil
	}
	if *at == nil {
		*at = map[string]P{}
	}
	v := P(new(T))
	(*at)[name] = v
	return record.Decode(b, v)
}

// Exists reports whether the records describe a group that has not been deleted.
func (s *Stored) Exists() bool { return s.consumer != nil }

// Restore rebuilds the group from its records. Every member starts a new session of the given timeout.
func (s *Stored) Restore(l Limits, now time.Time, session time.Duration) *Group {
	g := New(l)
	g.epoch, g.subscriptions.hash = s.consumer.Epoch, s.consumer.MetadataHash
	if s.target != nil {
		g.assignments.targetEpoch = min(s.target.Epoch, g.epoch)
	}
	for id, v := range s.members {
		m := &Member{
			id: id, instance: v.Instance, rack: v.Rack, clientID: v.ClientID, clientHost: v.ClientHost,
			topics: slices.Compact(slices.Sorted(slices.Values(v.Topics))), regex: v.Regex, assignor: v.Assignor,
			rebalanceTimeout: time.Duration(v.RebalanceMs) * time.Millisecond, sessionTimeout: session, deadline: now.Add(session),
			classic: v.Classic,
		}
		if m.classic != nil {
			m.sessionTimeout = time.Duration(m.classic.SessionMs) * time.Millisecond
			m.deadline = now.Add(m.sessionTimeout)
			m.classic = validClassic(m.classic)
		}
		g.members.add(m)
	}
	for id, v := range s.targets {
		if g.members.byID[id] != nil {
			g.assignments.setTarget(id, flatten(v.Topics))
		}
	}
	for text, v := range s.regexes {
		if re, err := compileRegex(text, math.MaxInt64); err == nil { // an older release may have accepted a larger one
			re.topics, re.version = slices.Compact(slices.Sorted(slices.Values(v.Topics))), -1 // resolve it again
			g.subscriptions.regexes[text] = re
		}
	}
	for _, m := range g.members.sorted() {
		if v := s.currents[m.id]; v != nil {
			g.assignments.restore(m, v, now)
		}
		g.members.recount(m)
	}
	return g
}

// validClassic returns c, or nil if it has no assignor, which this package never writes.
func validClassic(c *record.ClassicInfo) *record.ClassicInfo {
	if len(c.Protocols) == 0 {
		return nil
	}
	return c
}

// epochs returns the stored assignment epoch of each partition that has one.
func epochs(all []record.TopicPartitions) map[TopicPartition]int32 {
	since := map[TopicPartition]int32{}
	for _, t := range all {
		for i, p := range t.Partitions {
			if len(t.Epochs) == len(t.Partitions) {
				since[TopicPartition{Topic: t.Topic, Partition: p}] = t.Epochs[i]
			}
		}
	}
	return since
}
