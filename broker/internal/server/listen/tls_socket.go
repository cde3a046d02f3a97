package listen

import (
	"crypto/tls"
	"net"
	"sync"
)

// tlsSocket sits between crypto/tls and the socket. crypto/tls writes each 16 KiB record separately; between hold and
// release, tlsSocket batches them into larger writes.
type tlsSocket struct {
	net.Conn

	reading, writing workClock

	received bool    // the client has sent bytes
	last     [7]byte // the last bytes read, enough for an unencrypted alert

	mu   sync.Mutex // the reader also writes: alerts and key updates
	held []byte     // nil: not batching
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
	if g.held == nil {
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
