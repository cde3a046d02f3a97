package listen

import (
	"math"
	"net"
	"sync"
	"sync/atomic"

	"github.com/streambus/streambus/broker/internal/base/sockets"
)

// receiveBuffers grants the kernel only receive buffers that fit in memory when a stall fills them all (L10). TCP's flow
// control then does the rest. A buffer gets its initial size from the listener, and grows by the kernel's autotuning. Each
// has its own allowance, so that idle connections cannot keep a distant producer's buffer from growing, and busy ones leave
// later connections their initial size.
//
// Two ways to take memory back were rejected. Discarding unread requests loses those with acks=0. Reducing a buffer makes
// the kernel drop packets for which it has advertised room, and the client's retransmission timeout then doubles throughout
// a stall, until it exceeds Options.BodyTimeout.
type receiveBuffers struct {
	listeners []net.Listener
	usual     sockets.ReceiveBuffer // as the listeners were opened
	warnings  *logLimiter

	mu              sync.Mutex
	initial, growth allowance
	offered         sockets.ReceiveBuffer // to new connections
	tuned           map[*receiveBuffer]struct{}
}

const (
	// minReceiveBuffer needs no allowance, because the connection limit provides for it (memory.Plan).
	minReceiveBuffer = 16 << 10
	// defaultReceiveBuffer is the default of net.ipv4.tcp_rmem.
	defaultReceiveBuffer = 128 << 10
)

// allowance is memory that buffers keep until their connections close.
type allowance struct{ total, used int64 }

// limit returns the size up to which one buffer may draw on the allowance. It begins at a sixteenth, and falls with the
// square of what is left, so that early connections leave some for many later ones.
func (a allowance) limit() int64 {
	left := float64(max(a.total-a.used, 0))
	return int64(left * left / float64(a.total) / 16)
}

// receiveBuffer is the buffer of one connection.
type receiveBuffer struct {
	tcp     *net.TCPConn // nil unless the buffer is counted
	initial int64
	size    atomic.Int64 // changes under receiveBuffers.mu
	paused  bool         // guarded by receiveBuffers.mu

	unmeasured int64 // bytes read since the size was measured; owned by the reader
}

func (b *receiveBuffer) initialCharge() int64 { return max(b.initial-minReceiveBuffer, 0) }

// newReceiveBuffers gives each allowance so many bytes. The TCP listeners must have equal buffers.
func newReceiveBuffers(bytes int64, listeners []Listener, warnings *logLimiter) *receiveBuffers {
	r := &receiveBuffers{initial: allowance{total: bytes}, growth: allowance{total: bytes}, warnings: warnings,
		tuned: map[*receiveBuffer]struct{}{}}
	for _, l := range listeners {
		if usual := sockets.InheritedBuffer(l.Socket); usual.Size > 0 {
			r.listeners, r.usual, r.offered = append(r.listeners, l.Socket), usual, usual
			sockets.SetBacklog(l.Socket, r.backlog())
		}
	}
	r.chargeInitial(0)
	return r
}

// add counts a new connection's buffer. One that waited in the listen backlog may overdraw the allowance.
func (r *receiveBuffers) add(b *receiveBuffer, tcp *net.TCPConn) {
	got := sockets.ReceiveBufferOf(tcp)
	b.initial = got.Size
	r.mu.Lock()
	defer r.mu.Unlock()
	b.tcp = tcp
	b.size.Store(got.Size)
	r.chargeInitial(b.initialCharge())
	if got.Autotuned {
		r.tuned[b] = struct{}{}
		b.pauseFrom(r.growth.limit())
	}
}

// remove returns a closed connection's buffer to the allowances.
func (r *receiveBuffers) remove(b *receiveBuffer) {
	if b.tcp == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.tuned, b)
	r.chargeInitial(-b.initialCharge())
	r.chargeGrowth(b.initial - b.size.Load())
}

// noteRead follows each read from a connection. Reads make a buffer grow, faster than watchSockets samples.
func (r *receiveBuffers) noteRead(b *receiveBuffer, bytes int) {
	b.unmeasured += int64(bytes)
	if b.tcp != nil && b.unmeasured >= min(b.size.Load(), defaultReceiveBuffer)/4 {
		b.unmeasured = 0
		r.observe(b, sockets.MemoryOf(b.tcp).ReceiveBuffer)
	}
}

// observe records a buffer's size, which the kernel never reduces.
func (r *receiveBuffers) observe(b *receiveBuffer, size int64) {
	if size <= b.size.Load() {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, tuned := r.tuned[b]; tuned && size > b.size.Load() {
		r.chargeGrowth(size - b.size.Swap(size))
	}
}

// chargeInitial also makes the listeners offer a size within the new limit. The caller holds mu.
func (r *receiveBuffers) chargeInitial(bytes int64) {
	r.initial.used += bytes
	offer := r.usual
	if limit := max(r.initial.limit(), minReceiveBuffer); offer.Size > limit {
		offer = sockets.ReceiveBuffer{Size: floorPowerOfTwo(min(limit, defaultReceiveBuffer)), Autotuned: true}
	}
	if offer == r.offered {
		return
	}
	if offer.Size < r.offered.Size {
		r.warnings.warn("initial buffers", "new connections start with smaller receive buffers; raise the memory limit if "+
			"producers are slow", "bytes", offer.Size, "usual_bytes", r.usual.Size)
	}
	r.offered = offer
	for _, ln := range r.listeners {
		sockets.SetInheritedBuffer(ln, offer)
		sockets.SetBacklog(ln, r.backlog())
	}
}

// backlog returns how many connections may wait to be accepted. They have their buffers already, which must fit in half an
// allowance. The kernel delays further handshakes, as it does beyond Kafka's backlog of 50, and refuses none.
func (r *receiveBuffers) backlog() int {
	return int(min(max(r.initial.total/2/max(r.offered.Size, defaultReceiveBuffer), 1), math.MaxInt32))
}

// chargeGrowth also pauses or resumes each buffer's autotuning by the new limit. The caller holds mu.
func (r *receiveBuffers) chargeGrowth(bytes int64) {
	if bytes == 0 {
		return
	}
	r.growth.used += bytes
	limit := r.growth.limit()
	if bytes > 0 && limit <= defaultReceiveBuffer {
		r.warnings.warn("buffer growth", "receive buffers have stopped growing; raise the memory limit if producers are slow")
	}
	for b := range r.tuned {
		b.pauseFrom(limit)
	}
}

// pauseFrom changes neither the buffer's size nor its window, and so drops no packet.
func (b *receiveBuffer) pauseFrom(limit int64) {
	if paused := b.size.Load() >= limit; paused != b.paused {
		b.paused = paused
		sockets.PauseAutotuning(b.tcp, paused)
	}
}
