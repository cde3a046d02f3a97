package listen

import (
	"cmp"
	"errors"
	"math/bits"
	"net"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/base/sockets"
	"github.com/streambus/streambus/internal/sleep"
)

// The kernel sizes socket buffers, but cgroup v2 charges them to the process, and kills it if they exceed its limit. Small
// fixed buffers would slow distant clients down, and most buffers are empty. So the server limits only the unsent bytes of
// each connection, which leaves its windows alone. It samples what the buffers hold, and resets consumers that do not read
// when that exceeds the budget of Options.SocketBytes.
//
// A disk stall can fill all receive buffers, so in a container the listening socket fixes their size. Three ways to bound
// them here were rejected. Rationing their capacity lets idle connections keep a distant producer's buffer small.
// Discarding unread requests loses those with acks=0. Reducing a buffer makes the kernel drop packets for which it has
// advertised a window, and the client's retransmission timeout then doubles throughout the stall.

const (
	// urgentAbove is the multiple of the budget above which stalled connections are reset sooner.
	urgentAbove = 2

	shortSampleInterval = 10 * time.Millisecond
	longSampleInterval  = 200 * time.Millisecond

	// briefStall replaces memory.StallTime above urgentAbove.
	briefStall = 50 * time.Millisecond

	minSocketShare = 32 << 10
	ampleShare     = 4 << 20 // From this share on, the kernel's own limits apply.

	// A distant client acknowledges in bursts, for which the kernel needs unsent bytes at hand: its RTT times this rate.
	unsentRate = 10 << 20
)

// socketShare returns a connection's share for its unsent bytes. It is a power of two, so that it seldom changes.
func socketShare(budget int64, conns int) int64 {
	share := min(max(budget/4/int64(max(conns, 1)), minSocketShare), ampleShare)
	return 1 << (bits.Len64(uint64(share)) - 1)
}

// socketState is what the server knows of a connection's buffers. After initSocket, only watchSockets changes it.
type socketState struct {
	tcp   *net.TCPConn  // nil for other connections
	rtt   time.Duration // measured in the TCP handshake
	share int64

	memory     sockets.Memory // at the last sample
	active     int64          // conn.active at the last sample
	kind       RequestKind    // conn.traffic's kind at the last sample
	progressed time.Time
}

func (k *socketState) held() int64 { return k.memory.Received + k.memory.Sent }

// initSocket gives a new connection its share.
func (s *Server) initSocket(c *conn) {
	k := &c.socket
	if k.tcp == nil || s.o.SocketBytes == 0 {
		return
	}
	k.rtt = sockets.InfoOf(k.tcp).RTT
	k.setShare(socketShare(s.o.SocketBytes, s.Conns()+1))
}

func (k *socketState) setShare(share int64) {
	if share == k.share {
		return
	}
	k.share = share
	unsent := max(share, int64(k.rtt.Seconds()*unsentRate))
	if unsent >= ampleShare {
		unsent = 0
	}
	sockets.LimitUnsent(k.tcp, unsent)
}

// observe records a sample. A connection makes progress if the broker has read from it, or its send queue has changed.
func (k *socketState) observe(now time.Time, m sockets.Memory, active int64) {
	if k.held() == 0 || active != k.active || m.Received < k.memory.Received || m.Sent != k.memory.Sent {
		k.progressed = now
	}
	k.memory, k.active = m, active
}

// watchSockets samples the sockets until the server drains. It takes longer pauses with many connections, to bound its
// CPU time.
func (s *Server) watchSockets() {
	for {
		pause := longSampleInterval
		if s.socketBytes.Load() > s.o.SocketBytes {
			pause = shortSampleInterval
		}
		if sleep.For(s.accepting, max(pause, time.Duration(s.Conns())*50*time.Microsecond)) != nil {
			return
		}
		now := time.Now()
		s.reset(stalledConsumers(s.o.SocketBytes, s.sampleSockets(now), now))
	}
}

// sampleSockets measures and returns all TCP connections.
func (s *Server) sampleSockets(now time.Time) []*conn {
	s.mu.Lock()
	conns := make([]*conn, 0, len(s.conns))
	for c := range s.conns {
		if c.socket.tcp != nil {
			conns = append(conns, c)
		}
	}
	s.mu.Unlock()

	var used, received int64
	for _, c := range conns {
		k := &c.socket
		k.setShare(socketShare(s.o.SocketBytes, len(conns)))
		k.observe(now, sockets.MemoryOf(k.tcp), c.active.Load())
		k.kind = c.traffic.kind()
		used += k.held()
		received += k.memory.Received
	}
	s.socketBytes.Store(used)
	if received > urgentAbove*s.o.SocketBytes {
		s.warnings.warn("receive buffers", "unread requests in socket buffers exceed a quarter of the memory limit; "+
			"set a smaller socket.receive.buffer.bytes, or raise the limit", "bytes", received)
	}
	return conns
}

// stalledConsumers chooses the fullest connections to reset, and reorders conns. It spares one that is within an equal share
// of the budget: a distant client looks stalled while a response is on its way, and closing it would free nearly nothing.
func stalledConsumers(budget int64, conns []*conn, now time.Time) (reset []*conn) {
	var used int64
	for _, c := range conns {
		used += c.socket.held()
	}
	if used <= budget {
		return nil
	}

	share := budget / int64(len(conns))
	slices.SortFunc(conns, func(a, b *conn) int { return cmp.Compare(b.socket.held(), a.socket.held()) })
	for _, c := range conns {
		k := &c.socket
		stall := now.Sub(k.progressed)
		stalled := (used > budget && stall >= memory.StallTime) || (used > urgentAbove*budget && stall >= briefStall)
		// An unread request may be the connection's first produce request (L10).
		mayProduce := k.kind == Produce || k.memory.Received > 0
		if stalled && !mayProduce && k.held() > share {
			reset = append(reset, c)
			used -= k.held()
		}
	}
	return reset
}

var errUnreadResponses = errors.New("socket buffers exceed their share of the memory limit; make clients read their " +
	"responses and open fewer connections, or raise the broker's memory limit")

// reset frees the responses that clients do not read. An orderly close would keep them.
func (s *Server) reset(stalled []*conn) {
	for _, c := range stalled {
		s.o.Refusals.Add("stalled connections", errUnreadResponses.Error())
		s.reportRefusal(c, "stalled connection reset", errUnreadResponses)
		c.socket.resetOnClose()
		c.close()
	}
}

// resetOnClose makes a close discard the buffers and send a reset.
func (k *socketState) resetOnClose() {
	if k.tcp != nil {
		_ = k.tcp.SetLinger(0) // This fails only if the socket is closed already.
	}
}

// discardUnsent makes a close discard the bytes that do not fit the client's receive window. The kernel would keep
// them for minutes, outside the budget.
func (k *socketState) discardUnsent() {
	if k.tcp != nil && sockets.InfoOf(k.tcp).UnsentBytes > 0 {
		k.resetOnClose()
	}
}
