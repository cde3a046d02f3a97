//go:build clients

package clients

import (
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/streambus/streambus/internal/testsupport/tcpproxy"
)

// call is one API key in one version.
type call struct{ key, version int16 }

// proxy forwards bytes between clients and the peer and counts requests. It parses only the key and version, so it also
// counts requests that no codec here knows:
//
//	| int32 size | int16 key | int16 version | … |
type proxy struct {
	tcp     *tcpproxy.Proxy
	backend atomic.Pointer[string]
	serving chan struct{} // closed once backend is set

	mu     sync.Mutex
	calls  map[call]int
	last   map[net.Conn]string // the last request of each client
	hungUp map[string]int      // connections closed by the peer, by their last request
}

// newProxy listens. Clients wait until serve names the peer.
func newProxy(t *testing.T) *proxy {
	t.Helper()
	p := &proxy{serving: make(chan struct{}), calls: map[call]int{}, last: map[net.Conn]string{}, hungUp: map[string]int{}}
	p.tcp = tcpproxy.Start(t, tcpproxy.Options{Requests: p.requests, Responses: p.responses,
		Dial: func() (net.Conn, error) {
			select {
			case <-p.serving:
			case <-t.Context().Done():
			}
			if backend := p.backend.Load(); backend != nil {
				return net.Dial("tcp", *backend)
			}
			return nil, net.ErrClosed
		}})
	return p
}

func (p *proxy) addr() string { return p.tcp.Addr() }

func (p *proxy) serve(backend string) {
	if p.backend.Swap(&backend) == nil {
		close(p.serving)
	}
}

// redirect is serve for another backend. It closes the connections to the last one.
func (p *proxy) redirect(backend string) {
	p.serve(backend)
	p.tcp.Disconnect()
}

func (p *proxy) requests(server, client net.Conn) {
	for {
		c, begin, err := forward(server, client)
		if err != nil {
			return
		}
		p.mu.Lock()
		p.calls[c]++
		p.last[client] = fmt.Sprintf("%s that begins %x", c, begin)
		p.mu.Unlock()
	}
}

func (p *proxy) responses(client, server net.Conn) {
	// If the client leaves first, the proxy closes server, and the copy fails.
	_, err := io.Copy(client, server)
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil {
		p.hungUp[p.last[client]]++
	}
	delete(p.last, client)
}

// forward forwards one request and returns its first bytes.
func forward(dst io.Writer, src io.Reader) (c call, begin []byte, err error) {
	var head [8]byte
	if _, err := io.ReadFull(src, head[:]); err != nil {
		return c, nil, err
	}
	size := int64(int32(binary.BigEndian.Uint32(head[:])))
	if size < 4 {
		return c, nil, fmt.Errorf("a request of %d bytes", size)
	}
	c = call{int16(binary.BigEndian.Uint16(head[4:])), int16(binary.BigEndian.Uint16(head[6:]))}
	begin = make([]byte, min(size-4, 128))
	if _, err := io.ReadFull(src, begin); err != nil {
		return c, nil, err
	}
	if _, err := dst.Write(append(head[:], begin...)); err != nil {
		return c, nil, err
	}
	_, err = io.CopyN(dst, src, size-4-int64(len(begin)))
	return c, begin, err
}

// take returns and resets the counts.
func (p *proxy) take() (calls map[call]int, hungUp map[string]int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	calls, hungUp = maps.Clone(p.calls), maps.Clone(p.hungUp)
	clear(p.calls)
	clear(p.hungUp)
	return calls, hungUp
}
