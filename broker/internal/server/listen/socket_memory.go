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
// each connection, which leaves its windows alone. It samples what the buffers hold, and intervenes when that exceeds
// the budget of Options.SocketBytes (L10, planRelief). That would lose requests with acks=0, so autotuning keeps those within
// the budget in advance.
//
// Reducing a receive buffer instead was rejected. The kernel then drops packets for which it has advertised room, and the
// client's retransmission timeout doubles throughout a stall, until it exceeds Options.BodyTimeout.

const (
	// These are multiples of the budget.
	shedAbove    = 2 // The server sheds the producers that retry.
	maxGrowth    = 2 // The receive buffers of all other connections grow by this much in total.
	shedAllAbove = 3 // Their initial buffers have taken the rest, so the server sheds them before the kernel kills it.

	shortSampleInterval = 10 * time.Millisecond
	longSampleInterval  = 200 * time.Millisecond

	// briefStall replaces memory.StallTime above shedAbove.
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
	rtt   time.Duration // of the handshake
	share int64

	initialBuffer int64 // the size of the receive buffer at the handshake

	memory     sockets.Memory // at the last sample
	active     int64          // conn.active at the last sample
	kind       RequestKind    // of conn.traffic at the last sample
	progressed time.Time
}

func (k *socketState) held() int64 { return k.memory.Received + k.memory.Sent }

// initSocket gives a new connection its share.
func (s *Server) initSocket(k *socketState) {
	if k.tcp != nil && s.o.SocketBytes > 0 {
		k.rtt, k.initialBuffer = sockets.InfoOf(k.tcp).RTT, sockets.MemoryOf(k.tcp).ReceiveBuffer
		k.setShare(socketShare(s.o.SocketBytes, s.Conns()+1))
	}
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
		if s.socketsMayOverflow.Load() {
			pause = shortSampleInterval
		}
		if sleep.For(s.accepting, max(pause, time.Duration(s.Conns())*50*time.Microsecond)) != nil {
			return
		}
		now := time.Now()
		s.relieve(planRelief(s.o.SocketBytes, s.sampleSockets(now), now))
	}
}

// sampleSockets measures all TCP connections, and returns those that are not being shed.
func (s *Server) sampleSockets(now time.Time) []*conn {
	s.mu.Lock()
	conns := make([]*conn, 0, len(s.conns))
	for c := range s.conns {
		if c.socket.tcp != nil {
			conns = append(conns, c)
		}
	}
	s.mu.Unlock()

	var used, possible int64
	for _, c := range conns {
		k := &c.socket
		k.setShare(socketShare(s.o.SocketBytes, len(conns)))
		k.observe(now, sockets.MemoryOf(k.tcp), c.active.Load())
		s.autotuning.observe(k, k.memory.ReceiveBuffer)
		k.kind = c.traffic.kind()
		used += k.held()
		possible += k.memory.ReceiveBuffer + k.memory.Sent
	}
	s.socketBytes.Store(used)
	s.socketsMayOverflow.Store(possible > shedAbove*s.o.SocketBytes)
	return slices.DeleteFunc(conns, func(c *conn) bool { return c.shedding.Load() })
}

// relief is what the server does about an excess of socket memory.
type relief struct {
	reset, shed []*conn
}

// planRelief chooses the fullest connections, and reorders conns. It never closes one that is within an equal share of
// the budget: a distant client looks stalled while a response is on its way, and closing it would free nearly nothing.
func planRelief(budget int64, conns []*conn, now time.Time) (r relief) {
	var used, unread int64
	for _, c := range conns {
		used += c.socket.held()
		unread += c.socket.memory.Received
	}
	if used <= budget {
		return r
	}
	share := budget / int64(len(conns))
	slices.SortFunc(conns, func(a, b *conn) int { return cmp.Compare(b.socket.held(), a.socket.held()) })

	// Only a reset frees the responses that a client does not read. Those of a producer must not be lost, nor
	// the first requests of a new one, for the sake of a small response in flight.
	var open []*conn
	for _, c := range conns {
		k := &c.socket
		stall := now.Sub(k.progressed)
		stalled := (used > budget && stall >= memory.StallTime) || (used > shedAbove*budget && stall >= briefStall)
		if stalled && k.kind < AckedProduce && k.memory.Sent > share/4 && k.held() > share {
			r.reset = append(r.reset, c)
			used, unread = used-k.held(), unread-k.memory.Received
		} else {
			open = append(open, c)
		}
	}

	// Unread requests are the broker's doing, as when its disk stalls. Those of a client that has yet to produce may have
	// acks=0, so only a known producer is sure to retry them.
	shed := func(kind RequestKind, above int64) {
		for _, c := range open {
			if k := &c.socket; k.kind == kind && k.memory.Received > share && used > above*budget && unread > budget {
				r.shed = append(r.shed, c)
				used, unread = used-k.memory.Received, unread-k.memory.Received
			}
		}
	}
	shed(AckedProduce, shedAbove)

	// What the other connections hold is bounded by now, and must not cost a producer its records.
	used = 0
	for _, c := range open {
		if c.socket.kind != AckedProduce {
			used += c.socket.memory.Received
		}
	}
	for _, kind := range []RequestKind{Handshake, ordinary, UnackedProduce} {
		shed(kind, shedAllAbove)
	}
	return r
}

var (
	errUnreadResponses = errors.New("socket buffers exceed their share of the memory limit; make clients read their " +
		"responses and open fewer connections, or raise the broker's memory limit")
	errUnreadRequests = errors.New("socket buffers are full of requests that the broker cannot take yet; check its disk " +
		"and the clients' quotas, raise its memory limit, or set socket.receive.buffer.bytes")
)

func (s *Server) relieve(r relief) {
	for _, c := range r.reset {
		s.o.Refusals.Add("stalled connections", errUnreadResponses.Error())
		s.turnAway(c, "stalled connection reset", errUnreadResponses)
		c.socket.resetOnClose()
		c.close()
	}
	for _, c := range r.shed {
		s.o.Refusals.Add("unread requests", errUnreadRequests.Error())
		s.turnAway(c, "unread requests discarded; the connection closes after its pending responses", errUnreadRequests)
		c.shed()
	}
}

// resetOnClose makes a close discard the buffers and send a reset.
func (k *socketState) resetOnClose() {
	if k.tcp != nil {
		_ = k.tcp.SetLinger(0) // This fails only if the socket is closed already.
	}
}

// discardUnsent makes a close discard what the client has not made room for. The kernel would keep that for minutes,
// outside the budget.
func (k *socketState) discardUnsent() {
	if k.tcp != nil && sockets.InfoOf(k.tcp).UnsentBytes > 0 {
		k.resetOnClose()
	}
}
