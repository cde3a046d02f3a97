package follow

import (
	"time"

	"github.com/streambus/streambus/broker/internal/memory"
	"github.com/streambus/streambus/broker/internal/peer"
	"github.com/streambus/streambus/wire"
)

// line is a connection to the leader. A goroutine of its own reads the responses, one at a time.
type line struct {
	conn   *peer.Conn
	began  time.Time
	open   int // fetches without a response
	answer wire.FetchResponse
	buffer *buffer       // holds the records of answer
	heard  chan error    // a response has arrived, or none will
	next   chan struct{} // the source is done with answer
	over   chan struct{}
}

// newLine starts reading responses. The caller must call close.
func newLine(conn *peer.Conn, timeout time.Duration, budget *memory.Budget) *line {
	l := &line{
		conn: conn, began: time.Now(),
		heard: make(chan error, 1), next: make(chan struct{}, 1), over: make(chan struct{}),
	}
	l.next <- struct{}{}
	go l.listen(timeout, budget)
	return l
}

func (l *line) listen(timeout time.Duration, budget *memory.Budget) {
	defer close(l.over)
	alloc := func(size int) []byte {
		if l.buffer = newBuffer(budget, size); l.buffer == nil {
			return nil
		}
		return l.buffer.memory.B
	}
	for range l.next {
		err := l.conn.ReceiveInto(timeout, &l.answer, fetchVersion, alloc)
		l.heard <- err
		if err != nil {
			return
		}
	}
}

// done releases the current response and lets the next one be read.
func (l *line) done() {
	l.buffer.Release()
	l.buffer = nil
	l.open--
	l.next <- struct{}{}
}

func (l *line) close() {
	l.conn.Close()
	close(l.next)
	<-l.over
	l.buffer.Release()
}
