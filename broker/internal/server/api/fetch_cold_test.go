package api

import (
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
				if fillBeyondCache(t, p); follower {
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

// fetchRecords returns the response to a fetch with its records.
func (f *fixture) fetchRecords(t *testing.T, req *wire.FetchRequest) (resp wire.FetchResponse) {
	frame := listen.NewFrame(frameOf(13, req))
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
		var b batch.Builder
		b.Add(time.Now(), nil, []byte("x"))
		flushed := partition.NewFuture()
		_, err := p.AppendLocal(b.Batch(), nil, flushed)
		if err == nil {
			err = flushed.Wait(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if _, err := p.Log().Verify(nil); err != nil {
		t.Fatal(err)
	}
}
