package listen

import (
	"sync"

	"github.com/streambus/streambus/broker/internal/base/sockets"
)

// autotuning bounds the growth of the receive buffers that may hold requests with acks=0. No client retries those, so the
// buffers must fit in memory when a stall fills them all.
//
// The kernel enlarges a buffer only as far as its client's rate and distance need, and never reduces it. It may do so
// while the buffer is below a quarter of the remaining allowance, so early connections leave some for later ones, and idle
// ones take none. Pausing changes neither a buffer's size nor its window, and so drops no packet.
type autotuning struct {
	mu      sync.Mutex
	left    int64 // bytes of growth
	buffers map[*socketState]*tunedBuffer
}

type tunedBuffer struct {
	size   int64
	paused bool
}

// measureEvery is after how many bytes a reader measures its buffer. Reads make it grow, faster than watchSockets samples.
const measureEvery = 32 << 10

// add begins to limit a buffer, unless its size is configured or the kernel cannot pause its autotuning.
func (a *autotuning) add(k *socketState) {
	if !sockets.CanPauseAutotuning(k.tcp) {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.buffers[k] = &tunedBuffer{size: k.initialBuffer}
	a.enforce(k, a.buffers[k])
}

// remove leaves a buffer to the kernel again, and returns its growth to the allowance.
func (a *autotuning) remove(k *socketState) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if b := a.buffers[k]; b != nil {
		delete(a.buffers, k)
		b.pause(k, false)
		a.charge(k.initialBuffer - b.size)
	}
}

// observe records a buffer's size.
func (a *autotuning) observe(k *socketState, size int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if b := a.buffers[k]; b != nil && size > b.size {
		grown := size - b.size
		b.size = size
		a.charge(grown)
	}
}

// charge takes bytes from the allowance. The caller holds mu.
func (a *autotuning) charge(bytes int64) {
	if bytes == 0 {
		return
	}
	a.left -= bytes
	for k, b := range a.buffers {
		a.enforce(k, b)
	}
}

func (a *autotuning) enforce(k *socketState, b *tunedBuffer) { b.pause(k, b.size >= a.left/4) }

func (b *tunedBuffer) pause(k *socketState, paused bool) {
	if paused != b.paused {
		b.paused = paused
		sockets.PauseAutotuning(k.tcp, paused)
	}
}

// limitAutotuning applies the limit to every connection but that of a producer that retries. The reader calls it before
// each request.
func (c *conn) limitAutotuning() {
	limited := c.socket.tcp != nil && c.s.o.SocketBytes > 0 && c.traffic.kind() != AckedProduce
	if limited == c.growthLimited {
		return
	}
	c.growthLimited = limited
	if limited {
		c.s.autotuning.add(&c.socket)
	} else {
		c.s.autotuning.remove(&c.socket)
	}
}

// noteRead follows each read from the connection.
func (c *conn) noteRead(bytes int) {
	if !c.growthLimited {
		return
	}
	c.unmeasured += bytes
	if c.unmeasured >= measureEvery {
		c.unmeasured = 0
		c.s.autotuning.observe(&c.socket, sockets.MemoryOf(c.socket.tcp).ReceiveBuffer)
	}
}
