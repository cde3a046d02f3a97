package coordinators

import (
	"context"
	"errors"
	"time"

	"github.com/streambus/streambus/broker/internal/partition"
)

// term is one coordinator, from when this broker began to lead its partition.
type term[C Coordinator] struct {
	log    partition.Leadership
	ctx    context.Context // ends with the term
	cancel context.CancelFunc
	c      C             // from ready on
	ready  chan struct{} // closed when c is there
	over   chan struct{} // closed when nothing of it goes on
	first  []func(C)     // to be done before anybody is given c; Directory.mu guards it
}

func newTerm[C Coordinator](log partition.Leadership) *term[C] {
	t := &term[C]{log: log, ready: make(chan struct{}), over: make(chan struct{})}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	return t
}

func (t *term[C]) loaded() bool {
	select {
	case <-t.ready:
		return true
	default:
		return false
	}
}

// again is how long to wait before a partition is read again that could not be.
const again = time.Second

// run has the coordinator load when the term before is over, and ends it with the term.
func (t *term[C]) run(d *Directory[C], before <-chan struct{}) {
	defer close(t.over)
	if before != nil {
		<-before
	}
	for t.ctx.Err() == nil {
		c, err := t.open(d)
		if err == nil {
			t.c = c
			d.give(t)
			t.log.AwaitEnd(t.ctx) // which the Directory may hear of much later: on a disk that hangs, it waits for the metadata
			c.Close()
			return
		}
		if t.ctx.Err() != nil || errors.Is(err, partition.ErrNotLeader) || errors.Is(err, partition.ErrClosed) {
			return
		}
		d.Logger.Error("the state of a coordinator cannot be read, and its clients wait; it is tried again", "log", t.log.Log().Name(), "err", err)
		select {
		case <-time.After(again):
		case <-t.ctx.Done():
		}
	}
}

func (t *term[C]) open(d *Directory[C]) (c C, err error) {
	await := t.log.Settle
	if d.BelowMinISR {
		await = t.log.AwaitReadable
	}
	if err := await(t.ctx); err != nil {
		return c, err
	}
	return d.Open(t.ctx, t.log)
}
