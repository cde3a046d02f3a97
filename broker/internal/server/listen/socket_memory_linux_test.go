package listen

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/base/sockets"
	"github.com/streambus/streambus/tools/testenv"
)

// acceptOne returns a client, and the server's side of its connection.
func acceptOne(t *testing.T, s *Server) (c *client, k *socketState) {
	c = connect(t, s)
	c.send("x")
	c.recv()
	s.mu.Lock()
	defer s.mu.Unlock()
	for accepted := range s.conns {
		k = &accepted.socket
	}
	return c, k
}

func TestBufferSettings(t *testing.T) {
	s, log := serveFake(t, newFake(t), Options{SendBufferBytes: 50_000, ReceiveBufferBytes: 102_400, SocketBytes: 1 << 20})
	_, k := acceptOne(t, s)
	if m := sockets.MemoryOf(k.tcp); m.SendBuffer != 100_000 || m.ReceiveBuffer != 204_800 || log.String() != "" {
		t.Errorf("%+v; %s", m, log)
	}
	s, log = serveFake(t, newFake(t), Options{ReceiveBufferBytes: 1<<31 - 1})
	acceptOne(t, s)
	if !strings.Contains(log.String(), "net.core.rmem_max") {
		t.Error("a capped buffer is not reported")
	}
}

func TestReceiveBufferShrinksAndRecovers(t *testing.T) {
	s, _ := serveFake(t, newFake(t), Options{ReceiveBufferBytes: 200_000})
	_, k := acceptOne(t, s)
	k.share, k.memory = minSocketShare, sockets.Memory{Received: 300_000, ReceiveBuffer: 400_000}
	k.shrink()
	shrunk := sockets.MemoryOf(k.tcp).ReceiveBuffer
	k.restore()
	if restored := sockets.MemoryOf(k.tcp).ReceiveBuffer; shrunk > 300_000 || restored != 400_000 {
		t.Errorf("the buffer shrinks to %d, and recovers to %d", shrunk, restored)
	}
}

// L10: the requests of a throttled client wait in its socket.
func TestUnreadRequestsAreBounded(t *testing.T) {
	s, log := serveFake(t, newFake(t), Options{SocketBytes: 8 << 10})
	c := connect(t, s)
	c.send("hour")
	c.recv()
	c.send(strings.Repeat("x", 40_000))
	testenv.Eventually(t, "the connection is reset", func() bool { return s.Conns() == 0 && s.Stats().SocketUsed == 0 })
	if !strings.Contains(log.String(), "socket buffers exceed") {
		t.Errorf("the log has no reason: %s", log)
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
	paused, large, small := sampled(time.Second, 25, 25, 0), sampled(long, 15, 15, 0), sampled(long, 10, 10, 0)
	waiting := &conn{socket: socketState{memory: sockets.Memory{Received: 40}}} // for the broker
	for budget, want := range map[int64][]*conn{100: nil, 90: {large}, 50: {large, small}, 1: {paused, large, small, waiting}} {
		if got := stalledBeyond(budget, 100, []*conn{idle, waiting, small, busy, large, slow, paused}, now); !slices.Equal(got, want) {
			t.Errorf("a budget of %d resets %d connections, want %d", budget, len(got), len(want))
		}
	}
}

func TestFloodResetsNoConnectionWithinItsShare(t *testing.T) {
	now := time.Now()
	holding := func(m sockets.Memory) *conn {
		return &conn{socket: socketState{memory: m, progressed: now.Add(-50 * time.Millisecond)}}
	}
	distant, flooding := holding(sockets.Memory{Sent: 1000}), holding(sockets.Memory{Received: 3 << 20})
	if got := stalledBeyond(1<<20, 3<<20+1000, []*conn{distant, flooding}, now); !slices.Equal(got, []*conn{flooding}) {
		t.Errorf("%d connections are reset, want only the flooding one", len(got))
	}
}
