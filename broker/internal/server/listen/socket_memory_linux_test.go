package listen

import (
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/base/sockets"
)

func TestOnlyStalledConnectionsAreReset(t *testing.T) {
	now := time.Now()
	sampled := func(ago time.Duration, before, after, requests int64) *conn {
		c := new(conn)
		c.socket.observe(now.Add(-ago), sockets.Memory{Sent: before}, 0)
		c.socket.observe(now, sockets.Memory{Sent: after}, requests)
		return c
	}
	const long = memory.StallTime
	busy, slow, idle := sampled(long, 30, 30, 1), sampled(long, 31, 30, 0), sampled(long, 0, 0, 0)
	paused, large, small := sampled(time.Second, 25, 25, 0), sampled(long, 24, 24, 0), sampled(long, 15, 15, 0)
	producer := sampled(long, 26, 26, 0)
	producer.socket.kind = Produce
	for budget, want := range map[int64][]*conn{150: nil, 140: {large}, 80: {large, small}, 1: {paused, large, small}} {
		if got := stalledConsumers(budget, []*conn{idle, producer, small, busy, large, slow, paused}, now); !slices.Equal(got, want) {
			t.Errorf("a budget of %d resets %d connections, want %d", budget, len(got), len(want))
		}
	}
}

// L10: an unread request may have acks=0. A distant client's small response in flight is no reason for a reset either.
func TestResetSparesUnreadRequestsAndSmallResponses(t *testing.T) {
	unknown := &conn{socket: socketState{kind: ordinary, memory: sockets.Memory{Received: 1, Sent: 500}}}
	distant := &conn{socket: socketState{kind: ordinary, memory: sockets.Memory{Sent: 10}}}
	if got := stalledConsumers(100, []*conn{unknown, distant}, time.Now()); len(got) > 0 {
		t.Errorf("%d connections are reset", len(got))
	}
}
