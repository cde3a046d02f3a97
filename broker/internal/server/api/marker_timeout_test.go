package api

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	members "github.com/streambus/streambus/broker/internal/cluster"
	"github.com/streambus/streambus/broker/internal/coordination/txn"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/wire"
)

// oneHangs is a txn.Sink whose partition 1 waits for its replicas.
type oneHangs struct{}

func (oneHangs) WriteMarker(m txn.Marker, done func(error)) {
	if m.Partition != 1 {
		done(nil)
	}
}

// Written markers are reported as written, even if another one in the request times out.
func TestMarkerReplicationTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.Cluster, f.Txns.Markers = new(members.Cluster), oneHangs{}
		if _, err := f.Topics.Create(t.Context(), topics.Spec{Name: "t", Partitions: 3}); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second) // the coordinator's timeout (txn/remote)
		defer cancel()
		out, ok := f.do(ctx, frameOf(1, &wire.WriteTxnMarkersRequest{Markers: []wire.WriteTxnMarkersRequestMarker{
			{ProducerID: 7, Topics: []wire.WriteTxnMarkersRequestTopic{{Name: "t", PartitionIndexes: []int32{0, 1, 2}}}},
		}}))
		if !ok {
			t.Fatal("no response")
		}
		var resp wire.WriteTxnMarkersResponse
		decodeResponse(t, out, 1, &resp)
		for i, want := range []wire.ErrorCode{wire.CodeNone, wire.CodeRequestTimedOut, wire.CodeNone} {
			if got := resp.Markers[0].Topics[0].Partitions[i]; got.ErrorCode != want {
				t.Errorf("partition %d: %v, want %v", i, got.ErrorCode, want)
			}
		}
	})
}
