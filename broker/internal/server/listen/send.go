package listen

import (
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/streambus/streambus/broker/internal/base/sockets"
	"golang.org/x/sys/unix"
)

// maxSendfile limits one sendfile call. A page cache miss blocks the thread inside the call, so steps must be short;
// 128 to 512 KiB measured best.
const maxSendfile = 256 << 10

// maxWrite limits one write from memory.
const maxWrite = 256 << 10

// Counters count the bytes sent on all connections.
type Counters struct {
	CopiedBytes   atomic.Int64 // written from memory
	SendfileBytes atomic.Int64 // sent from files by the kernel
	SendfileCalls atomic.Int64
}

// sender writes to one connection. For plaintext TCP it uses the raw descriptor, because package net has no sendfile
// with an explicit offset (io.Copy uses the file position, which a shared descriptor cannot provide).
type sender struct {
	conn      net.Conn
	raw       syscall.RawConn // nil: everything is sent through memory (chunk.go)
	tlsSocket *tlsSocket      // nil: no TLS
	count     *Counters
	work      *Work
	timeout   time.Duration // per step; a peer that reads nothing for this long is disconnected (L3)
	armed     bool          // the connection has a write deadline

	scratch  *scratch // nil: unbounded
	borrowed int64    // from scratch
	loans    loans

	// The callback of raw.Write, its arguments and its result are fields, so that a response allocates nothing.
	callback func(uintptr) bool
	unsent   []byte
	flags    int
	noWait   bool
	err      error
}

func newSender(c net.Conn, count *Counters, timeout time.Duration) (*sender, error) {
	s := &sender{conn: c, count: count, timeout: timeout}
	sc, ok := c.(syscall.Conn)
	if !ok {
		return s, nil // TLS and in-process pipes have no descriptor.
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return nil, fmt.Errorf("raw connection: %w", err)
	}
	s.raw, s.callback = raw, s.write
	return s, nil
}

// send writes everything in o and resets it.
func (s *sender) send(o *Out) error {
	defer o.reset()
	defer s.repay()
	s.endAckedLoans()

	// Copying a small span into the buffer is cheaper than a system call for it.
	if s.raw != nil && len(o.spans) > 0 && s.borrow(o.flatBytes(copyBelow)) {
		begin := Now()
		err := o.flattenBelow(copyBelow)
		s.work.Since(begin)
		if err != nil {
			return err
		}
	}
	// A client that does not read pins the whole buffer, so its spare capacity is either counted or dropped (L8).
	if !s.borrow(cap(o.buf) - len(o.buf)) {
		o.buf = slices.Clone(o.buf)
	}

	defer s.disarm()
	if s.tlsSocket != nil {
		return s.sendTLS(o)
	}
	if s.raw == nil {
		return s.sendChunks(o, true)
	}

	// On a bare socket, the buffer's bytes alternate with the spans, which are sent from where they are.
	from := 0
	for _, sp := range o.spans {
		if err := s.bytes(o.buf[from:sp.at], msgMore); err != nil {
			return err
		}
		from = sp.at
		if err := s.span(sp.span); err != nil {
			return err
		}
	}
	return s.bytes(o.buf[from:], 0)
}

// sendTLS writes a response of one record without waiting, like an inline one. That needs a deadline only if the socket
// does not take all of it.
func (s *sender) sendTLS(o *Out) error {
	g := s.tlsSocket
	begin := g.writing.now()
	defer func() {
		g.stopWaiting()
		s.work.Add(g.writing.now() - begin)
	}()

	wait := o.pending() > recordBytes || !s.canTry() || g.hasUnsent()
	if err := s.sendChunks(o, wait); err != nil || !g.hasUnsent() {
		return err
	}
	return s.beginStep()
}

// beginStep lets the next write of a chunk wait for the client until a new deadline. It sends what TLS has kept.
func (s *sender) beginStep() error {
	// The deadline comes first, because the reader's writes may wait from now on too.
	s.arm()
	if s.tlsSocket == nil {
		return nil
	}
	return s.tlsSocket.resumeWaiting()
}

// arm sets the write deadline for the next step. The sender avoids that unless a write may block, since a deadline is a
// runtime timer.
func (s *sender) arm() {
	s.armed = true
	_ = s.conn.SetWriteDeadline(time.Now().Add(s.timeout)) // An error shows at the next write.
}

func (s *sender) disarm() {
	if s.armed {
		s.armed = false
		_ = s.conn.SetWriteDeadline(time.Time{})
	}
}

// bytes writes b to a bare socket. With MSG_MORE the kernel holds it back for the span that follows.
func (s *sender) bytes(b []byte, flags int) error {
	if len(b) == 0 {
		return nil
	}
	s.count.CopiedBytes.Add(int64(len(b)))
	s.unsent = b
	s.flags = flags
	s.err = nil
	err := s.raw.Write(s.callback)
	s.unsent = nil
	if err == nil && s.err != nil {
		err = fmt.Errorf("send: %w", s.err)
	}
	return err
}

