package listen

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"sync"
	"sync/atomic"

	"github.com/streambus/streambus/broker/internal/memory"
)

// Frame is one request as it came, without its size prefix, in memory that is used again. It is born with one owner, the connection;
// Retain adds one.
type Frame struct {
	Body []byte

	small  *[]byte        // of smalls
	large  *memory.Buffer // of larges
	held   held
	owners atomic.Int32
}

// Retain adds an owner, who must call Release.
func (f *Frame) Retain() { f.owners.Add(1) }

// Release takes an owner away; the last one gives the memory back (L5).
func (f *Frame) Release() {
	switch n := f.owners.Add(-1); {
	case n > 0:
		return
	case n < 0:
		panic("listen: frame released more often than retained")
	}
	f.Body = nil
	if f.small != nil {
		smalls[smallClass(len(*f.small))].Put(f.small)
	}
	if f.large != nil {
		whole := f.held.room.whole
		larges.Put(f.large, min(whole.Free()+f.held.whole, whole.Size()/4))
	}
	f.held.free()
}

// Large requests lie outside of Go's heap, which would grow to twice of what they need. A producer that is never told to wait gathers requests
// of several MiB: to allocate, clear and collect those was a fifth of the broker's CPU time. Small ones lie in the heap, and count double.
const (
	minClass   = 12      // 4 KiB
	firstBytes = 8 << 10 // taken for a large frame before its first bytes are here (L2)
	mostFirst  = 4 << 20 // the same, on a connection that has sent as large a one before
)

var (
	smalls [4]sync.Pool // of 4 to 32 KiB, by powers of two
	larges memory.Buffers
)

func smallClass(n int) int { return max(bits.Len(uint(max(n, 1)-1)), minClass) - minClass }

// errFrame is the class of size prefixes that cannot be meant.
var errFrame = errors.New("bad frame")

// frameReader reads the frames of one connection. (wire.ReadFrame does as much for clients; it knows no budget to wait for
// and no deadline to move on.)
type frameReader struct {
	r        io.Reader
	limit    int
	room     *room
	arm      func(left int) // sets the deadline for so many bytes
	protocol string         // that clients need here
	usual    int            // size of the largest frame that came whole so far: as much may be taken at once next time
	spare    atomic.Bool    // see held.takeSmall
	prefix   [4]byte        // of the frame that is read; here it costs no allocation
}

// next reads one frame. Where it is large, memory is taken in steps as the bytes arrive, but for the size that the connection has sent before.
// Errors: io.EOF at a clean end, errFrame, ctx's, or the reader's.
func (fr *frameReader) next(ctx context.Context) (*Frame, error) {
	if _, err := io.ReadFull(fr.r, fr.prefix[:]); err != nil {
		return nil, err
	}
	n := int(int32(binary.BigEndian.Uint32(fr.prefix[:])))
	if n < 0 || n > fr.limit {
		if err := stranger(fr.prefix, fr.protocol); err != nil {
			return nil, err
		}
		return nil, fmt.Errorf("%w: %d bytes announced, at most %d are taken", errFrame, n, fr.limit)
	}
	f := &Frame{held: held{room: fr.room}}
	f.owners.Store(1)
	if err := fr.fill(ctx, f, n); err != nil {
		f.Release()
		return nil, err
	}
	fr.usual = max(fr.usual, n)
	return f, nil
}

func (fr *frameReader) fill(ctx context.Context, f *Frame, n int) error {
	if class := smallClass(n); class < len(smalls) {
		return fr.fillSmall(ctx, f, n, class)
	}
	step := n
	if n > max(firstBytes, fr.room.atOnce(fr.usual)) {
		step = fr.room.firstPart(fr.usual)
	}
	for have := 0; have < n; step *= 8 {
		want, err := f.held.grow(ctx, min(n, step), n)
		if err != nil {
			return err
		}
		larges.Shrink(fr.room.whole.Free()) // what nobody uses makes room
		if f.large == nil {
			f.large = larges.Get(n, want == n)
		}
		if err := fr.read(f.large.B[have:want]); err != nil {
			return err
		}
		have = want
	}
	f.Body = f.large.B[:n:n]
	return nil
}

// mostAwaited is how much of a frame has a deadline of its own. A client that falls silent in the middle of a large one does not keep its memory for as
// long as the whole may take.
const mostAwaited = 1 << 20

// read fills b.
func (fr *frameReader) read(b []byte) error {
	for len(b) > 0 {
		n := min(len(b), mostAwaited)
		fr.arm(n)
		if _, err := io.ReadFull(fr.r, b[:n]); err != nil {
			return noEOF(err)
		}
		b = b[n:]
	}
	return nil
}

func (fr *frameReader) fillSmall(ctx context.Context, f *Frame, n, class int) error {
	if class > 0 || !f.held.takeSmall(&fr.spare) {
		if _, err := f.held.grow(ctx, n, n); err != nil {
			return err
		}
	}
	larges.Shrink(fr.room.whole.Free())
	var ok bool
	if f.small, ok = smalls[class].Get().(*[]byte); !ok {
		buf := make([]byte, 1<<(class+minClass))
		f.small = &buf
	}
	if err := fr.read((*f.small)[:n]); err != nil {
		return err
	}
	f.Body = (*f.small)[:n:n]
	return nil
}

// noEOF keeps the middle of a frame from looking like a clean end.
func noEOF(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// NewFrame is a Frame of bytes that did not come from a connection: nothing is pooled or counted.
func NewFrame(body []byte) *Frame {
	f := &Frame{Body: body}
	f.owners.Store(1)
	return f
}
