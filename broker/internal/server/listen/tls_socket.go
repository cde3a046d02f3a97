package listen

import (
	"crypto/tls"
	"errors"
	"net"
	"sync"

	"github.com/streambus/streambus/broker/internal/base/sockets"
)

// tlsSocket sits between crypto/tls and the socket. crypto/tls writes each 16 KiB record separately; between hold and
// release, tlsSocket batches them into larger writes.
//
// An inline response must not wait for the client, but crypto/tls cannot resume a partial write. The connection's reader
// must not wait in a write either: crypto/tls sends alerts and key updates from Read, and holds the lock for all writes
// meanwhile. So writes wait only while the connection has a write deadline (L3): during the handshake, after
// sender.beginStep, and in close_notify. Otherwise they return at once, and tlsSocket keeps what the socket does not
// take.
type tlsSocket struct {
	net.Conn

	reading, writing workClock

	received bool    // the client has sent bytes
	last     [7]byte // the last bytes read, enough for an unencrypted alert

	mu     sync.Mutex // the reader also writes: alerts and key updates
	held   []byte     // nil: not batching
	bare   *sender    // for writes that do not wait
	noWait bool
	unsent []byte // precedes all later writes
}

// maxUnsent bounds tlsSocket.unsent. A response that does not wait takes about half of it. Only a client that asks for
// key updates and never reads them can fill the rest.
const maxUnsent = 2 * recordBytes

var errUnreadKeyUpdates = errors.New("the client asks for TLS key updates, but does not read them")

func newTLSSocket(nc net.Conn) (*tlsSocket, error) {
	bare, err := newSender(nc, new(Counters), 0) // The connection's own sender counts the bytes, and sets the deadlines.
	return &tlsSocket{Conn: sockets.WithRawCalls(nc), bare: bare}, err
}

// Read implements net.Conn.
func (g *tlsSocket) Read(b []byte) (int, error) {
	begin := Now()
	n, err := g.Conn.Read(b)
	g.reading.skip(begin, 0)
	g.received = g.received || n > 0
	if n >= len(g.last) {
		copy(g.last[:], b[n-len(g.last):n])
	}
	return n, err
}

// lastAlert returns the alert that ended a handshake, if it was unencrypted. OpenSSL sends one when it rejects a
// certificate under TLS 1.3, and crypto/tls, which expects encryption, reports "bad record MAC".
func (g *tlsSocket) lastAlert() (tls.AlertError, bool) {
	return tls.AlertError(g.last[6]), [6]byte(g.last[:6]) == [6]byte{21, 3, 3, 0, 2, 2}
}

// Write implements net.Conn.
func (g *tlsSocket) Write(b []byte) (int, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.noWait:
		return g.try(b)
	case g.held == nil:
		return g.write(b)
	}
	if len(g.held)+len(b) > cap(g.held) {
		if err := g.flush(); err != nil {
			return 0, err
		}
	}
	g.held = append(g.held, b...)
	return len(b), nil
}

func (g *tlsSocket) write(b []byte) (int, error) {
	defer g.writing.skip(Now(), unblockedWrite)
	return g.Conn.Write(b)
}

// try writes what the socket takes, and keeps the rest. The caller holds mu.
func (g *tlsSocket) try(b []byte) (int, error) {
	rest := b
	if len(g.unsent) == 0 {
		rest, _ = g.bare.try(b)
	}
	if len(g.unsent)+len(rest) > maxUnsent {
		return 0, errUnreadKeyUpdates
	}
	g.unsent = append(g.unsent, rest...)
	return len(b), nil
}

// stopWaiting makes later writes return at once, if the connection is a socket. It waits for a write in progress.
func (g *tlsSocket) stopWaiting() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.noWait = g.bare.raw != nil
}

// hasUnsent reports whether bytes wait for resumeWaiting.
func (g *tlsSocket) hasUnsent() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.unsent) > 0
}

// resumeWaiting sends the bytes that were kept, and lets later writes wait for the client again.
func (g *tlsSocket) resumeWaiting() (err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.unsent) > 0 {
		_, err = g.write(g.unsent)
	}
	g.noWait = false
	g.unsent = nil
	return err
}

// hold starts batching writes in buf, which the caller lends until release.
func (g *tlsSocket) hold(buf []byte) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.held = buf[:0]
}

// release flushes and stops batching.
func (g *tlsSocket) release() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	err := g.flush()
	g.held = nil
	return err
}

// flush sends the batched records. Callers hold mu.
func (g *tlsSocket) flush() error {
	if len(g.held) == 0 {
		return nil
	}
	_, err := g.write(g.held)
	g.held = g.held[:0]
	return err
}
