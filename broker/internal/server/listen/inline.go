package listen

import (
	"cmp"
	"context"
	"slices"
	"time"
)

// Inliner is a Pending whose response may be written by the goroutine that makes it ready, so that the connection's
// writer is not woken at all. That is done for a client that waits for each response, and saves 6 to 10 % of the
// CPU time of its requests:
//
//	reader: nothing is queued ──▶ conn.inline ──▶ Peer.Ready: Finish, one write that never blocks ──▶ what is left goes to the queue
//	                                   └──▶ the next request comes, MaxInlineWait passes, or the reader ends ──▶ the queue
type Inliner interface {
	Pending
	// Inline reports that Peer.Ready will be called once the Pending is Ready, that it has no timeout below
	// MaxInlineWait, and that Finish then adds no spans and takes no lock that the caller of Peer.Ready may hold. It is
	// called when the request is dispatched and again when it is Ready.
	Inline() bool
}

// maxInline is how many connections may be waiting for an inline response when one is written. It bounds the writes
// that delay a goroutine which completes many requests at once, such as the committer; the other connections' writers
// work in parallel.
const maxInline = 2

// MaxInlineWait is the longest time before the writer takes over an inline response, so that its Finish can time out.
const MaxInlineWait = time.Second

// enqueue takes a response in order of arrival. It blocks at the in-flight limit. Only the reader calls it.
func (c *conn) enqueue(p Pending) {
	c.waiting.Add(1)
	c.queueInline()

	// Only a connection's sole pending response may be written inline, because it must not overtake another (L1).
	in, ok := p.(Inliner)
	if !ok || c.queued.Load() > 0 || !in.Inline() || !c.send.canTry() {
		c.push(p)
		return
	}

	c.mu.Lock()
	c.inline = in
	c.s.inline.Add(1)
	// One timer serves all requests until it fires, because an early handover to the writer is harmless.
	if c.inlineTimer == nil {
		c.inlineTimer = time.AfterFunc(cmp.Or(c.s.o.inlineWait, MaxInlineWait), c.endInlineWait)
	}
	c.mu.Unlock()

	// The response may have become ready before c.inline was set, and then Peer.Ready has found nothing.
	c.ready()
}

// push hands a response to the writer, which consumes the queue even after the connection has closed.
func (c *conn) push(p Pending) {
	c.queued.Add(1)
	c.queue <- p
}

// queueInline gives the inline response, if there is one, to the writer.
func (c *conn) queueInline() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.inline != nil {
		c.s.inline.Add(-1)
		// The queue is empty while there is an inline response, so this does not block.
		c.push(c.inline)
		c.inline = nil
	}
}

// endInlineWait stops the timer and calls queueInline.
func (c *conn) endInlineWait() {
	c.mu.Lock()
	if c.inlineTimer != nil {
		c.inlineTimer.Stop()
		c.inlineTimer = nil
	}
	c.mu.Unlock()
	c.queueInline()
}

// ready is Peer.Ready. Its caller may serve many connections, so a panic must not reach it (L4).
func (c *conn) ready() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.inline == nil {
		return
	}

	// The connection is closed under the lock, so that no later response can take the place of the failed one (L1).
	if err := c.guard(c.writeInline); err != nil {
		c.report("connection closed: cannot send response", err)
		c.close()
	}
}

// writeInline writes the inline response if it is ready. It always returns nil, as the writer reports errors. The caller
// holds mu. While there is an inline response the queue is empty, and the writer does not use the sender.
func (c *conn) writeInline() error {
	// If Ready or Inline panics, the response stays in c.inline, so that the writer still finishes it.
	p := c.inline
	if !p.Ready() {
		return nil
	}
	qualifies := p.Inline()

	c.inline = nil
	othersWaiting := c.s.inline.Add(-1)
	if othersWaiting >= maxInline || !qualifies {
		c.push(p)
		return nil
	}

	// This goroutine must not wait for the client, so the writer gets whatever the socket does not take, and any error.
	o := &c.inlineOut
	defer o.reset()
	if err := p.Finish(c.ctx, o); err != nil {
		c.push(&remainder{err: err})
	} else if rest, done := c.send.try(o.buf); !done {
		c.push(&remainder{bytes: slices.Clone(rest), held: o.held})
		o.held = nil
	} else {
		c.waiting.Add(-1)
	}
	return nil
}

// remainder is what an inline response leaves to the writer: the bytes that the socket did not take, or an error.
type remainder struct {
	bytes []byte
	held  []Releaser
	err   error
}

func (r *remainder) Ready() bool { return true }

func (r *remainder) Finish(_ context.Context, o *Out) error {
	o.SetBytes(append(o.Bytes(), r.bytes...))
	o.held = append(o.held, r.held...)
	return r.err
}
