//go:build linux

package main

import (
	"io"
	"testing"
	"time"

	"github.com/streambus/streambus/bench/internal/harness"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// A batch that is attributed to another request would get that request's due time, and so a wrong latency.
func TestSteadyBatchesAreAttributedToTheirRequests(t *testing.T) {
	for _, l := range loads {
		if l.mbps == 0 {
			continue
		}
		for p := range l.producers {
			next := harness.Idempotent(harness.ProducerID{}, "t", l.partitions, l.firstPartition(p), l.batches, harness.RandomBatch(l.records, 1))
			for turn := range 3 * l.partitions / l.batches {
				var req wire.ProduceRequest
				header, body, err := wire.DecodeRequestHeader(next()[wire.SizePrefixBytes:])
				if err == nil {
					err = wire.Decode(&req, header.Version, body)
				}
				if err != nil {
					t.Fatal(err)
				}
				for k, part := range req.Topics[0].Partitions {
					got := l.position(p, int(part.PartitionIndex), batch.Batch(part.Records).BaseSequence())
					if want := (turn*l.producers+p)*l.batches + k; got != want {
						t.Fatalf("%s: batch %d of producer %d's request %d has position %d, want %d", l.name, k, p, turn, got, want)
					}
				}
			}
		}
		if mb := l.requestsIn(10*time.Second) * l.producers * int(l.requestRecords()) * valueBytes / 1e6; mb > 10*l.mbps || mb < 10*l.mbps-4 {
			t.Errorf("%s offers %d MB in 10 s", l.name, mb)
		}
	}
}

func TestWindowedP99IgnoresOneStall(t *testing.T) {
	all := make([]time.Duration, 3000)
	for i := range all {
		all[i] = time.Duration(1+i/1000) * time.Millisecond
	}
	for i := range 50 {
		all[i] = time.Second
	}
	if got := endToEnd(all, 3*tailWindow); got["e2e-p99w"] != 3e3 || got["e2e-p99"] != 1e6 || got["e2e-p50"] != 2e3 {
		t.Errorf("got %v", got)
	}
}

// FILL=0 is for the suites that use bare.Fill. It must not slow Kafka.
func TestMemoryIsBackedDespiteFILL(t *testing.T) {
	t.Setenv("FILL", "0")
	if p, err := parse([]string{"none"}, io.Discard); err != nil || !p.fill {
		t.Fatalf("got %+v, %v", p, err)
	}
}