// canTry reports whether the connection supports try.
func (s *sender) canTry() bool {
	if s.tlsSocket != nil {
		return s.tlsSocket.bare.raw != nil
	}
	return s.raw != nil
}

// try writes as much of b as it can without waiting. Unless it is done, the caller must send the rest, even if that is
// empty. An error surfaces then.
func (s *sender) try(b []byte) (rest []byte, done bool) {
	if s.tlsSocket != nil {
		return s.tryTLS(b)
	}
	s.endAckedLoans()

	s.unsent = b
	s.flags = 0
	s.noWait = true
	_ = s.raw.Write(s.callback)
	rest = s.unsent
	s.unsent = nil
	s.noWait = false

	s.count.CopiedBytes.Add(int64(len(b) - len(rest)))
	return rest, len(rest) == 0
}

// tryTLS encrypts all of b or nothing. A large response is left to the writer, which needs no unbounded buffer for it.
func (s *sender) tryTLS(b []byte) (rest []byte, done bool) {
	if len(b) > recordBytes {
		return b, false
	}
	defer s.work.Since(Now())
	// The writer will see this error, because crypto/tls returns it again for every later write.
	if _, err := s.conn.Write(b); err != nil {
		return b, false
	}
	s.count.CopiedBytes.Add(int64(len(b)))
	return nil, !s.tlsSocket.hasUnsent()
}

// write sends what the socket accepts, and reports whether it is done waiting.
func (s *sender) write(fd uintptr) bool {
	for progress := false; len(s.unsent) > 0; {
		n, err := sockets.Send(int(fd), s.unsent[:min(len(s.unsent), maxWrite)], s.flags)
		switch {
		case errors.Is(err, unix.EAGAIN) && !s.noWait:
			if progress || !s.armed {
				s.arm()
			}
			return false
		case err != nil && !errors.Is(err, unix.EINTR):
			s.err = err
			return true
		}
		s.unsent = s.unsent[n:]
		progress = true
	}

	// The next step must not inherit what is left of this step's deadline.
	if s.armed {
		s.arm()
	}
	return true
}

// span sends a span, with sendfile if it is in a file.
func (s *sender) span(sp Span) error {
	in, pos, ok := sp.File()
	if !ok && sp.Buffers() != nil {
		return s.buffers(sp)
	}
	if !ok {
		b, err := readSpan(sp)
		if err != nil {
			return err
		}
		return s.bytes(b, 0)
	}

	left := sp.Size()
	s.count.SendfileBytes.Add(int64(left))
	return s.retry(func(fd int) (bool, error) {
		s.count.SendfileCalls.Add(1)
		n, err := sendfile(fd, int(in), &pos, min(left, maxSendfile))
		if n == 0 && err == nil {
			return false, fmt.Errorf("sendfile: the file ends %d bytes early: %w", left, io.ErrUnexpectedEOF)
		}
		left -= max(n, 0)
		return left == 0, err
	})
}

// buffers sends a span from the memory that holds it.
func (s *sender) buffers(sp Span) error {
	s.count.CopiedBytes.Add(int64(sp.Size()))
	bufs := slices.Clone(sp.Buffers())
	if s.lend(sp) {
		var err error
		if bufs, err = s.splice(bufs); err != nil || len(bufs) == 0 {
			return err
		}
	}
	return s.retry(func(fd int) (bool, error) {
		n, err := unix.SendmsgBuffers(fd, bufs[:min(len(bufs), maxBuffers)], nil, nil, unix.MSG_NOSIGNAL)
		bufs = skip(bufs, n)
		return len(bufs) == 0, err
	})
}

// spliceFrom is the size from which handing pages to the socket is cheaper than copying them.
const spliceFrom = 96 << 10

// skip returns what follows the first n bytes of bufs, which it modifies.
func skip(bufs [][]byte, n int) [][]byte {
	for len(bufs) > 0 && n >= len(bufs[0]) {
		n, bufs = n-len(bufs[0]), bufs[1:]
	}
	if n > 0 {
		bufs[0] = bufs[0][n:]
	}
	return bufs
}

// maxBuffers is the kernel's limit for one sendmsg (IOV_MAX).
const maxBuffers = 1024

// retry calls f until it is done. EAGAIN parks the goroutine until the socket is writable or the write deadline passes.
func (s *sender) retry(f func(fd int) (done bool, err error)) error {
	for {
		var done bool
		var err error
		if werr := s.raw.Write(func(fd uintptr) bool {
			done, err = f(int(fd))
			full := errors.Is(err, unix.EAGAIN)
			// The deadline is set at the first wait, and renewed whenever a call makes progress after that.
			if full != s.armed {
				s.arm()
			}
			return !full
		}); werr != nil {
			return werr
		}
		if err != nil && !errors.Is(err, unix.EINTR) {
			return fmt.Errorf("send: %w", err)
		}
		if done {
			return nil
		}
	}
}
