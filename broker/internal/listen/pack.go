package listen

import (
	"errors"
	"fmt"
	"io"
	"sync"

	"golang.org/x/sys/unix"
)

// A connection without a descriptor to send to (TLS; a pipe in tests) gets its responses by way of memory, in pieces: whatever the size of a
// response, a connection holds two buffers while it sends, and none otherwise. The pieces are filled to the brim, over the borders of what they
// are made of, so that TLS has full records to encrypt.
const (
	pieceBytes  = 8 * recordBytes
	recordBytes = 16 << 10                            // TLS's largest record
	sealedBytes = pieceBytes + (8+1)*(recordBytes/64) // the same encrypted; 256 bytes a record are more than any suite adds
)

var (
	unsealed = sync.Pool{New: func() any { return new([pieceBytes]byte) }}
	records  = sync.Pool{New: func() any { return new([recordBytes]byte) }}
	sealed   = sync.Pool{New: func() any { return new([sealedBytes]byte) }}
)

// packer fills pieces and sends them.
type packer struct {
	s    *sender
	buf  []byte
	full int
}

// sendPieces sends everything in o. Its pieces are single records if it is small, or if there is no scratch memory.
func (s *sender) sendPieces(o *Out) (err error) {
	if o.pending() <= recordBytes || !s.borrow(pieceBytes+sealedBytes) {
		buf := records.Get().(*[recordBytes]byte)
		defer records.Put(buf)
		return (&packer{s: s, buf: buf[:]}).all(o)
	}
	piece := unsealed.Get().(*[pieceBytes]byte)
	defer unsealed.Put(piece)
	if s.gather != nil {
		buf := sealed.Get().(*[sealedBytes]byte)
		defer sealed.Put(buf)
		s.gather.hold(buf[:])
		defer func() { err = errors.Join(err, s.gather.release()) }()
	}
	return (&packer{s: s, buf: piece[:]}).all(o)
}

func (p *packer) all(o *Out) error {
	from := 0
	for _, sp := range o.spans {
		if err := p.bytes(o.buf[from:sp.at]); err != nil {
			return err
		}
		from = sp.at
		if err := p.span(sp.span); err != nil {
			return err
		}
	}
	if err := p.bytes(o.buf[from:]); err != nil {
		return err
	}
	return p.flush()
}

func (p *packer) bytes(b []byte) error {
	for len(b) > 0 {
		n := copy(p.buf[p.full:], b)
		b = b[n:]
		if err := p.add(n); err != nil {
			return err
		}
	}
	return nil
}

// span reads a file's bytes piece by piece.
func (p *packer) span(sp Span) error {
	if bufs := sp.Buffers(); bufs != nil {
		for _, b := range bufs {
			if err := p.bytes(b); err != nil {
				return err
			}
		}
		return nil
	}
	fd, pos, ok := sp.File()
	if !ok {
		b, err := readSpan(sp)
		return errors.Join(err, p.bytes(b))
	}
	for left := sp.Size(); left > 0; {
		n, err := unix.Pread(int(fd), p.buf[p.full:min(p.full+left, len(p.buf))], pos)
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case err != nil:
			return fmt.Errorf("read to send: %w", err)
		case n == 0:
			return fmt.Errorf("read to send: the file ends %d bytes early: %w", left, io.ErrUnexpectedEOF)
		}
		left -= n
		pos += int64(n)
		if err := p.add(n); err != nil {
			return err
		}
	}
	return nil
}

// readSpan copies a span that has neither a descriptor nor buffers.
func readSpan(sp Span) ([]byte, error) {
	b, err := sp.AppendTo(nil)
	if err == nil && len(b) != sp.Size() {
		err = fmt.Errorf("span of %d bytes gave %d: %w", sp.Size(), len(b), io.ErrUnexpectedEOF)
	}
	return b, err
}

// add counts n bytes that were put into the piece, and sends it when it is full.
func (p *packer) add(n int) error {
	if p.full += n; p.full < len(p.buf) {
		return nil
	}
	return p.flush()
}

func (p *packer) flush() error {
	if p.full == 0 {
		return nil
	}
	p.s.arm()
	p.s.count.CopiedBytes.Add(int64(p.full))
	_, err := p.s.conn.Write(p.buf[:p.full])
	p.full = 0
	return err
}
