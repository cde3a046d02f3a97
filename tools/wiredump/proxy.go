package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/streambus/streambus/tools/capture"
)

// proxy forwards connections to a broker and prints their traffic. It prints data before forwarding it, so a response
// never appears before its request. Undecodable data is forwarded unchanged too.
type proxy struct {
	to       string
	maxFrame int
	emit     func(event) error
	save     *capture.Writer // nil without --save
	logf     func(format string, a ...any)

	mu   sync.Mutex // guards emit, save and all conversations
	next int
	open map[net.Conn]bool
	err  error // first error of emit or save; decoding stops after it
}

// Proxy limits.
const (
	maxConnections = 1000
	dialTimeout    = 10 * time.Second
)

// serve accepts connections until ctx ends, then closes them all and waits for their goroutines.
func (p *proxy) serve(ctx context.Context, l net.Listener) error {
	p.open = map[net.Conn]bool{}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var all sync.WaitGroup
	all.Go(func() {
		<-ctx.Done()
		_ = l.Close() // unblocks Accept
		p.mu.Lock()
		defer p.mu.Unlock()
		for c := range p.open {
			_ = c.Close() // unblocks copy
		}
	})
	slots := make(chan struct{}, maxConnections)
	for {
		c, err := l.Accept()
		if err != nil {
			if ctx.Err() != nil {
				err = nil
			}
			cancel()
			all.Wait()
			return errors.Join(err, p.err)
		}
		select {
		case slots <- struct{}{}:
			all.Go(func() {
				p.forward(ctx, c)
				<-slots
			})
		default:
			p.logf("rejected %s: %d connections are open", c.RemoteAddr(), maxConnections)
			_ = c.Close()
		}
	}
}

// track registers a connection to be closed at shutdown. It returns false if shutdown has begun.
func (p *proxy) track(ctx context.Context, c net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if ctx.Err() != nil {
		return false
	}
	p.open[c] = true
	return true
}

func (p *proxy) drop(c net.Conn) {
	_ = c.Close()
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.open, c)
}

// forward proxies one connection until it ends.
func (p *proxy) forward(ctx context.Context, client net.Conn) {
	defer p.drop(client)
	broker, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", p.to)
	if err != nil {
		p.logf("%v: is the broker running? Disconnecting %s", err, client.RemoteAddr())
		return
	}
	defer p.drop(broker)
	if !p.track(ctx, client) || !p.track(ctx, broker) {
		return
	}
	from, to := addr(client.RemoteAddr()), addr(broker.RemoteAddr())
	p.mu.Lock()
	p.next++
	v := newConversation(p.next, from.String(), to.String(), p.maxFrame, p.emit)
	if p.save != nil {
		p.fail(p.save.Open(time.Now(), from, to))
	}
	p.mu.Unlock()
	var both sync.WaitGroup
	both.Go(func() { p.copy(v, client, broker, true, from, to) })
	both.Go(func() { p.copy(v, broker, client, false, to, from) })
	both.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.fail(v.end(time.Now()))
	if p.save != nil {
		p.fail(p.save.Close(time.Now(), from, to))
	}
}

// copy forwards one direction, including its EOF.
func (p *proxy) copy(v *conversation, from, to net.Conn, fromClient bool, source, target netip.AddrPort) {
	buf := make([]byte, readSize)
	for {
		n, err := from.Read(buf)
		at := time.Now()
		if n > 0 {
			p.record(v, at, fromClient, buf[:n], source, target)
			if _, err := to.Write(buf[:n]); err != nil {
				_ = from.Close() // also ends the other direction
				return
			}
		}
		if err == nil {
			continue
		}
		half, ok := to.(interface{ CloseWrite() error })
		if !errors.Is(err, io.EOF) || !ok || half.CloseWrite() != nil {
			_ = to.Close()
		}
		return
	}
}

func (p *proxy) record(v *conversation, at time.Time, fromClient bool, data []byte, source, target netip.AddrPort) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil {
		return // keep forwarding; serve returns the error
	}
	if p.save != nil {
		p.fail(p.save.Data(at, source, target, data))
	}
	p.fail(v.feed(at, fromClient, 0, data))
}

// fail records the first error. The caller holds mu.
func (p *proxy) fail(err error) {
	if p.err == nil && err != nil {
		p.err = fmt.Errorf("decoding stopped; traffic is still forwarded: %w", err)
		p.logf("%v", p.err)
	}
}

func addr(a net.Addr) netip.AddrPort {
	if t, ok := a.(*net.TCPAddr); ok {
		p := t.AddrPort()
		return netip.AddrPortFrom(p.Addr().Unmap().WithZone(""), p.Port())
	}
	return netip.AddrPort{}
}
