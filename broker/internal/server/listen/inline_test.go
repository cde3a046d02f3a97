package listen

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/tools/testenv"
)

// inlining is a session whose responses are Inliners that the test completes. A response is its request, but for those
// named in Finish.
type inlining struct {
	peer       Peer
	dispatched chan<- *inlined
}

type inlined struct {
	body     string
	notify   func()
	done     chan struct{}
	refuses  atomic.Bool
	finished atomic.Int32
	panicIn  atomic.Value // the name of the step that panics
}

const hugeResponse = 32 << 20 // more than a socket takes at once

func (s *inlining) Serve(_ context.Context, f *RequestBuffer) (Pending, error) {
	p := &inlined{body: string(f.Body), notify: s.peer.Ready, done: make(chan struct{})}
	if p.body == "ready" {
		p.complete()
	}
	s.dispatched <- p
	return p, nil
}

func (p *inlined) complete() {
	close(p.done)
	p.notify()
}

func (p *inlined) step(name string) {
	if p.panicIn.Load() == name {
		panic("a bug")
	}
}

func (p *inlined) Release() { p.step("Release") }

func (p *inlined) Inline() bool {
	p.step("Inline")
	return !p.refuses.Load()
}

func (p *inlined) Ready() bool {
	p.step("Ready")
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

func (p *inlined) Finish(ctx context.Context, o *Out) error {
	defer p.finished.Add(1)
	if p.body == "timeout" {
		close(p.done)
	}
	select {
	case <-p.done:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	o.Hold(p)
	body := p.body
	switch body {
	case "error":
		return errors.New("no response")
	case "panic":
		panic("a bug")
	case "huge":
		body = strings.Repeat("h", hugeResponse)
	}
	o.SetBytes(append(binary.BigEndian.AppendUint32(o.Bytes(), uint32(len(body))), body...))
	return nil
}

type inlineServer struct {
	*Server
	t          *testing.T
	dispatched chan *inlined
}

func serveInline(t *testing.T) *inlineServer { return serveInlineFor(t, time.Hour) }

func serveInlineFor(t *testing.T, wait time.Duration) *inlineServer {
	return serveInlineWith(t, wait, nil)
}

// withAndWithoutTLS runs a test with a server and one client.
func withAndWithoutTLS(t *testing.T, test func(*testing.T, *inlineServer, *client)) {
	t.Run("plaintext", func(t *testing.T) {
		s := serveInline(t)
		test(t, s, connect(t, s.Server))
	})
	t.Run("TLS", func(t *testing.T) {
		s, c := serveInlineTLS(t)
		test(t, s, c)
	})
}

func serveInlineTLS(t *testing.T) (*inlineServer, *client) {
	t.Helper()
	cert, trusting := selfSigned(t)
	s := serveInlineWith(t, time.Hour, func() *tls.Config { return &tls.Config{Certificates: []tls.Certificate{cert}} })
	c, err := dialTLS(t, s.Server, trusting)
	if err != nil {
		t.Fatal(err)
	}
	return s, c
}

func serveInlineWith(t *testing.T, wait time.Duration, secure func() *tls.Config) *inlineServer {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &inlineServer{t: t, dispatched: make(chan *inlined, 1000)}
	s.Server = Serve([]Listener{{Socket: ln, TLS: secure, NewSession: func(p Peer) Session { return &inlining{p, s.dispatched} }}},
		Options{inlineWait: wait})
	t.Cleanup(func() {
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		_ = s.Shutdown(ctx)
		if s.inline.Load() != 0 {
			t.Errorf("%d connections are still counted as inline", s.inline.Load())
		}
	})
	return s
}

func (s *inlineServer) onlyConn() *conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.conns))[0]
}

// begin sends a request, and returns once the given number of connections wait for an inline response.
func (s *inlineServer) begin(c *client, body string, inline int32) *inlined {
	s.t.Helper()
	c.send(body)
	p := <-s.dispatched
	testenv.Eventually(s.t, "the request is dispatched", func() bool { return s.inline.Load() == inline })
	return p
}

func TestInlineResponseIsWrittenByItsCompleter(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T, s *inlineServer, c *client) {
		for _, body := range []string{"first", "second"} {
			p, before := s.begin(c, body, 1), s.Sent.CopiedBytes.Load()
			p.notify() // too early, which is harmless
			p.complete()
			if s.Sent.CopiedBytes.Load() == before {
				t.Errorf("%s was not written when its completer returned", body)
			}
			if got := c.recv(); got != body {
				t.Errorf("got %q, want %q", got, body)
			}
		}
		c.send("ready")
		if c.recv() != "ready" {
			t.Error("a response that was ready at once differs")
		}
	})
}

