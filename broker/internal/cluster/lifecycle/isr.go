package lifecycle

import (
	"context"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
)

const (
	maxISRChanges   = 2000 // in one request
	alterISRTimeout = 2 * time.Second
)

// isrQueue holds the ISR changes that await sending. They go in batches, one request at a time.
type isrQueue struct {
	wake chan struct{}

	mu      sync.Mutex
	pending map[decisions.Partition]isrChange
}

type isrChange struct {
	decisions.Proposal
	rejected func()
}

// ProposeISR asks the controller for an ISR, without blocking. It calls rejected if the controller rejects it or does not
// respond. Success shows in the partition's new role.
func (l *Lifecycle) ProposeISR(p decisions.Proposal, rejected func()) {
	q := &l.isr
	q.mu.Lock()
	q.pending[p.Partition] = isrChange{p, rejected}
	q.mu.Unlock()
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

func (q *isrQueue) nextBatch() (changes []isrChange) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for p, c := range q.pending {
		if len(changes) == maxISRChanges {
			break
		}
		changes = append(changes, c)
		delete(q.pending, p)
	}
	return changes
}

func (l *Lifecycle) sendISRChanges(ctx context.Context) {
	for {
		select {
		case <-l.isr.wake:
		case <-ctx.Done():
			return
		}
		for changes := l.isr.nextBatch(); len(changes) > 0 && ctx.Err() == nil; changes = l.isr.nextBatch() {
			l.alterISR(ctx, changes)
		}
	}
}

func (l *Lifecycle) alterISR(ctx context.Context, changes []isrChange) {
	request := rpc.AlterISR{Node: l.peers.Node, All: make([]rpc.Proposal, len(changes))}
	if b := l.self(l.o.Store.Image()); b != nil {
		request.Epoch = b.Epoch
	}
	for i, c := range changes {
		request.All[i] = rpc.FromProposal(c.Proposal)
	}
	ctx, cancel := context.WithTimeout(ctx, alterISRTimeout)
	defer cancel()
	var result rpc.AlterISRResult
	err := l.peers.CallController(ctx, rpc.CallAlterISR, request, &result)
	for i, c := range changes {
		if err != nil || i < len(result.Refused) && result.Refused[i] {
			c.rejected()
		}
	}
}
