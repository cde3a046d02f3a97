package sockets

import (
	"errors"
	"net"
	"os"
	"sync/atomic"
	"time"
)

// ReadDeadline is a connection's read deadline. It moves with every message, and moving the socket's deadline
// modifies a runtime timer, which can wake another thread. So the socket's deadline is only ever moved closer; when it
// expires early, Extend moves it out. All methods but Interrupt are the reader's.
type ReadDeadline struct {
	Conn        net.Conn
	want, armed time.Time // armed is the socket's; zero: none
	interrupted atomic.Bool
}

// Set moves the deadline. The zero time removes it.
func (d *ReadDeadline) Set(at time.Time) {
	d.want = at
	if d.armed.IsZero() || at.Before(d.armed) {
		d.arm()
	}
}

// Extend reports whether a read failed only because the socket's deadline was earlier than the real one. The caller
// then retries.
func (d *ReadDeadline) Extend(err error) bool {
	if !errors.Is(err, os.ErrDeadlineExceeded) || d.interrupted.Load() {
		return false
	}
	early := d.armed.Before(d.want)
	if early {
		d.arm()
	}
	return early
}

func (d *ReadDeadline) arm() {
	d.armed = d.want
	_ = d.Conn.SetReadDeadline(d.armed) // an error shows at the next read
	if d.interrupted.Load() {
		d.Interrupt() // which this call may have overwritten
	}
}

// Interrupt makes the current read and all later ones fail. Any goroutine may call it.
func (d *ReadDeadline) Interrupt() {
	d.interrupted.Store(true)
	_ = d.Conn.SetReadDeadline(time.Unix(1, 0))
}