// Responses stay in request order, whatever the order of completion (L1).
func TestInlineResponsesKeepTheirOrder(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T, s *inlineServer, c *client) {
		first, second := s.begin(c, "first", 1), s.begin(c, "second", 0)
		second.complete()
		first.complete()
		if a, b := c.recv(), c.recv(); a != "first" || b != "second" {
			t.Fatalf("got %q and %q", a, b)
		}
		const requests = 900
		go func() {
			for range requests {
				go (<-s.dispatched).complete()
			}
		}()
		for i := 0; i < requests; i += 3 {
			for j := range 3 {
				c.send(fmt.Sprint(i + j))
			}
			for j := range 3 {
				if got := c.recv(); got != fmt.Sprint(i+j) {
					t.Fatalf("got response %s, want %d", got, i+j)
				}
			}
		}
	})
}

// A response that never becomes ready reaches its Finish, which applies the request's timeout.
func TestInlineResponsesCanTimeOut(t *testing.T) {
	c := connect(t, serveInlineFor(t, time.Millisecond).Server)
	for _, body := range []string{"timeout", "timeout", "ready", "timeout"} {
		c.send(body)
		if got := c.recv(); got != body {
			t.Errorf("got %q, want %q", got, body)
		}
	}
}

func TestSlowReaderDoesNotBlockTheCompleter(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T, s *inlineServer, c *client) {
		s.begin(c, "huge", 1).complete() // the client reads nothing yet
		s.begin(c, "next", 0).complete()
		if got := c.recv(); got != strings.Repeat("h", hugeResponse) {
			t.Errorf("the response of %d bytes differs", len(got))
		}
		if got := c.recv(); got != "next" {
			t.Errorf("got %q", got)
		}
	})
}

// Each response is small enough to be encrypted inline, so the socket fills in the middle of a TLS record.
func TestInlineResponsesFillTheSocket(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T, s *inlineServer, c *client) {
		body := func(i int) string { return fmt.Sprintf("%015000d", i) }
		sent := 0
		for full := false; !full; sent++ {
			s.begin(c, body(sent), 1).complete()
			full = s.onlyConn().queued.Load() > 0
		}
		c.send(body(sent))
		(<-s.dispatched).complete()
		for i := range sent + 1 {
			if got := c.recv(); got != body(i) {
				t.Fatalf("response %d of %d differs", i, sent+1)
			}
		}
	})
}

// The reader answers each key update with a write, which must neither wait nor take unbounded memory, after an
// inline response and after the writer's. Go's client cannot ask for a key update, so the test writes in the reader's place.
func TestKeyUpdatesThatAreNotReadDoNotBlock(t *testing.T) {
	for _, last := range []string{"inline", "writer"} {
		t.Run(last, func(t *testing.T) {
			s, c := serveInlineTLS(t)
			p := s.begin(c, last, 1)
			p.refuses.Store(last == "writer")
			p.complete()
			c.recv() // The client reads nothing after this.

			conn := s.onlyConn()
			testenv.Eventually(t, "the writer is idle", func() bool { return conn.queued.Load() == 0 })
			var err error
			for record := make([]byte, 1000); err == nil; {
				_, err = conn.stream.Write(record)
			}
			if !errors.Is(err, errUnreadKeyUpdates) {
				t.Errorf("the writes ended with %v", err)
			}
		})
	}
}

func TestInlineFailuresCloseTheConnection(t *testing.T) {
	s := serveInline(t)
	for _, body := range []string{"error", "panic"} {
		c := connect(t, s.Server)
		s.begin(c, body, 1).complete()
		c.wantClosed()
	}
	if n := s.Panics.Load(); n != 1 {
		t.Errorf("%d panics were counted", n)
	}
}

// The writer sends responses beyond maxInline, and those that no longer qualify as inline.
func TestWritersTakeWhatIsNotInline(t *testing.T) {
	s := serveInline(t)
	var clients []*client
	var all []*inlined
	for i := range int32(maxInline + 2) {
		clients = append(clients, connect(t, s.Server))
		all = append(all, s.begin(clients[i], fmt.Sprint(i), i+1))
	}
	all[maxInline].refuses.Store(true)
	for i, p := range all {
		p.complete()
		if clients[i].recv() != fmt.Sprint(i) || p.finished.Load() != 1 {
			t.Errorf("response %d differs, or was finished %d times", i, p.finished.Load())
		}
	}
}

func TestInlineResponsesOutliveTheReader(t *testing.T) {
	s := serveInline(t)
	gone := connect(t, s.Server)
	p := s.begin(gone, "abandoned", 1)
	gone.Close()
	testenv.Eventually(t, "the response of a closed connection is finished", func() bool { return p.finished.Load() == 1 })
	p.complete() // after the connection's end

	c := connect(t, s.Server)
	p = s.begin(c, "drained", 1)
	if err := s.Drain(); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the reader has ended", func() bool { return s.inline.Load() == 0 })
	p.complete()
	if c.recv() != "drained" {
		t.Error("the response differs")
	}
	c.wantClosed()
}
