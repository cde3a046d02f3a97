package replication

import (
	"bytes"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
)

// covering is a response for partition 0 that covers [from, next) of the leader's log.
func covering(from, next int64, records ...[]byte) wire.FetchResponsePartition {
	p := response(0, 5, 0, records...)
	p.Tags.Covers = wire.OffsetRange{From: from, Next: next}
	return p
}

// wantFetch checks partition 0 in the next fetch. An offset of -1 means that the fetch omits it.
func (f *follower) wantFetch(offset int64, window int32) {
	f.t.Helper()
	synctest.Wait()
	f.fetcher.acknowledgeFlushed()
	got := wire.FetchRequestPartition{FetchOffset: -1}
	for _, topic := range f.fetcher.request().Topics {
		for _, p := range topic.Partitions {
			if p.PartitionIndex == 0 {
				got = p
			}
		}
	}
	if got.FetchOffset != offset || got.WindowBytes != window {
		f.t.Fatalf("the fetch has offset %d and window %d, want %d and %d", got.FetchOffset, got.WindowBytes, offset, window)
	}
}

// TestPipelinedAcknowledgements checks that the follower acknowledges each response when it is flushed, and not before,
// while later ones are still being flushed.
func TestPipelinedAcknowledgements(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var gated atomic.Bool
		gate := make(chan struct{})
		f := newFollower(t, disk.Inject(disk.NewMem(), func(op disk.Op, _ string) error {
			if op == "sync" && gated.Load() {
				<-gate
			}
			return nil
		}))
		defer close(gate)
		f.manager.shared.PartitionBytes = 1000
		f.wantFetch(0, 0)
		f.apply(covering(0, 1, batchAt(0, 5)))
		time.Sleep(time.Second) // for the engine's own flushes
		f.wantFetch(1, 4000)

		gated.Store(true)
		f.deliver(covering(1, 2, batchAt(1, 5)))
		f.wantFetch(-1, 0)
		f.deliver(covering(2, 3, batchAt(2, 5)))
		f.wantFetch(-1, 0)
		for end := int64(2); end <= 3; end++ {
			for synctest.Wait(); f.partitions[0].Log().FlushedEnd() < batch.Offset(end); synctest.Wait() {
				gate <- struct{}{}
			}
			f.wantFetch(end, 4000)
		}
	})
}

// TestProbeWaitsForFlush checks F5. A probe from the flushed end would hide the unflushed tail from the leader's
// divergence check.
func TestProbeWaitsForFlush(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var gated atomic.Bool
		gate := make(chan struct{})
		f := newFollower(t, disk.Inject(disk.NewMem(), func(op disk.Op, _ string) error {
			if op == "sync" && gated.Load() {
				<-gate
			}
			return nil
		}))
		flush := sync.OnceFunc(func() { close(gate) })
		defer flush()
		f.manager.shared.PartitionBytes = 1000
		f.wantFetch(0, 0)
		f.apply(covering(0, 1, batchAt(0, 5)))
		time.Sleep(time.Second) // for the engine's own flushes
		f.wantFetch(1, 4000)

		gated.Store(true)
		f.deliver(covering(1, 2, batchAt(1, 5)))
		f.fetcher.disconnect()
		f.wantFetch(-1, 0)
		flush()
		f.wantFetch(2, 0)
	})
}

// TestResponseAfterADroppedOne checks F4. The engine accepts gaps between batches, so the follower itself must
// distinguish a dropped response from a compacted range.
func TestResponseAfterADroppedOne(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFollower(t, disk.NewMem())
		f.manager.shared.PartitionBytes = 1000
		f.apply(covering(0, 5, batchAt(0, 5))) // offsets 1 to 4 are compacted away
		f.apply(covering(5, 6, batchAt(5, 5)))
		f.wantFetch(6, 4000)

		corrupt := batchAt(6, 5)
		corrupt[len(corrupt)-1]++
		f.apply(covering(6, 7, corrupt))
		f.apply(covering(7, 8, batchAt(7, 5)))
		f.wantOffsets(0, 6, 0)
		f.wantFetch(-1, 0)
		time.Sleep(f.manager.shared.Backoff)
		f.releaseDelayed()
		f.wantFetch(6, 0)

		f.apply(covering(8, 9, batchAt(8, 5))) // the leader sent it before it rewound
		f.wantFetch(6, 0)
		f.apply(covering(6, 8, batchAt(6, 5), batchAt(7, 5)))
		f.wantFetch(8, 4000)
		f.fetcher.disconnect() // a new connection
		f.wantFetch(8, 0)
	})
}

// TestBufferReturnsToTheBudget checks that a response buffer is reused only after the engine has released every batch
// in it, even if one batch is rejected.
func TestBufferReturnsToTheBudget(t *testing.T) {
	t.Parallel()
	f := newFollower(t, disk.NewMem())
	budget := memory.NewBudget(512 << 10)
	var run []byte
	for offset := range batch.Offset(3) {
		var b batch.Builder
		b.Add(time.UnixMilli(1), nil, bytes.Repeat([]byte{byte(offset)}, 100<<10))
		stamped := b.Batch()
		stamped.Stamp(offset, 5)
		run = append(run, stamped...)
	}
	run[len(run)-1]++
	buf := newBuffer(budget, len(run))
	if newBuffer(budget, 1) != nil {
		t.Fatal("a buffer exceeds the budget")
	}
	in := response(0, 5, 0)
	in.Records = buf.memory.B[:copy(buf.memory.B, run)]
	response := wire.FetchResponse{Topics: []wire.FetchResponseTopic{{TopicID: wire.UUID(topic),
		Partitions: []wire.FetchResponsePartition{in}}}}
	if err := f.fetcher.handleResponse(&response, buf); err != nil {
		t.Fatal(err)
	}
	buf.Release()
	testenv.Eventually(t, "the buffer is released", func() bool { return budget.Free() == budget.Size() })

	reused := newBuffer(budget, len(run))
	defer reused.Release()
	clear(reused.memory.B)
	log := f.partitions[0].Log()
	testenv.Eventually(t, "two batches are flushed", func() bool { return log.FlushedEnd() == 2 })
	span, err := log.Read(0, 2, len(run))
	if err != nil {
		t.Fatal(err)
	}
	defer span.Release()
	if got, err := span.AppendTo(nil); err != nil || !bytes.Equal(got, run[:len(run)/3*2]) {
		t.Errorf("the log has %d bytes that differ from the response, %v", len(got), err)
	}
}
