package api

import (
	"testing"
	"testing/synctest"

	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/wire"
)

// Each partition's first append waits for its segment's space, which would let a group start without the others.
func TestOneRequestTakesOneFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 12
		syncs := make(chan string, 1000)
		f := newFixtureOn(t, disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
			if op == "sync" {
				syncs <- name
			}
			return nil
		}))
		if _, err := f.Topics.Create(t.Context(), topics.Spec{Name: "t", Partitions: partitions}); err != nil {
			t.Fatal(err)
		}
		req := &wire.ProduceRequest{Acks: -1, Topics: []wire.ProduceRequestTopic{{Name: []byte("t")}}}
		for i := range int32(partitions) {
			part := produceOf(-1, batch.Builder{}).m.(*wire.ProduceRequest).Topics[0].Partitions[0]
			part.PartitionIndex = i
			req.Topics[0].Partitions = append(req.Topics[0].Partitions, part)
		}
		synctest.Wait()
		before, resp := len(syncs), new(wire.ProduceResponse)
		f.call(t, 9, req, resp)
		for _, p := range resp.Topics[0].Partitions {
			if p.ErrorCode != wire.CodeNone {
				t.Fatal(p.ErrorCode)
			}
		}
		if n := len(syncs) - before; n != 1 {
			t.Errorf("%d batches took %d flushes", partitions, n)
		}
	})
}
