package controller

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/peers"
)

func TestEvents(t *testing.T) {
	type ids = []int32
	steady := meta.Replicas{Brokers: ids{1, 2}, ISR: ids{1, 2}, Leader: 1}
	moving := meta.Replicas{Brokers: ids{1, 3, 2}, ISR: ids{1, 2}, Leader: 1, Adding: ids{3}, Removing: ids{2}}
	offline := meta.Replicas{Brokers: ids{1, 2}, Eligible: ids{1}, Leader: meta.NoBroker}
	led := func(id int32) meta.Replicas { return meta.Replicas{Brokers: ids{1, 2}, ISR: ids{id}, Leader: id} }
	for _, c := range []struct {
		old, now meta.Replicas
		want     string
	}{
		{steady, led(1), ""},
		{steady, led(2), `"elected partition leader" partition=t-7 leader_epoch=0 old_leader=1 new_leader=2 old_isr="[1 2]" new_isr=[2] reason=why`},
		{steady, offline, "partition is offline"},
		{offline, led(1), "elected partition leader"},
		{offline, led(2), "elected partition leader"},
		{offline, meta.Replicas{Brokers: steady.Brokers, ISR: ids{2}, Leader: 2, Epoch: 100_000}, "unclean leader election"},
		{steady, moving, "reassignment started"},
		{moving, moving, ""},
		{moving, steady, "reassignment canceled"},
		{moving, meta.Replicas{Brokers: ids{1, 3}, ISR: ids{1, 3}, Leader: 1}, "reassignment completed"},
		{steady, meta.Replicas{Brokers: ids{1}, ISR: ids{1}, Leader: 1}, "reassignment completed"},
	} {
		var log strings.Builder
		controller := New(Options{Peers: &peers.Peers{}, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		controller.logTransition(decisions.Transition{Topic: "t", Partition: 7, Old: c.old, New: c.now}, "why")
		controller.events.Flush()
		if got := log.String(); !strings.Contains(got, c.want) || strings.Count(got, "\n") != min(len(c.want), 1) {
			t.Errorf("%+v to %+v logs %q, want %q", c.old, c.now, got, c.want)
		}
	}
}

func TestLinkReportsExpire(t *testing.T) {
	var l cutLinks
	now := time.Now()
	l.update(1, []int32{2}, now)
	if got := l.update(2, []int32{1}, now.Add(decisions.ReportLifetime)); len(got) != 2 {
		t.Errorf("links %v, want both directions", got)
	}
	if got := l.update(3, nil, now.Add(decisions.ReportLifetime+1)); !slices.Equal(got, []decisions.Link{{From: 2, To: 1}}) {
		t.Errorf("links %v, want the newer report only", got)
	}
	l.update(2, nil, now.Add(decisions.ReportLifetime+1))
	if l.any(now.Add(decisions.ReportLifetime + 1)) {
		t.Error("an empty report does not clear the link")
	}
}
