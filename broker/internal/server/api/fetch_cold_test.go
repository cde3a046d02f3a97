package api

import (
	"math"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/wire"
)

// The disk completes the reads of the second and later partitions only when all of them are in flight. A fetch that
// reads them in turn hangs, which the fixture reports.
func TestAFetchReadsItsColdPartitionsTogether(t *testing.T) {
	const partitions = 4
	for name, follower := range map[string]bool{"consumer": false, "follower": true} {
		t.Run(name, func(t *testing.T) {
			var armed atomic.Bool
			var seen sync.Map
			var count atomic.Int32
			together := make(chan struct{})
			f := newFixtureOn(t, disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
				if !armed.Load() || op != "read" || !strings.HasPrefix(name, "/d/t-") || path.Ext(name) != ".log" {
					return nil
				}
				if _, again := seen.LoadOrStore(name, true); !again {
					if n := count.Add(1); n == partitions {
						close(together)
					} else if n > 1 {
						<-together
					}
				}
				return nil
			}))
			topic, err := f.Topics.Create(t.Context(), topics.Spec{Name: "t", Partitions: partitions})
			if err != nil {
				t.Fatal(err)
			}
			in := wire.FetchRequestTopic{TopicID: wire.UUID(topic.ID)}
			for i := range int32(partitions) {
				p, _ := topic.Partition(i)
				fillBeyondCache(t, p)
				if follower {
					p.SetRole(partition.Role{Epoch: p.Epoch() + 1, Replicas: []int32{0, 1}, ISR: []int32{0, 1}, MinISR: 1})
				}
				in.Partitions = append(in.Partitions, wire.FetchRequestPartition{PartitionIndex: i, CurrentLeaderEpoch: int32(p.Epoch()),
					LastFetchedEpoch: -1, PartitionMaxBytes: 1 << 20})
			}
			req := &wire.FetchRequest{ReplicaID: -1, MaxBytes: 1 << 20, SessionEpoch: -1, Topics: []wire.FetchRequestTopic{in}}
			if follower {
				req.ReplicaID, req.SessionEpoch = 1, 0
				f.session.(*session).setIdentity(&Identity{Broker: true})
			}
			armed.Store(true)
			got := 0
			for _, topic := range f.fetchRecords(t, req).Topics {
				for _, p := range topic.Partitions {
					if len(p.Records) > 0 {
						got++
					}
				}
			}
			if got != partitions || count.Load() != partitions {
				t.Errorf("%d partitions have records, and %d were read from the disk", got, count.Load())
			}
		})
	}
}

func TestAFetchReadsOnlyWhatItSends(t *testing.T) {
	for name, c := range map[string]struct {
		kib  []int // of each partition's batch
		sent int
	}{
		"equal batches":  {[]int{15, 15, 15, 15, 15, 15, 15, 15}, 3},
		"one huge batch": {[]int{1, 60, 1, 1}, 3},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			topic, err := f.Topics.Create(t.Context(), topics.Spec{Name: "t", Partitions: len(c.kib)})
			if err != nil {
				t.Fatal(err)
			}
			in := wire.FetchRequestTopic{TopicID: wire.UUID(topic.ID)}
			for i, kib := range c.kib {
				p, _ := topic.Partition(int32(i))
				appendFlushed(t, p, make([]byte, kib<<10))
				in.Partitions = append(in.Partitions, wire.FetchRequestPartition{PartitionIndex: int32(i), CurrentLeaderEpoch: -1,
					LastFetchedEpoch: -1, PartitionMaxBytes: 1 << 20})
			}
			reads := func() int { s := f.engine.Stats(); return int(s.CachedReads + s.FileReads) }
			before, sent := reads(), 0
			// The fetch would hang if it waited for MinBytes.
			resp := f.fetchRecords(t, &wire.FetchRequest{ReplicaID: -1, MinBytes: 50 << 10, MaxBytes: 50 << 10, MaxWaitMs: math.MaxInt32,
				SessionEpoch: -1, Topics: []wire.FetchRequestTopic{in}})
			for _, p := range resp.Topics[0].Partitions {
				sent += min(len(p.Records), 1)
			}
			if got := reads() - before; sent != c.sent || got != sent {
				t.Errorf("sent %d batches after %d reads, want %d", sent, got, c.sent)
			}
		})
	}
}

// fetchRecords returns the response to a fetch with its records.
func (f *fixture) fetchRecords(t *testing.T, req *wire.FetchRequest) (resp wire.FetchResponse) {
	frame := listen.NewRequestBuffer(frameOf(13, req))
	defer frame.Release()
	var out listen.Out
	fetch, err := f.session.Serve(t.Context(), frame)
	if err == nil {
		err = fetch.Finish(t.Context(), &out)
	}
	bytes, flattenErr := out.Flatten()
	if err != nil || flattenErr != nil {
		t.Fatal(err, flattenErr)
	}
	decodeResponse(t, bytes, 13, &resp)
	return resp
}

// fillBeyondCache appends more batches than the engine tracks in memory, and writes them to the segment.
func fillBeyondCache(t *testing.T, p *partition.Partition) {
	for range 130 {
		appendFlushed(t, p, []byte("x"))
	}
	if _, err := p.Log().Verify(nil); err != nil {
		t.Fatal(err)
	}
}

func appendFlushed(t *testing.T, p *partition.Partition, value []byte) {
	var b batch.Builder
	b.Add(time.Now(), nil, value)
	flushed := partition.NewFuture()
	_, err := p.AppendLocal(b.Batch(), nil, flushed)
	if err == nil {
		err = flushed.Wait(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
}
