package cluster

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/lifecycle"
	"github.com/streambus/streambus/tools/testenv"
)

// leadsNothing is a Partitions.
type leadsNothing struct {
	lifecycle.Partitions
	deposed chan struct{}
}

func (l leadsNothing) Depose() {
	select {
	case l.deposed <- struct{}{}:
	default:
	}
}

// TestDiskHangsInAWrite stalls the controller's disk during a metadata write. It can neither transfer leadership nor
// receive messages, and the election timeout is a minute.
func TestDiskHangsInAWrite(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	nodes := newNodes(t, 3)
	var hung atomic.Int32
	deposed := make(chan struct{}, 1)
	for _, n := range nodes {
		n.tune = func(o *Options) {
			o.Election, o.Session, o.Partitions = time.Minute, 10*time.Second, leadsNothing{deposed: deposed}
			o.Flushing = func() time.Duration {
				if hung.Load() == n.id {
					return time.Hour
				}
				return 0
			}
		}
	}
	startAll(nodes...)
	allVote(nodes)
	old := activeController(nodes)
	others := slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return n == old })
	old.stuck.Lock()
	written := make(chan struct{})
	go func() {
		defer close(written)
		_, _ = old.c.Peers.LoginSecret(t.Context())
	}()
	for stuck := false; !stuck; {
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		_, _, err := old.quorum(ctx)
		cancel()
		stuck = errors.Is(err, context.DeadlineExceeded)
	}
	hung.Store(old.id)
	others[0].until("the controller is fenced", fenced(old.id, true))
	<-deposed
	hung.Store(0)
	old.stuck.Unlock()
	<-written
	stopAll(nodes...)
}
