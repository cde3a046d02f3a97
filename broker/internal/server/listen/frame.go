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

// Frame is one request without its size prefix, in pooled, reference-counted memory. The connection holds the first
// reference.
type Frame struct {
	Body []byte

	small    *[]byte        // from smallPools
	large    *memory.Buffer // from largeBuffers
	reserved reservation
	refs     atomic.Int32

	from *traffic // the connection's traffic; nil without a connection, and after Declare
}

// Retain adds a reference, which the caller must Release.
func (f *Frame) Retain() { f.refs.Add(1) }

// Release drops a reference. The last one frees the memory (L5).
func (f *Frame) Release() {
	switch n := f.refs.Add(-1); {
	case n > 0:
		return
	case n < 0:
		panic("listen: frame released more often than retained")
	}

	f.Body = nil
	if f.small != nil {
		smallPools[smallClass(len(*f.small))].Put(f.small)
	}
	if f.large != nil {
		whole := f.reserved.budget.whole
		largeBuffers.Put(f.large, min(whole.Free()+f.reserved.whole, whole.Size()/4))
	}
	f.reserved.free()
}

// Large requests live outside the Go heap, which would otherwise grow to twice their size. An unthrottled producer
// sends requests of several MiB, and allocating, zeroing and collecting those took a fifth of the broker's CPU time.
// Small requests live in the heap and are charged double.
const (
	minClass      = 12      // 4 KiB
	firstBytes    = 8 << 10 // the least that is reserved for a large frame before its bytes arrive (L2)
	maxFirstBytes = 4 << 20 // the most, unless over half of the budget is free (frameBudget.atOnce)
)

var (
	smallPools   [4]sync.Pool // 4 to 32 KiB, in powers of two
	largeBuffers memory.Buffers
)

func smallClass(n int) int { return max(bits.Len(uint(max(n, 1)-1)), minClass) - minClass }

// errFrame marks an invalid size prefix.
var errFrame = errors.New("invalid frame")

// frameReader reads the frames of one connection. Unlike wire.ReadFrame, which clients use, it waits for a memory
// budget and moves a deadline.
type frameReader struct {
	r        io.Reader
	limit    int
	budget   *frameBudget
	timer    bodyTimer
	protocol string      // the listener's security.protocol
	largest  int         // largest complete frame so far; that much may be reserved at once for the next
	spare    atomic.Bool // see reservation.takeSmall
	prefix   [4]byte     // It is a field to avoid an allocation.
}

// bodyTimer is the read deadline of a frame's body.
type bodyTimer interface {
	// armBody sets the deadline for the next minProgress bytes.
	armBody()
	// mayStall reports whether the connection may stay open after so many deadlines in a row have passed without a byte.
	mayStall(deadlines int) bool
}

// next reads one frame. It reserves memory for a large frame in steps as the bytes arrive, except up to a size that the
// connection has sent before. Errors: io.EOF at a frame boundary, errFrame, ctx's, or the reader's.
func (fr *frameReader) next(ctx context.Context) (*Frame, error) {
	if _, err := io.ReadFull(fr.r, fr.prefix[:]); err != nil {
		return nil, err
	}
	n := int(int32(binary.BigEndian.Uint32(fr.prefix[:])))
	if limit := min(fr.limit, int(fr.budget.largest.Load())); n < 0 || n > limit {
		if err := wrongProtocol(fr.prefix, fr.protocol); err != nil {
			return nil, err
		}
		return nil, fmt.Errorf("%w: size %d is outside the limit of %d bytes", errFrame, n, limit)
	}

	f := &Frame{reserved: reservation{budget: fr.budget}}
	f.refs.Store(1)
	if err := fr.fill(ctx, f, n); err != nil {
		f.Release()
		return nil, err
	}
	fr.largest = max(fr.largest, n)
	return f, nil
}

// fill reads a body of n bytes into f.
func (fr *frameReader) fill(ctx context.Context, f *Frame, n int) error {
	if class := smallClass(n); class < len(smallPools) {
		return fr.fillSmall(ctx, f, n, class)
	}

	// A size prefix alone must not claim much memory (L2). So unless the connection has sent such a frame before, the
	// reservation starts small, and grows eightfold each time the client has filled it.
	step := n
	if n > max(firstBytes, fr.budget.atOnce(fr.largest)) {
		step = fr.budget.firstPart(fr.largest)
	}
	for have := 0; have < n; step *= 8 {
		want, err := f.reserved.grow(ctx, min(n, step), n)
		if err != nil {
			return err
		}
		// Pooled buffers are resident too, so they must fit in what is left of the budget.
		largeBuffers.Shrink(fr.budget.whole.Free())
		if f.large == nil {
			f.large = largeBuffers.Get(n, want == n)
		}
		if err := fr.read(f.large.B[have:want], &f.reserved); err != nil {
			return err
		}
		have = want
	}
	f.Body = f.large.B[:n:n]
	return nil
}

// minProgress is how much of a frame must arrive under one deadline, or it counts as stalled.
const minProgress = 64 << 10

// read fills b, for which held is reserved.
func (fr *frameReader) read(b []byte, held *reservation) error {
	defer held.setStalled(false)
	for silent := 0; len(b) > 0; {
		fr.timer.armBody()
		n, err := io.ReadAtLeast(fr.r, b, min(len(b), minProgress))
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
		// is treated as an idle one, as on Kafka, unless another client needs the memory that its frame holds.
		if !errors.Is(err, os.ErrDeadlineExceeded) || held.blocksOthers() || !fr.timer.mayStall(silent) {
			return noEOF(err)
		}
	}
	return nil
}

func (fr *frameReader) fillSmall(ctx context.Context, f *Frame, n, class int) error {
	if class > 0 || !f.reserved.takeSmall(&fr.spare) {
		if _, err := f.reserved.grow(ctx, n, n); err != nil {
			return err
		}
	}
	largeBuffers.Shrink(fr.budget.whole.Free())

	var ok bool
	f.small, ok = smallPools[class].Get().(*[]byte)
	if !ok {
		buf := make([]byte, 1<<(class+minClass))
		f.small = &buf
	}
	if err := fr.read((*f.small)[:n], &f.reserved); err != nil {
		return err
	}
	f.Body = (*f.small)[:n:n]
	return nil
}

// noEOF turns an EOF inside a frame into io.ErrUnexpectedEOF.
func noEOF(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// NewFrame wraps bytes that did not come from a connection. They are neither pooled nor charged.
func NewFrame(body []byte) *Frame {
	f := &Frame{Body: body}
	f.refs.Store(1)
	return f
}
