package listen

import (
	"errors"
	"net"
	"os"
	"sync/atomic"
	"time"
)

// readDeadline is a connection's read deadline. It moves three times per request, and moving the socket's deadline
// modifies a runtime timer, which can wake another thread. So the socket's deadline is only ever moved closer; when it
// expires early, extend moves it out. All methods but interrupt are the reader's.
type readDeadline struct {
	conn        net.Conn
	want, armed time.Time // armed is the socket's; zero: none
	interrupted atomic.Bool
}

// set moves the deadline.
func (d *readDeadline) set(at time.Time) {
	if d.want = at; d.armed.IsZero() || at.Before(d.armed) {
		d.arm()
	}
}

// extend reports whether a read failed only because the socket's deadline was earlier than the real one. The caller
// then retries.
func (d *readDeadline) extend(err error) bool {
	if !errors.Is(err, os.ErrDeadlineExceeded) || d.interrupted.Load() {
		return false
	}
	early := d.armed.Before(d.want)
	if early {
		d.arm()
	}
	return early
}

func (d *readDeadline) arm() {
	d.armed = d.want
	_ = d.conn.SetReadDeadline(d.armed) // an error shows at the next read
	if d.interrupted.Load() {
		d.interrupt() // which this call may have overwritten
	}
}

// interrupt makes the current read and all later ones fail. Any goroutine may call it.
func (d *readDeadline) interrupt() {
	d.interrupted.Store(true)
	_ = d.conn.SetReadDeadline(time.Unix(1, 0))
}
