package admin

import (
	"context"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const ours, theirs = 7, 1<<62 | 7 // producers: this cluster's, and the other one's

// leaveOpen has a cluster say that both have a transaction open in each partition, and gives those that are ended. It refuses the first try.
func leaveOpen(cluster *kfake.Cluster) *[]int64 {
	cluster.ControlKey(61, func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		asked := req.(*kmsg.DescribeProducersRequest).Topics[0]
		p := kmsg.DescribeProducersResponseTopicPartition{Partition: asked.Partitions[0]}
		for _, id := range []int64{ours, theirs} {
			p.ActiveProducers = append(p.ActiveProducers, kmsg.DescribeProducersResponseTopicPartitionActiveProducer{ProducerID: id})
		}
		resp := req.ResponseKind().(*kmsg.DescribeProducersResponse)
		resp.Topics = []kmsg.DescribeProducersResponseTopic{{Topic: "t", Partitions: []kmsg.DescribeProducersResponseTopicPartition{p}}}
		return resp, nil, true
	})
	ended := new([]int64)
	tries := 0
	cluster.ControlKey(27, func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		resp := req.ResponseKind().(*kmsg.WriteTxnMarkersResponse)
		tries++
		for _, m := range req.(*kmsg.WriteTxnMarkersRequest).Markers {
			p := kmsg.WriteTxnMarkersResponseMarkerTopicPartition{Partition: m.Topics[0].Partitions[0]}
			if tries == 1 {
				p.ErrorCode = kerr.NotLeaderForPartition.Code
			} else {
				*ended = append(*ended, m.ProducerID)
			}
			resp.Markers = append(resp.Markers, kmsg.WriteTxnMarkersResponseMarker{
				ProducerID: m.ProducerID, Topics: []kmsg.WriteTxnMarkersResponseMarkerTopic{{Topic: "t", Partitions: []kmsg.WriteTxnMarkersResponseMarkerTopicPartition{p}}},
			})
		}
		return resp, nil, true
	})
	return ended
}

// TestTurnOverEndsStrangeTransactions: those of the other cluster's producers are aborted, also if it takes two tries, and nobody else's.
func TestTurnOverEndsStrangeTransactions(t *testing.T) {
	t.Parallel()
	cluster, c := fake(t, "t")
	ended := leaveOpen(cluster)
	if err := c.endStrange(t.Context(), "t"); err != nil || !slices.Equal(*ended, []int64{theirs, theirs}) { // of two partitions
		t.Errorf("ended are those of %v, %v", *ended, err)
	}
}

// TestTurnOverInterrupted: a topic is turned over as a whole or not at all, for a second try would find nothing to do.
func TestTurnOverInterrupted(t *testing.T) {
	t.Parallel()
	_, from := fake(t, "t", "u")
	cluster, to := fake(t, "t", "u")
	takeCopies(cluster)
	ended := leaveOpen(cluster)
	ctx, interrupt := context.WithCancel(t.Context())
	cluster.ControlKey(44, func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		interrupt()
		return req.ResponseKind(), nil, true
	})
	done, err := to.TurnOver(ctx, from, Mirroring{})
	if len(done) != 1 || err == nil || !slices.Equal(*ended, []int64{theirs, theirs}) {
		t.Errorf("turned over: %+v, %v; ended are those of %v", done, err, *ended)
	}
}
