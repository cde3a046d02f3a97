package listen

import (
	"fmt"
	"io"
	"math"
	"slices"
	"sync"
)

// Span is a byte range of a file or of memory, to be sent as it is. engine.Span is one.
type Span interface {
	Size() int
	File() (fd uintptr, pos int64, ok bool)
	Buffers() [][]byte // nil: the bytes are not in memory
	AppendTo(dst []byte) ([]byte, error)
	Release()
}

// Lender is a Span whose Buffers may be sent without a copy.
type Lender interface {
	// Loan returns nil if the bytes must be copied. Otherwise they stay unchanged for as long as the kernel refers to them,
	// even after Release, and the caller calls end once the kernel no longer does.
	Loan() (end func())
}

// Out collects responses, with their size prefixes, as bytes with file spans spliced in. It is not safe for
// concurrent use.
type Out struct {
	buf    []byte
	pooled *[]byte // the pooled holder of buf; nil until Bytes is called
	spans  []splice
	inSpan int // bytes of all spans
	held   []Releaser
}

// Releaser is memory that a response has reserved.
type Releaser interface{ Release() }

type splice struct {
	at   int // position in buf before which the span goes
	span Span
}

// copyBelow is the size below which a span is copied rather than sent from its file, because an extra system call costs
// more than the copy.
const copyBelow = 32 << 10

// outs pools response buffers. An idle connection holds none.
var outs = sync.Pool{New: func() any { return new([]byte) }}

// Bytes returns the buffer to append a response to. The caller must keep its contents and pass the result to SetBytes.
func (o *Out) Bytes() []byte {
	if o.pooled == nil {
		o.pooled = outs.Get().(*[]byte)
		o.buf, *o.pooled = *o.pooled, nil
	}
	return o.buf
}

// SetBytes replaces the buffer.
func (o *Out) SetBytes(buf []byte) { o.buf = buf }

// Splice inserts a span before position at of the buffer, and takes ownership of it. Positions must not decrease.
func (o *Out) Splice(at int, s Span) {
	o.spans = append(o.spans, splice{at, s})
	o.inSpan += s.Size()
}

// Hold releases r once the collected responses are sent or discarded.
func (o *Out) Hold(r Releaser) { o.held = append(o.held, r) }

// Discard drops the collected responses.
func (o *Out) Discard() { o.reset() }

// flatBytes is the size of the buffer that flattenBelow makes.
func (o *Out) flatBytes(size int) int {
	n := len(o.buf)
	for _, s := range o.spans {
		if s.span.Size() < size {
			n += s.span.Size()
		}
	}
	return n
}

// pending returns the number of unsent bytes.
func (o *Out) pending() int { return len(o.buf) + o.inSpan }

// Flatten returns a copy of the collected responses and resets o.
func (o *Out) Flatten() ([]byte, error) {
	defer o.reset()
	if err := o.flattenBelow(math.MaxInt); err != nil {
		return nil, err
	}
	return slices.Clone(o.buf), nil
}

// flattenBelow copies into the buffer the spans that are smaller than size or can only be copied.
func (o *Out) flattenBelow(size int) error {
	if len(o.spans) == 0 {
		return nil
	}

	// The result is built in a second buffer, and the old one takes its place in the pool.
	spare := outs.Get().(*[]byte)
	defer outs.Put(spare)
	flat := slices.Grow((*spare)[:0], o.flatBytes(size))

	// The spans leave o meanwhile, so that a reset after a panic releases none of them twice (L4).
	spans := o.spans
	o.spans = nil
	kept := spans[:0]
	from := 0
	for i, s := range spans {
		flat = append(flat, o.buf[from:s.at]...)
		from = s.at
		if _, _, ok := s.span.File(); (ok || s.span.Buffers() != nil) && s.span.Size() >= size {
			kept = append(kept, splice{len(flat), s.span})
			continue
		}

		before := len(flat)
		var err error
		flat, err = s.span.AppendTo(flat)
		if err == nil && len(flat)-before != s.span.Size() {
			err = fmt.Errorf("span of %d bytes returned %d: %w", s.span.Size(), len(flat)-before, io.ErrUnexpectedEOF)
		}
		if err != nil {
			// reset must release exactly the spans that have not been released here.
			o.spans = slices.Concat(kept, spans[i:])
			return err
		}
		o.inSpan -= s.span.Size()
		s.span.Release()
	}

	flat = append(flat, o.buf[from:]...)
	*spare = reusable(o.buf)
	o.buf = flat
	o.spans = kept
	return nil
}

// maxKeptSpans bounds what an idle connection keeps of a fetch of many partitions.
const maxKeptSpans = 256

// reset empties o, releases its spans, and returns the buffer to the pool unless it is large.
func (o *Out) reset() {
	if o.pooled != nil {
		*o.pooled = reusable(o.buf)
		outs.Put(o.pooled)
	}

	// o is emptied first, so that another reset after a panic releases nothing twice (L4).
	spans, held := o.spans, o.held
	*o = Out{spans: spans[:0], held: held[:0]}
	if cap(spans) > maxKeptSpans {
		o.spans = nil
	}

	for _, s := range spans {
		s.span.Release()
	}
	for _, r := range held {
		r.Release()
	}
	clear(held)
}

// reusable is b emptied, or nil if it is too large to keep.
func reusable(b []byte) []byte {
	if cap(b) > 1<<20 {
		return nil
	}
	return b[:0]
}
