package api

import (
	"errors"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
)

// The memory of a request for very many partitions is not pooled.
func TestLargeRequestsAreNotPooled(t *testing.T) {
	testenv.Slow(t)
	if testenv.Race {
		t.Skip("pools drop at random under the race detector")
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // each processor has its own pool, and a busy broker uses all of them
	f := newFixture(t)
	f.create(t, "t")
	for name, request := range map[string]func(partitions int) []byte{
		"produce": func(n int) []byte { return producingTo(n, batch.HeaderSize) },
		"fetch": func(n int) []byte {
			return frameOf(12, &wire.FetchRequest{ReplicaID: -1, SessionEpoch: -1, MaxBytes: 1,
				Topics: []wire.FetchRequestTopic{{Partitions: make([]wire.FetchRequestPartition, n)}}})
		},
	} {
		used := func() int {
			for range 5 { // pools drop items that go unused for two collections
				runtime.GC()
				for range 10 {
					if _, ok := f.do(t.Context(), request(1)); !ok {
						t.Fatal("closed")
					}
				}
			}
			var m runtime.MemStats
			runtime.ReadMemStats(&m)
			return int(m.HeapAlloc)
		}
		before := used()
		f.do(t.Context(), request(300_000))
		if kept := used() - before; kept > 4<<20 {
			t.Errorf("%s: %d MiB are kept", name, kept>>20)
		}
	}
}

// producingTo returns a produce request for a missing topic, with the given record bytes per partition.
func producingTo(partitions, records int) []byte {
	all := make([]wire.ProduceRequestPartition, partitions)
	for i := range all {
		all[i].Records = make([]byte, records)
	}
	return frameOf(9, &wire.ProduceRequest{Acks: 1, Topics: []wire.ProduceRequestTopic{{Partitions: all}}})
}

// A few partitions without batches get errors. Very many close the connection before a response is built.
func TestPartitionsWithoutBatches(t *testing.T) {
	f := newFixture(t)
	for _, c := range []struct {
		partitions, records int
		responded           bool
	}{{maxEmptyPartitions, 0, true}, {maxEmptyPartitions + 1, 0, false}, {maxEmptyPartitions + 1, batch.HeaderSize, true}} {
		out, ok := f.do(t.Context(), producingTo(c.partitions, c.records))
		if ok != c.responded || ok && len(out) < 20*c.partitions {
			t.Errorf("%d partitions with %d bytes each: responded %v, with %d bytes", c.partitions, c.records, ok, len(out))
		}
	}
}

// Too many elements, in any number of lists, close the connection before a response is built.
func TestTooManyElements(t *testing.T) {
	testenv.SkipSlowRace(t)
	f := newFixture(t)
	half := make([]int32, maxElements/2)
	for _, c := range []struct {
		version int16
		request wire.Message
	}{
		{2, &wire.ElectLeadersRequest{Topics: []wire.ElectLeadersRequestTopic{{Name: "a", Partitions: half},
			{Name: "b", Partitions: half}}}},
		{0, &wire.ListPartitionReassignmentsRequest{Topics: []wire.ListPartitionReassignmentsRequestTopic{{Name: "a",
			PartitionIndexes: make([]int32, maxElements)}}}},
		{0, &wire.DescribeTransactionsRequest{TransactionalIDs: slices.Repeat([]string{"some name"}, maxElements+1)}},
	} {
		frame := listen.NewRequestBuffer(frameOf(c.version, c.request))
		if _, err := f.session.Serve(t.Context(), frame); !errors.Is(err, wire.ErrBudget) ||
			!strings.Contains(err.Error(), "more than 1000000 elements") {
			t.Errorf("%v: %v", c.request.Key(), err)
		}
		frame.Release()
	}
	limit := &wire.ListPartitionReassignmentsRequest{Topics: []wire.ListPartitionReassignmentsRequestTopic{{Name: "a",
		PartitionIndexes: make([]int32, maxElements-1)}}}
	if _, ok := f.do(t.Context(), frameOf(0, limit)); !ok {
		t.Error("a request at the limit got no response")
	}
}
