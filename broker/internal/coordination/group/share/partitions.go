package share

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/coordination/group/record"
	"github.com/streambus/streambus/broker/internal/coordination/share/state"
	"github.com/streambus/streambus/broker/internal/coordination/share/window"
)

// Unresolved is the start offset of a share partition until its leader applies share.auto.offset.reset.
const Unresolved int64 = -1

// Partitions holds the state of a group's share partitions. The zero value is empty.
type Partitions struct {
	// The values are immutable, because records that are still to be written share them.
	byTopic map[consumer.ID]map[int32]*record.ShareStateValue
}

func stateKey(topic consumer.ID, partition int32) record.Key {
	return record.Key{Kind: record.ShareState, Topic: topic, Partition: partition}
}

// put stores a state and returns its record.
func (p *Partitions) put(topic consumer.ID, partition int32, v record.ShareStateValue) consumer.Record {
	if p.byTopic == nil {
		p.byTopic = map[consumer.ID]map[int32]*record.ShareStateValue{}
	}
	if p.byTopic[topic] == nil {
		p.byTopic[topic] = map[int32]*record.ShareStateValue{}
	}
	p.byTopic[topic][partition] = &v
	return consumer.Record{Key: stateKey(topic, partition), Value: &v}
}

// create gives every partition of the named topics a state (H3). A topic without any starts at the given offset. A
// partition that was added to a known topic starts at 0.
func (p *Partitions) create(image *consumer.Image, names []string, start int64) (records []consumer.Record) {
	for _, name := range names {
		t, _ := image.Topic(name) // a missing topic has no partitions
		known, at := len(p.byTopic[t.ID]), start
		if known >= int(t.Partitions) {
			continue
		} else if known > 0 {
			at = 0
		}
		for i := range t.Partitions {
			if p.byTopic[t.ID][i] == nil {
				records = append(records, p.put(t.ID, i, record.ShareStateValue{LeaderEpoch: -1, LogEpoch: state.NoEpoch, Start: at}))
			}
		}
	}
	return records
}

// Open issues token, which must not be 0, and resolves the start offset if necessary. The result is valid once the
// record is durable. Errors: state.ErrNotFound, state.ErrFenced.
func (p *Partitions) Open(o state.Open, token state.Token) (state.Opened, consumer.Record, error) {
	was := p.byTopic[o.Topic][o.Partition]
	switch {
	case was == nil:
		return state.Opened{}, consumer.Record{}, state.ErrNotFound
	case o.LeaderEpoch < was.LeaderEpoch:
		return state.Opened{}, consumer.Record{},
			fmt.Errorf("%w: leader epoch %d is older than %d", state.ErrFenced, o.LeaderEpoch, was.LeaderEpoch)
	}
	v := *was
	v.LeaderEpoch, v.Token, v.Sequence = o.LeaderEpoch, int64(token), 0
	if v.Start == Unresolved {
		v.Start, v.LogEpoch = max(o.Start, 0), o.LeaderEpoch
	}
	opened := state.Opened{Token: token, State: state.State{LogEpoch: v.LogEpoch, Start: v.Start, Finished: v.Finished,
		Lost: v.Lost, Runs: v.Runs, DeadLetters: v.DeadLetters, Dropped: v.Dropped, LastDropped: v.LastDropped}}
	return opened, p.put(o.Topic, o.Partition, v), nil
}

// Save replaces a state, unless a later Save has. It returns the current record even then, because the write of that
// one may have failed. Errors: state.ErrNotFound, state.ErrFenced.
func (p *Partitions) Save(s state.Save) (consumer.Record, error) {
	was := p.byTopic[s.Topic][s.Partition]
	switch {
	case was == nil:
		return consumer.Record{}, state.ErrNotFound
	case was.Token == 0 || was.Token != int64(s.Token):
		return consumer.Record{}, state.ErrFenced
	}
	v := *was
	if s.Sequence > v.Sequence {
		v.Sequence, v.LogEpoch, v.Start, v.Finished, v.Lost, v.Runs = s.Sequence, s.LogEpoch, s.Start, s.Finished, s.Lost, s.Runs
		v.DeadLetters, v.Dropped, v.LastDropped = s.DeadLetters, s.Dropped, s.LastDropped
		v.Binding = 0
	}
	return p.put(s.Topic, s.Partition, v), nil
}

