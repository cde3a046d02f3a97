package controller

import (
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
)

func TestReports(t *testing.T) {
	now := time.Unix(1e9, 0)
	r := reports{now: func() time.Time { return now }, latest: map[int32]report{}}
	want := func(what string, broker, partition int32, is decisions.Integrity, overflow int) {
		t.Helper()
		if got := r.integrity(broker, decisions.Partition{Index: partition}); got != is || r.overflow(broker) != overflow {
			t.Errorf("%s: integrity %d and overflow %d, want %d and %d", what, got, r.overflow(broker), is, overflow)
		}
	}
	r.standBy()
	now = now.Add(time.Second)
	damaged := rpc.BrokerState{Node: 1, Overflow: 7, Corrupt: []rpc.Partition{{Index: 3}}}
	if !r.add(damaged) || r.add(damaged) {
		t.Error("only the first report is news")
	}
	want("a reported replica", 1, 3, decisions.Corrupt, 7)
	want("another of that broker", 1, 4, decisions.Intact, 7)
	want("a broker that the new controller has not heard", 2, 3, decisions.Unreported, 0)
	r.add(rpc.BrokerState{Node: 1})
	want("after a repair", 1, 3, decisions.Intact, 0)

	for n := range int32(rpc.MaxCorrupt - 1) {
		damaged.Corrupt = append(damaged.Corrupt, rpc.Partition{Index: 10 + n})
	}
	r.add(damaged)
	want("beyond a full list", 1, 4, decisions.Corrupt, 7)
	now = now.Add(reportLifetime)
	want("an expired report", 1, 3, decisions.Intact, 0)
	want("a broker with nothing to report", 2, 3, decisions.Intact, 0)
}
