package listen

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"os"
	"sync"
	"sync/atomic"

	"github.com/streambus/streambus/broker/internal/base/memory"
)

// RequestBuffer holds one request without its size prefix, in pooled, reference-counted memory. The connection holds
// the first reference.
type RequestBuffer struct {
	Body []byte

	small    *[]byte        // from smallPools
	large    *memory.Buffer // from largeBuffers
	reserved reservation
	refs     atomic.Int32

	from *traffic // the connection's traffic; nil without a connection, and after Declare
}

// Retain adds a reference, which the caller must Release.
func (buf *RequestBuffer) Retain() { buf.refs.Add(1) }

// Release drops a reference. The last one frees the memory (L5).
func (buf *RequestBuffer) Release() {
	switch n := buf.refs.Add(-1); {
	case n > 0:
		return
	case n < 0:
		panic("listen: request buffer released more often than retained")
	}

	buf.Body = nil
	if buf.small != nil {
		smallPools[smallClass(len(*buf.small))].Put(buf.small)
	}
	if buf.large != nil {
		whole := buf.reserved.budget.whole
		largeBuffers.Put(buf.large, min(whole.Free()+buf.reserved.whole, whole.Size()/4))
	}
	buf.reserved.free()
}

// Large requests live outside the Go heap, which would otherwise grow to twice their size. An unthrottled producer
// sends requests of several MiB, and allocating, zeroing and collecting those took a fifth of the broker's CPU time.
// Small requests live in the heap and are charged double.
const (
	minClass      = 12      // 4 KiB
	firstBytes    = 8 << 10 // the least that is reserved for a large request before its bytes arrive (L2)
	maxFirstBytes = 4 << 20 // the most, unless over half of the budget is free (requestBudget.atOnce)
)

var (
	smallPools   [4]sync.Pool // 4 to 32 KiB, in powers of two
	largeBuffers memory.Buffers
)

func smallClass(n int) int { return max(bits.Len(uint(max(n, 1)-1)), minClass) - minClass }

// errSizePrefix marks an invalid size prefix.
var errSizePrefix = errors.New("invalid size prefix")

// requestReader reads the requests of one connection. Unlike wire.ReadFrame, which clients use, it waits for a memory
// budget and moves a deadline.
type requestReader struct {
	r        io.Reader
	limit    int
	budget   *requestBudget
	timer    bodyTimer
	protocol string      // the listener's security.protocol
	largest  int         // largest complete request so far; that much may be reserved at once for the next
	spare    atomic.Bool // see reservation.takeSmall
	prefix   [4]byte     // It is a field to avoid an allocation.
}

// bodyTimer is the read deadline of a request's body.
type bodyTimer interface {
	// armBody sets the deadline for the next minProgress bytes.
	armBody()
	// mayStall reports whether the connection may stay open after so many deadlines in a row have passed without a byte.
	mayStall(deadlines int) bool
}

// next reads one request. It reserves memory for a large request in steps as the bytes arrive, except up to a size
// that the connection has sent before. Errors: io.EOF at a request boundary, errSizePrefix, ctx's, or the reader's.
func (rr *requestReader) next(ctx context.Context) (*RequestBuffer, error) {
	if _, err := io.ReadFull(rr.r, rr.prefix[:]); err != nil {
		return nil, err
	}
	n := int(int32(binary.BigEndian.Uint32(rr.prefix[:])))
	if limit := min(rr.limit, int(rr.budget.largest.Load())); n < 0 || n > limit {
		if err := wrongProtocol(rr.prefix, rr.protocol); err != nil {
			return nil, err
		}
		return nil, fmt.Errorf("%w: size %d is outside the limit of %d bytes", errSizePrefix, n, limit)
	}

	buf := &RequestBuffer{reserved: reservation{budget: rr.budget}}
	buf.refs.Store(1)
	if err := rr.fill(ctx, buf, n); err != nil {
		buf.Release()
		return nil, err
	}
	rr.largest = max(rr.largest, n)
	return buf, nil
}

// fill reads a body of n bytes into buf.
func (rr *requestReader) fill(ctx context.Context, buf *RequestBuffer, n int) error {
	if class := smallClass(n); class < len(smallPools) {
		return rr.fillSmall(ctx, buf, n, class)
	}

	// A size prefix alone must not claim much memory (L2). So unless the connection has sent such a request before, the
	// reservation starts small, and grows eightfold each time the client has filled it.
	step := n
	if n > max(firstBytes, rr.budget.atOnce(rr.largest)) {
		step = rr.budget.firstPart(rr.largest)
	}
	for have := 0; have < n; step *= 8 {
		want, err := buf.reserved.grow(ctx, min(n, step), n)
		if err != nil {
			return err
		}
		// Pooled buffers are resident too, so they must fit in what is left of the budget.
		largeBuffers.Shrink(rr.budget.whole.Free())
		if buf.large == nil {
			buf.large = largeBuffers.Get(n, want == n)
		}
		if err := rr.read(buf.large.B[have:want], &buf.reserved); err != nil {
			return err
		}
		have = want
	}
	buf.Body = buf.large.B[:n:n]
	return nil
}

// minProgress is how much of a request must arrive under one deadline, or it counts as stalled.
const minProgress = 64 << 10

// read fills b, for which held is reserved.
func (rr *requestReader) read(b []byte, held *reservation) error {
	defer held.setStalled(false)
	for silent := 0; len(b) > 0; {
		rr.timer.armBody()
		n, err := io.ReadAtLeast(rr.r, b, min(len(b), minProgress))
		b = b[n:]
		if n > 0 {
			silent = 0
		} else {
			silent++
		}
		held.setStalled(err != nil)
		if err == nil {
			continue
		}

		// Closing the connection loses its requests with acks=0 that are in transit. So a client that stalls or trickles
		// is treated as an idle one, as on Kafka, unless another client needs the memory that its request holds.
		if !errors.Is(err, os.ErrDeadlineExceeded) || held.blocksOthers() || !rr.timer.mayStall(silent) {
			return noEOF(err)
		}
	}
	return nil
}

func (rr *requestReader) fillSmall(ctx context.Context, buf *RequestBuffer, n, class int) error {
	if class > 0 || !buf.reserved.takeSmall(&rr.spare) {
		if _, err := buf.reserved.grow(ctx, n, n); err != nil {
			return err
		}
	}
	largeBuffers.Shrink(rr.budget.whole.Free())

	var ok bool
	buf.small, ok = smallPools[class].Get().(*[]byte)
	if !ok {
		b := make([]byte, 1<<(class+minClass))
		buf.small = &b
	}
	if err := rr.read((*buf.small)[:n], &buf.reserved); err != nil {
		return err
	}
	buf.Body = (*buf.small)[:n:n]
	return nil
}

// noEOF turns an EOF inside a request into io.ErrUnexpectedEOF.
func noEOF(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// NewRequestBuffer wraps bytes that did not come from a connection. They are neither pooled nor charged.
func NewRequestBuffer(body []byte) *RequestBuffer {
	buf := &RequestBuffer{Body: body}
	buf.refs.Store(1)
	return buf
}
