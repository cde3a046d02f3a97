package listen

import (
	"errors"
	"fmt"
	"io"
	"sync"

	"golang.org/x/sys/unix"
)

// A connection without a raw descriptor (TLS, or a pipe in tests) sends responses through memory, in chunks. It holds
// two buffers while it sends, whatever the response size, and none otherwise. Chunks are filled completely, across span
// boundaries, so that TLS encrypts full records.
const (
	chunkBytes     = 8 * recordBytes
	recordBytes    = 16 << 10                            // TLS's largest record
	encryptedBytes = chunkBytes + (8+1)*(recordBytes/64) // an encrypted chunk; no cipher suite adds 256 bytes per record
)

var (
	plainChunks     = sync.Pool{New: func() any { return new([chunkBytes]byte) }}
	records         = sync.Pool{New: func() any { return new([recordBytes]byte) }}
	encryptedChunks = sync.Pool{New: func() any { return new([encryptedBytes]byte) }}
)

// packer fills chunks and sends them.
type packer struct {
	s      *sender
	buf    []byte
	filled int
	wait   bool // writes may wait for the client
}

// sendChunks sends everything in o. It uses single-record chunks if o is small or there is no scratch memory.
func (s *sender) sendChunks(o *Out, wait bool) (err error) {
	if o.pending() <= recordBytes || !s.borrow(chunkBytes+encryptedBytes) {
		buf := records.Get().(*[recordBytes]byte)
		defer records.Put(buf)
		return (&packer{s: s, buf: buf[:], wait: wait}).all(o)
	}

	chunk := plainChunks.Get().(*[chunkBytes]byte)
	defer plainChunks.Put(chunk)
	if s.tlsSocket != nil {
		buf := encryptedChunks.Get().(*[encryptedBytes]byte)
		defer encryptedChunks.Put(buf)
		s.tlsSocket.hold(buf[:])
		defer func() { err = errors.Join(err, s.tlsSocket.release()) }()
	}
	return (&packer{s: s, buf: chunk[:], wait: wait}).all(o)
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
		n := copy(p.buf[p.filled:], b)
		b = b[n:]
		if err := p.add(n); err != nil {
			return err
		}
	}
	return nil
}

// span copies a span into chunks.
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
		n, err := unix.Pread(int(fd), p.buf[p.filled:min(p.filled+left, len(p.buf))], pos)
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case err != nil:
			return fmt.Errorf("read span: %w", err)
		case n == 0:
			return fmt.Errorf("read span: the file ends %d bytes early: %w", left, io.ErrUnexpectedEOF)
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
		err = fmt.Errorf("span of %d bytes returned %d: %w", sp.Size(), len(b), io.ErrUnexpectedEOF)
	}
	return b, err
}

// add counts n bytes added to the chunk, and sends the chunk when it is full.
func (p *packer) add(n int) error {
	p.filled += n
	if p.filled < len(p.buf) {
		return nil
	}
	return p.flush()
}

func (p *packer) flush() error {
	if p.filled == 0 {
		return nil
	}
	if p.wait {
		if err := p.s.beginStep(); err != nil {
			return err
		}
	}
	p.s.count.CopiedBytes.Add(int64(p.filled))
	_, err := p.s.conn.Write(p.buf[:p.filled])
	p.filled = 0
	return err
}
