package cluster

import (
	"context"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/tools/testenv"
)

// TestCaughtUpWith: a broker knows whether its metadata is as new as its peers', unless one of them does not respond.
func TestCaughtUpWith(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t, 3)
	startAll(nodes...)
	for _, n := range nodes {
		for _, m := range nodes {
			n.until("all are there", fenced(m.id, false))
		}
	}
	allVote(nodes)
	controls := activeController(nodes)
	asks, other := nodes[controls.id%3], nodes[(controls.id+1)%3]
	sure := func(of ...*node) bool {
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		ids := []int32{asks.id}
		for _, n := range of {
			ids = append(ids, n.id)
		}
		return asks.c.Detector.CaughtUpWith(ctx, ids)
	}
	getsSure := func(when string, of ...*node) {
		t.Helper()
		testenv.Eventually(t, when+", and it is sure", func() bool { return sure(of...) })
	}
	getsSure("all are well", controls, other)

	asks.closeListener()
	before := asks.store.Image().Index()
	if _, _, err := controls.c.Peers.ProducerIDs(t.Context()); err != nil {
		t.Fatal(err)
	}
	if now := controls.store.Image().Index(); now <= before {
		t.Fatalf("nothing has changed: %d, %d", before, now)
	}
	if sure(controls) {
		t.Error("caught up despite a missed change")
	}
	asks.reopenListener()
	getsSure("it hears of the change", controls, other)

	other.hangs.Store(true)
	if sure(controls, other) {
		t.Error("caught up although a peer does not respond")
	}
	getsSure("a silent peer that was not asked does not matter", controls)
	other.hangs.Store(false)
	getsSure("all answer again", controls, other)

	other.stop()
	getsSure("a peer has exited", controls, other)
	asks.until("it is missed", func(i *meta.Image) bool { return i.Registered[other.id].Fenced })
	getsSure("it is fenced", controls, other)
	controls.stop()
	asks.stop()
}
