package listen

import (
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/base/sockets"
	"github.com/streambus/streambus/tools/testenv"
)

// L10: the reader is blocked by the in-flight limit or by a quota, so further requests wait in the socket.
func TestShedConnectionGetsItsResponses(t *testing.T) {
	for name, requests := range map[string][]string{
		"stalled":   {"w1 produce", "w2 produce", "w3 produce"},
		"throttled": {"w1", "hour"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFake(t)
			s, log := serveFake(t, f, Options{SocketBytes: 8 << 10, InFlight: 1})
			c := connect(t, s)
			c.send(requests...)
			for range requests {
				<-f.dispatched
			}
			// This is more than the buffers hold, so the write returns only if the server discards it.
			c.send(slices.Repeat([]string{strings.Repeat("x", 1<<20)}, 8)...)
			testenv.Eventually(t, "the memory is free", func() bool {
				return strings.Contains(log.String(), "unread requests discarded") && s.Stats().SocketUsed == 0
			})
			close(f.gate)
			for _, want := range requests {
				if got := c.recv(); got != want {
					t.Fatalf("got %.20q, want %q", got, want)
				}
			}
			if name == "throttled" {
				_ = s.Drain() // This ends the hour.
			}
			if rest, err := io.ReadAll(c); len(rest) > 0 || err != nil || len(f.dispatched) > 0 {
				t.Errorf("%d more bytes and %d more requests follow: %v", len(rest), len(f.dispatched), err)
			}
		})
	}
}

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
	producer.socket.kind = AckedProduce
	for budget, want := range map[int64][]*conn{150: nil, 140: {large}, 80: {large, small}, 1: {paused, large, small}} {
		r := planRelief(budget, []*conn{idle, producer, small, busy, large, slow, paused}, now)
		if !slices.Equal(r.reset, want) || len(r.shed) > 0 {
			t.Errorf("a budget of %d resets %d connections and sheds %d, want %d and 0", budget, len(r.reset), len(r.shed), len(want))
		}
	}
}

func TestReliefOfUnreadRequests(t *testing.T) {
	holding := func(kind RequestKind, mib int64) *conn {
		return &conn{socket: socketState{kind: kind, memory: sockets.Memory{Received: mib << 20}}}
	}
	large, small, idle := holding(AckedProduce, 25), holding(AckedProduce, 15), holding(AckedProduce, 0)
	unknown, unacked := holding(ordinary, 20), holding(UnackedProduce, 30)
	distant := &conn{socket: socketState{memory: sockets.Memory{Sent: 1000}}} // It is within its share.
	for mib, want := range map[int64]relief{
		46: {},
		40: {shed: []*conn{large}},
		20: {shed: []*conn{large, small}},
		11: {shed: []*conn{large, small, unknown}},
		9:  {shed: []*conn{large, small, unknown, unacked}},
	} {
		r := planRelief(mib<<20, []*conn{distant, idle, small, unacked, unknown, large}, time.Now())
		if len(r.reset) > 0 || !slices.Equal(r.shed, want.shed) {
			t.Errorf("with %d MiB, got %+v, want %+v", mib, r, want)
		}
	}
}

// Neither other connections' bytes nor its own response in flight cost a new producer its requests, which may have acks=0.
func TestReliefSparesUnknownProducers(t *testing.T) {
	unknown := &conn{socket: socketState{kind: ordinary, memory: sockets.Memory{Received: 290, Sent: 1}}}
	acked := &conn{socket: socketState{kind: AckedProduce, memory: sockets.Memory{Received: 50}}}
	if r := planRelief(100, []*conn{unknown, acked}, time.Now()); len(r.reset)+len(r.shed) > 0 {
		t.Errorf("got %+v", r)
	}
}
