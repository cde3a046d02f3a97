package api

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/timing"
	"github.com/streambus/streambus/wire"
)

// startProduce starts a request with some batches for topic t, and lets it run until it is blocked.
func (f *fixture) startProduce(t *testing.T, acks int16, batches int) listen.Pending {
	t.Helper()
	req := produceOf(acks, batch.Builder{}).m.(*wire.ProduceRequest)
	req.Topics[0].Partitions = slices.Repeat(req.Topics[0].Partitions, batches)
	p, err := f.session.Serve(t.Context(), listen.NewRequestBuffer(frameOf(9, req)))
	if err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
	return p
}

// sendSlowly finishes a response for a client that takes some time to read it.
func sendSlowly(t *testing.T, p listen.Pending, takes time.Duration) {
	t.Helper()
	var o listen.Out
	if err := p.Finish(t.Context(), &o); err != nil {
		t.Fatal(err)
	}
	time.Sleep(takes)
	o.Discard()
}

// wantPhases checks the number of timed requests, and their whole seconds in the queue, flush, replication and response.
func (f *fixture) wantPhases(t *testing.T, requests uint64, seconds [4]int) {
	t.Helper()
	all := &f.Requests.Produce
	for i, h := range []*timing.Histogram{&all.Queue, &all.Flush, &all.Replication, &all.Response} {
		if got := h.Snapshot(); got.Count != requests || int(got.Sum.Round(time.Second).Seconds()) != seconds[i] {
			t.Errorf("phase %d has %d requests and %v; want %d and %ds", i, got.Count, got.Sum, requests, seconds[i])
		}
	}
}

// A held flush counts as flush time for its own request, and as queue time for the next.
func TestPhasesOfHeldFlush(t *testing.T) {
	for _, acks := range []int16{1, -1} {
		synctest.Test(t, func(t *testing.T) {
			var gate flushGate
			f := newFixtureOn(t, gate.disk())
			f.create(t, "t")
			release := gate.hold()
			first := f.startProduce(t, acks, 3)
			time.Sleep(time.Second)
			second := f.startProduce(t, acks, 1)
			time.Sleep(2 * time.Second)
			release()
			sendSlowly(t, first, 0)
			f.wantPhases(t, 1, [4]int{0, 3, 0, 0})
			sendSlowly(t, second, 0)
			f.wantPhases(t, 2, [4]int{2, 3, 0, 0})
		})
	}
}

func TestPhasesOfHeldFollowerAndSlowClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		_, p := f.replicated(t, topics.Spec{Name: "t", Partitions: 1})
		pending := f.startProduce(t, -1, 2)
		time.Sleep(time.Second)
		f.startProduce(t, -1, 1) // a later flush of the partition must not count for the first request
		time.Sleep(time.Second)
		at := partition.Position{Broker: 1, Epoch: p.Epoch(), LastEpoch: p.Epoch(), End: 3}
		diverged, err := partition.Leader{Partition: p}.RecordFetch(at, func(int32, int64) bool { return true })
		if diverged != nil || err != nil {
			t.Fatal(diverged, err)
		}
		sendSlowly(t, pending, 5*time.Second)
		f.wantPhases(t, 1, [4]int{0, 0, 2, 5})
	})
}

func TestFailedProduceHasNoPhases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.create(t, "t")
		const invalidAcks = 2
		sendSlowly(t, f.startProduce(t, invalidAcks, 1), time.Second)
		f.wantPhases(t, 0, [4]int{})
	})
}