// Offset is the position of a group in one partition.
type Offset struct {
	consumer.TopicPartition
	Start       int64 // or Unresolved
	Finished    int64 // the number of finished offsets above Start
	LeaderEpoch int32 // the latest in which the share partition was opened, or -1
	Binding     int32 // of a reset; see record.ShareStateValue

	Retrying, Dead int64 // the numbers of offsets that wait for another attempt, and for their dead letters
	Lost           int64 // see state.State
	Failures       window.Failures
	Status         state.Status // the leader's latest, if Group.Offsets knows one
}

// Offsets returns the position in every partition, sorted by topic ID and partition.
func (p *Partitions) Offsets() (all []Offset) {
	for _, topic := range p.topics() {
		for _, i := range slices.Sorted(maps.Keys(p.byTopic[topic])) {
			v := p.byTopic[topic][i]
			o := Offset{TopicPartition: consumer.TopicPartition{Topic: topic, Partition: i},
				Start: v.Start, Finished: v.Finished, LeaderEpoch: v.LeaderEpoch, Lost: v.Lost,
				Failures: window.Failures{DeadLetters: v.DeadLetters, Dropped: v.Dropped, LastDropped: v.LastDropped}}
			o.Retrying, o.Dead = window.Failed(v.Runs)
			all = append(all, o)
		}
	}
	return all
}

// Reset sets start offsets, discards the delivery state above them and fences the leaders (H4). It ignores partitions
// that do not exist. The other partitions of a topic that is new to the group stay unresolved.
func (p *Partitions) Reset(image *consumer.Image, all []Offset) (records []consumer.Record) {
	for _, o := range all {
		if name, ok := image.Name(o.Topic); ok {
			records = append(records, p.create(image, []string{name}, Unresolved)...)
		}
		if was := p.byTopic[o.Topic][o.Partition]; was != nil {
			v := record.ShareStateValue{LeaderEpoch: was.LeaderEpoch, LogEpoch: state.NoEpoch, Start: o.Start, Binding: o.Binding}
			records = append(records, p.put(o.Topic, o.Partition, v))
		}
	}
	return records
}

// PendingReset returns a partition's start offset and its binding, if it was reset and no leader has saved it since.
func (p *Partitions) PendingReset(at consumer.TopicPartition) (Offset, bool) {
	v := p.byTopic[at.Topic][at.Partition]
	if v == nil || v.LogEpoch != state.NoEpoch || v.Start <= 0 {
		return Offset{}, false
	}
	return Offset{TopicPartition: at, Start: v.Start, Binding: v.Binding}, true
}

// PendingResets returns every PendingReset, in any order.
func (p *Partitions) PendingResets() (all []Offset) {
	for topic, partitions := range p.byTopic {
		for i := range partitions {
			if o, ok := p.PendingReset(consumer.TopicPartition{Topic: topic, Partition: i}); ok {
				all = append(all, o)
			}
		}
	}
	return all
}

// Delete removes the state of a topic. It returns no records if there is none.
func (p *Partitions) Delete(topic consumer.ID) []consumer.Record {
	records := p.tombstonesOf(topic)
	delete(p.byTopic, topic)
	return records
}

// Empty reports whether the group has no state for any topic.
func (p *Partitions) Empty() bool { return len(p.byTopic) == 0 }

func (p *Partitions) dropDeleted(image *consumer.Image) (records []consumer.Record) {
	for _, topic := range p.topics() {
		if _, exists := image.Name(topic); !exists {
			records = append(records, p.Delete(topic)...)
		}
	}
	return records
}

func (p *Partitions) tombstones() (records []consumer.Record) {
	for _, topic := range p.topics() {
		records = append(records, p.tombstonesOf(topic)...)
	}
	return records
}

func (p *Partitions) tombstonesOf(topic consumer.ID) (records []consumer.Record) {
	for _, i := range slices.Sorted(maps.Keys(p.byTopic[topic])) {
		records = append(records, consumer.Record{Key: stateKey(topic, i)})
	}
	return records
}

func (p *Partitions) topics() []consumer.ID {
	return slices.SortedFunc(maps.Keys(p.byTopic), func(a, b consumer.ID) int { return bytes.Compare(a[:], b[:]) })
}
