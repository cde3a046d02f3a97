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

// The kernel's socket buffers share Options.SocketBytes (L10). Small fixed buffers would slow distant clients down, and
// most buffers are empty, so the server limits them in three steps:
//
//  1. Each connection has a share for its unsent bytes. That also sizes the receive buffer of a nearby client.
//  2. While the buffers hold more than the budget, receive buffers shrink to the share.
//  3. If they still do, the server resets the stalled connections that hold the most.

const (
	minSocketShare = 32 << 10
	ampleShare     = 4 << 20 // From this share on, the kernel's own limits apply.

	// A client within nearbyRTT gets a receive buffer for at least nearbyRate bytes a second. Their product is within the
	// default of net.core.rmem_max.
	nearbyRTT  = 1500 * time.Microsecond
	nearbyRate = 256 << 20

	// A distant client acknowledges in bursts, for which the kernel needs unsent bytes at hand: its RTT times this rate.
	unsentRate = 10 << 20
)

// socketShare returns a connection's share for each direction. It is a power of two, so that it seldom changes.
func socketShare(budget int64, conns int) int64 {
	share := min(max(budget/4/int64(max(conns, 1)), minSocketShare), ampleShare)
	return 1 << (bits.Len64(uint64(share)) - 1)
}

// socketState is what the server knows of a connection's buffers. After sizeBuffers, only watchSockets changes it.
type socketState struct {
	tcp        *net.TCPConn  // nil for other connections
	rtt        time.Duration // of the handshake
	share      int64
	autotuned  bool  // the kernel sizes the receive buffer
	shrunkFrom int64 // the size of the receive buffer before step 2; 0 if it has that size

	memory     sockets.Memory // at the last sample
	active     int64          // conn.active at the last sample
	progressed time.Time
}

func (k *socketState) held() int64 { return k.memory.Received + k.memory.Sent }

// sizeBuffers applies the settings and the share to a new connection.
func (s *Server) sizeBuffers(k *socketState) {
	if k.tcp == nil {
		return
	}
	if sockets.SetBuffers(k.tcp, s.o.SendBufferBytes, s.o.ReceiveBufferBytes) && !s.buffersCapped.Swap(true) {
		s.o.Logger.Warn("the kernel caps socket.send.buffer.bytes or socket.receive.buffer.bytes; raise net.core.wmem_max " +
			"and net.core.rmem_max, or set them to -1")
	}
	if s.o.SocketBytes == 0 {
		return
	}
	k.rtt = sockets.InfoOf(k.tcp).RTT
	k.setShare(socketShare(s.o.SocketBytes, s.Conns()+1))
	k.autotuned = s.o.ReceiveBufferBytes <= 0
	if k.autotuned && k.share < ampleShare && k.rtt <= nearbyRTT {
		k.autotuned = false
		sockets.LimitReceived(k.tcp, max(k.share, sockets.MemoryOf(k.tcp).ReceiveBuffer, int64(k.rtt.Seconds()*nearbyRate)))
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

// shrink reduces a receive buffer that holds more than its share. TCP stalls unless two packets fit.
func (k *socketState) shrink() {
	if k.memory.Received <= k.share {
		return
	}
	if size := max(k.share, 2*sockets.InfoOf(k.tcp).SegmentBytes+4096); size < k.memory.ReceiveBuffer {
		k.shrunkFrom = max(k.shrunkFrom, k.memory.ReceiveBuffer)
		sockets.LimitReceived(k.tcp, size)
	}
}

// restore undoes shrink.
func (k *socketState) restore() {
	sockets.LimitReceived(k.tcp, k.shrunkFrom)
	if k.autotuned {
		sockets.Autotune(k.tcp)
	}
	k.shrunkFrom = 0
}

// watchSockets samples the sockets until the server drains. It takes longer pauses with many connections, and while the
// buffers are nearly empty.
func (s *Server) watchSockets() {
	for {
		pause := max(50*time.Millisecond, time.Duration(s.Conns())*50*time.Microsecond)
		if s.socketBytes.Load() < s.o.SocketBytes/8 {
			pause *= 4
		}
		if sleep.For(s.accepting, pause) != nil {
			return
		}
		s.limitSockets(time.Now())
	}
}

var errSocketMemory = errors.New("socket buffers exceed their eighth of the memory limit; make clients read their " +
	"responses and open fewer connections, or raise the broker's memory limit")

func (s *Server) limitSockets(now time.Time) {
	s.mu.Lock()
	conns := make([]*conn, 0, len(s.conns))
	for c := range s.conns {
		if c.socket.tcp != nil {
			conns = append(conns, c)
		}
	}
	s.mu.Unlock()

	budget, used := s.o.SocketBytes, int64(0)
	for _, c := range conns {
		c.socket.setShare(socketShare(budget, len(conns)))
		c.socket.observe(now, sockets.MemoryOf(c.socket.tcp), c.active.Load())
		used += c.socket.held()
	}
	s.socketBytes.Store(used)
	room := budget/2 - used
	for _, c := range conns {
		if k := &c.socket; used > budget {
			k.shrink()
		} else if k.shrunkFrom > 0 && room > 0 {
			room -= k.shrunkFrom
			k.restore()
		}
	}
	for _, c := range stalledBeyond(budget, used, conns, now) {
		s.o.Refusals.Add("stalled connections", errSocketMemory.Error())
		s.turnAway(c, "stalled connection reset", errSocketMemory)
		_ = c.socket.tcp.SetLinger(0) // This discards the buffers, and fails only if the socket is closed already.
		c.close()
	}
}

// stalledBeyond returns the connections to reset, and reorders conns. Clients that do not read go first. Unread requests
// are the broker's doing, as when its disk is slow, so their clients stay up to twice the budget. Beyond that the kernel
// may soon kill the process, and a stall of one sample is enough. A connection within an equal share of the budget always
// stays: a distant client looks stalled while a response is on its way, and its reset would free nearly nothing.
func stalledBeyond(budget, used int64, conns []*conn, now time.Time) (stalled []*conn) {
	if used <= budget {
		return nil
	}
	slices.SortFunc(conns, func(a, b *conn) int {
		return cmp.Or(cmp.Compare(b.socket.memory.Sent, a.socket.memory.Sent), cmp.Compare(b.socket.held(), a.socket.held()))
	})
	for _, c := range conns {
		if c.socket.held() <= budget/int64(len(conns)) {
			continue
		}
		stall := now.Sub(c.socket.progressed)
		if (used > budget && c.socket.memory.Sent > 0 && stall >= memory.StallTime) || (used > 2*budget && stall > 0) {
			stalled = append(stalled, c)
			used -= c.socket.held()
		}
	}
	return stalled
}

// discardUnsent makes a close discard what the client has not made room for. The kernel would keep that for minutes,
// outside the budget.
func (k *socketState) discardUnsent() {
	if k.tcp != nil && sockets.InfoOf(k.tcp).UnsentBytes > 0 {
		_ = k.tcp.SetLinger(0)
	}
}
