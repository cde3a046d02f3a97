package replication

import (
	"reflect"
	"slices"
	"testing"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// led is a partition of broker 1 whose records take one byte each.
type led struct {
	isr  []int32
	log  ledLog
	high batch.Offset
}

type ledLog struct {
	partition.History
	end batch.Offset
}

func (ledLog) StartOffset() batch.Offset { return 0 }
func (l ledLog) EndOffset() batch.Offset { return l.end }

func (p *led) Role() *partition.Role {
	return &partition.Role{Self: 1, Leader: 1, ISR: p.isr, MinISR: 2}
}
func (p *led) History() partition.History         { return p.log }
func (*led) Err() error                           { return nil }
func (p *led) HighWatermark() batch.Offset        { return p.high }
func (*led) Replicated() batch.Offset             { return 0 }
func (*led) ProducerSnapshot(batch.Offset) []byte { return nil }
func (*led) Erased() (engine.Erased, bool)        { return engine.Erased{}, false }

// leader is the Host and the Records of some partitions.
type leader struct{ all, ready []*led }

func (l *leader) Lookup(_ wire.UUID, index int32) (*led, error) { return l.all[index], nil }
func (*leader) CancelAwait(*led)                                {}
func (*leader) Code(error) wire.ErrorCode                       { return wire.CodeUnknownServerError }

func (*leader) RecordFetch(*led, partition.Position, partition.EligibleFunc) (*partition.Diverged, error) {
	return nil, nil
}

func (l *leader) Await(p *led, from batch.Offset) {
	if from < p.log.end && !slices.Contains(l.ready, p) {
		l.ready = append(l.ready, p)
	}
}

func (l *leader) TakeReady(int) (ready []*led) {
	ready, l.ready = l.ready, nil
	return ready
}

func (*leader) Read(p *led, _ batch.Epoch, from batch.Offset, maxBytes int) (int, batch.Offset, error) {
	size := min(int(p.log.end-from), maxBytes)
	return size, from + batch.Offset(size), nil
}

func TestPartitionsBelowMinISRAreSentFirst(t *testing.T) {
	healthy, below, member := []int32{1, 3}, []int32{1}, []int32{1, 2}
	l := &leader{all: []*led{
		{isr: healthy, log: ledLog{end: 150}}, {isr: healthy, log: ledLog{end: 1}},
		{isr: below, log: ledLog{end: 1000}}, {isr: below, log: ledLog{end: 200}}, {isr: below, log: ledLog{end: 5}},
		{isr: member, log: ledLog{end: 200}},
	}}
	topic := wire.FetchRequestTopic{}
	for index := range l.all {
		topic.Partitions = append(topic.Partitions,
			wire.FetchRequestPartition{PartitionIndex: int32(index), PartitionMaxBytes: 100, WindowBytes: 300})
	}
	s := NewSession[*led](1, l)
	s.Fetch(&wire.FetchRequest{ReplicaID: 2, Topics: []wire.FetchRequestTopic{topic}}, nil)
	var got [][]int32
	for len(l.ready) > 0 {
		var out wire.FetchResponse
		var sent []int32
		s.Fill(&out, l, 1000)
		for _, p := range out.Topics[0].Partitions {
			sent = append(sent, p.PartitionIndex)
		}
		got = append(got, sent)
	}
	// The others do not wait while partition 2 has used up its window.
	if want := [][]int32{{5, 4, 3}, {5, 3}, {2}, {2}, {2}, {0, 1}, {0}}; !reflect.DeepEqual(got, want) {
		t.Errorf("the responses have the partitions %v, want %v", got, want)
	}
}
