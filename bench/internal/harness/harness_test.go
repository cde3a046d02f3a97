//go:build linux

package harness

import (
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

func batchOf(records int) batch.Batch {
	var b batch.Builder
	for range records {
		b.Add(time.UnixMilli(1), nil, []byte("value"))
	}
	return b.Batch()
}

// A broker acknowledges a repeated sequence number without writing the batch, which would inflate its throughput.
func TestIdempotentSequencesAreContiguous(t *testing.T) {
	const partitions, records = 6, 4
	requests, next := Idempotent(ProducerID{id: 7}, "t", partitions, 5, 3, batchOf(records)), map[int32]batch.Sequence{}
	for range 6 {
		var req wire.ProduceRequest
		_, body, err := wire.DecodeRequestHeader(requests()[wire.SizePrefixBytes:])
		if err == nil {
			err = wire.Decode(&req, produceVersion, body)
		}
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range req.Topics[0].Partitions {
			b := batch.Batch(p.Records)
			if err := b.Check(); err != nil || b.ProducerID() != 7 || b.BaseSequence() != next[p.PartitionIndex] {
				t.Fatalf("partition %d: producer %d, sequence %d, want %d: %v", p.PartitionIndex, b.ProducerID(),
					b.BaseSequence(), next[p.PartitionIndex], err)
			}
			next[p.PartitionIndex] += records
		}
	}
	for p := range int32(partitions) {
		if next[p] != 3*records {
			t.Errorf("partition %d got %d records, want three batches", p, next[p])
		}
	}
}

func TestProducerLimitsRequestsInFlightAndStopsAtAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		received, acked, done := make(chan struct{}, 10), 0, make(chan error)
		go func() {
			for _, err := ReadFrame(server, nil); err == nil; _, err = ReadFrame(server, nil) {
				received <- struct{}{}
			}
		}()
		go func() {
			p := Producer{Requests: Prebuilt("t", 0, batchOf(1)), InFlight: 2}
			done <- p.Run(NewConn(client), func() (time.Time, bool) { return time.Now(), true },
				func(time.Duration) { acked++ })
		}()
		for i, code := range []wire.ErrorCode{wire.CodeNone, wire.CodeCorruptMessage} {
			synctest.Wait()
			if len(received) != 2+i {
				t.Errorf("%d requests were sent after %d responses", len(received), i)
			}
			resp := &wire.ProduceResponse{Topics: []wire.ProduceResponseTopic{{Partitions: []wire.ProduceResponsePartition{{ErrorCode: code}}}}}
			if _, err := server.Write(wire.AppendResponseFrame(nil, 0, resp, produceVersion)); err != nil {
				t.Fatal(err)
			}
		}
		if err := <-done; err == nil || !strings.Contains(err.Error(), wire.CodeCorruptMessage.String()) || acked != 1 {
			t.Errorf("%d requests were acknowledged: %v", acked, err)
		}
	})
}

func TestOnlySimultaneousStallsExplainARequest(t *testing.T) {
	between := func(from, to int64) span { return span{time.Unix(to, 0), time.Duration(to-from) * time.Second} }
	for want, stalls := range map[time.Duration][]span{
		0:   {between(0, 99), between(200, 900)},
		30:  {between(50, 110), between(180, 250)},
		50:  {between(110, 150), between(120, 160)},
		100: {between(0, 300)},
	} {
		if got := between(100, 200).within(stalls); got != want*time.Second {
			t.Errorf("%v cover %v, want %d s", stalls, got, want)
		}
	}
}
