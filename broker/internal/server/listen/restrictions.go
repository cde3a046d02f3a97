package listen

import (
	"errors"
	"time"
)

// Restricter is a Session that can restrict its connection, usually until the client has authenticated.
type Restricter interface {
	// Restrictions returns the current restrictions. The reader calls it before each request.
	Restrictions() Restrictions
}

// Restrictions limit an unauthenticated connection. The zero value imposes none.
type Restrictions struct {
	Unauthenticated bool      // the next two fields apply, and the connection counts against maxUnauthenticated
	MaxBytes        int       // maximum request size
	Deadline        time.Time // deadline for authentication
	Close           bool      // stop reading, and close once the pending responses are sent
}

// errSessionEnded stops the reader when the session sets Restrictions.Close.
var errSessionEnded = errors.New("the session closed the connection")

// maxUnauthenticated caps unauthenticated connections, so that a flood of them leaves slots for authenticated clients.
func maxUnauthenticated(conns int) int64 { return int64(max(conns/2, 1)) }

// applyRestrictions applies the session's restrictions to the reader. Errors: errSessionEnded.
func (c *conn) applyRestrictions(rr *requestReader) error {
	restricter, ok := c.session.(Restricter)
	if !ok {
		c.markAuthenticated()
		return nil
	}
	b := restricter.Restrictions()
	switch {
	case b.Close:
		c.closing = true
		return errSessionEnded
	case b.Unauthenticated:
		rr.limit = min(c.s.o.MaxRequestBytes, b.MaxBytes)
		c.authDeadline = b.Deadline
		return nil
	}

	rr.limit = c.s.o.MaxRequestBytes
	c.authDeadline = time.Time{}
	c.markAuthenticated()
	return nil
}

// markAuthenticated stops counting the connection as unauthenticated, permanently.
func (c *conn) markAuthenticated() {
	if !c.unauthenticated {
		return
	}
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	c.unauthenticated = false
	c.s.unauthenticated.Add(c.ip, -1)
}
