package replication

import (
	"testing"

	"github.com/streambus/streambus/wire"
)

func TestOnlyConsumersHastenTheHighWatermark(t *testing.T) {
	for _, consumers := range []bool{false, true} {
		p := &led{isr: []int32{1, 2, 3}, log: ledLog{end: 5}}
		s := NewSession[*led](1, &leader{all: []*led{p}})
		ack := &wire.FetchRequest{ReplicaID: 2, Topics: []wire.FetchRequestTopic{{Partitions: []wire.FetchRequestPartition{
			{FetchOffset: 5, PartitionMaxBytes: 100, HasConsumers: consumers},
		}}}}
		if first, second := s.Fetch(ack, nil), s.Fetch(ack, nil); first != consumers || second {
			t.Errorf("consumers %t: the acknowledgements wake the waiting fetch: %t, %t", consumers, first, second)
		}

		// The third replica has yet to acknowledge.
		var out wire.FetchResponse
		s.Fill(&out, new(leader), 100)
		s.AddHighWatermarks(&out)
		if len(out.Topics) > 0 || s.ConsumersWait() != consumers {
			t.Errorf("consumers %t: before the commit, sent %+v, and consumers wait: %t", consumers, out, s.ConsumersWait())
		}

		p.high = 5
		s.AddHighWatermarks(&out)
		if len(out.Topics) != 1 || s.ConsumersWait() {
			t.Errorf("consumers %t: after the commit, sent %+v, and consumers wait: %t", consumers, out, s.ConsumersWait())
		}
	}
}
