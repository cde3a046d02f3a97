package listen

import (
	"errors"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/base/sockets"
)

func TestRequestsDoNotMoveTheSocketsDeadline(t *testing.T) {
	in, _ := pair(t)
	c := &deadlines{TCPConn: in.conn.(*net.TCPConn)}
	d, now := sockets.ReadDeadline{Conn: c}, time.Now()
	for range 100 {
		now = now.Add(time.Millisecond)
		for _, timeout := range []time.Duration{10 * time.Minute, 10 * time.Minute, 30 * time.Second} { // idle, prefix, body
			d.Set(now.Add(timeout))
		}
	}
	if n := c.reads.Load(); n != 2 {
		t.Errorf("the deadline was set %d times, want twice for the first request", n)
	}
}

func TestReadsEndAtTheLastDeadlineSet(t *testing.T) {
	for name, c := range map[string]struct{ first, last, interrupt, want time.Duration }{
		"later":                      {time.Second, time.Hour, 2 * time.Hour, time.Hour},
		"earlier":                    {time.Hour, time.Second, 2 * time.Hour, time.Second},
		"interrupted":                {time.Minute, time.Hour, time.Second, time.Second},
		"interrupted when moved out": {time.Second, time.Hour, time.Minute, time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			here, there := net.Pipe()
			defer there.Close()
			d, begin := &sockets.ReadDeadline{Conn: here}, time.Now()
			d.Set(begin.Add(c.first))
			d.Set(begin.Add(c.last))
			defer time.AfterFunc(c.interrupt, d.Interrupt).Stop()
			if err := newInput(here, nil, d).wait(); !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(begin) != c.want {
				t.Errorf("%s: %v after %v, want a timeout after %v", name, err, time.Since(begin), c.want)
			}
		})
	}
}
