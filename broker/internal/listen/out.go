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

// Out collects responses, whole frames with their size prefixes: bytes, with spans of files spliced in. One goroutine
// at a time touches it.
type Out struct {
	buf    []byte
	home   *[]byte // of outs, where buf goes when it is empty; nil: nothing was asked for yet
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

// copyBelow is the size under which a span is read and copied rather than sent from its file: a system call of its own
// costs more than the copy.
const copyBelow = 32 << 10

// outs are buffers that no connection answers with now. One that waits for a request has none.
var outs = sync.Pool{New: func() any { return new([]byte) }}

// Bytes is the buffer to append a frame to; give the result to SetBytes. What is in it already must stay.
func (o *Out) Bytes() []byte {
	if o.home == nil {
		o.home = outs.Get().(*[]byte)
		o.buf, *o.home = *o.home, nil
	}
	return o.buf
}

// SetBytes takes the buffer back.
func (o *Out) SetBytes(buf []byte) { o.buf = buf }

// Splice puts a span before the byte at position at of the buffer. Positions must not go down. The Out owns the span from
// now on.
func (o *Out) Splice(at int, s Span) {
	o.spans = append(o.spans, splice{at, s})
	o.inSpan += s.Size()
}

// Hold releases r when what has been collected is sent or discarded.
func (o *Out) Hold(r Releaser) { o.held = append(o.held, r) }

// Discard forgets all that was collected.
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

// pending says how many bytes wait to be sent.
func (o *Out) pending() int { return len(o.buf) + o.inSpan }

// Flatten gives all that was collected as bytes of the caller's own, and forgets it.
func (o *Out) Flatten() ([]byte, error) {
	defer o.reset()
	if err := o.flattenBelow(math.MaxInt); err != nil {
		return nil, err
	}
	return slices.Clone(o.buf), nil
}

// flattenBelow reads spans that are smaller, or can only be copied, into the buffer.
func (o *Out) flattenBelow(size int) error {
	if len(o.spans) == 0 {
		return nil
	}
	spare := outs.Get().(*[]byte)
	defer outs.Put(spare)
	flat := (*spare)[:0]
	kept := o.spans[:0]
	from := 0
	for i, s := range o.spans {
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
			err = fmt.Errorf("span of %d bytes gave %d: %w", s.span.Size(), len(flat)-before, io.ErrUnexpectedEOF)
		}
		if err != nil {
			o.spans = slices.Concat(kept, o.spans[i:])
			return err
		}
		o.inSpan -= s.span.Size()
		s.span.Release()
	}
	o.buf, o.spans, *spare = append(flat, o.buf[from:]...), kept, reusable(o.buf)
	return nil
}

// maxKeptSpans bounds what an idle connection keeps of a fetch of many partitions.
const maxKeptSpans = 256

// reset forgets all, releasing the spans not sent, and leaves a buffer of modest size to others.
func (o *Out) reset() {
	for _, s := range o.spans {
		s.span.Release()
	}
	if o.home != nil {
		*o.home = reusable(o.buf)
		outs.Put(o.home)
	}
	for _, r := range o.held {
		r.Release()
	}
	clear(o.held)
	if cap(o.spans) > maxKeptSpans {
		o.spans = nil
	}
	*o = Out{spans: o.spans[:0], held: o.held[:0]}
}

// reusable is b emptied, or nil if it is too large to keep.
func reusable(b []byte) []byte {
	if cap(b) > 1<<20 {
		return nil
	}
	return b[:0]
}
