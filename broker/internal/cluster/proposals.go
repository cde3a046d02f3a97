package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/peer/rpc"
)

// proposals are the changes of who is in sync that this broker wants for the partitions that it leads. All that are wanted at a moment travel
// together, one request at a time.
type proposals struct {
	*presence
	more chan struct{}

	mu     sync.Mutex
	wanted map[control.Partition]wanted
}

type wanted struct {
	control.Proposal
	refused func()
}

// Propose asks the controller for an ISR. refused is called if it does not want that; else the partition's new role says so. It does not block.
func (x *proposals) Propose(p control.Proposal, refused func()) {
	x.mu.Lock()
	x.wanted[p.Partition] = wanted{p, refused}
	x.mu.Unlock()
	select {
	case x.more <- struct{}{}:
	default:
	}
}

// proposedAtOnce bounds one request.
const proposedAtOnce = 2000

func (x *proposals) run() {
	for {
		select {
		case <-x.more:
		case <-x.ctx.Done():
			return
		}
		for all := x.take(); len(all) > 0; all = x.take() {
			x.send(all)
		}
	}
}

func (x *proposals) take() (all []wanted) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for at, w := range x.wanted {
		if len(all) == proposedAtOnce {
			break
		}
		all = append(all, w)
		delete(x.wanted, at)
	}
	return all
}

func (x *proposals) send(all []wanted) {
	b := x.of(x.o.Store.Image())
	ask := rpc.AlterISR{Node: x.o.Node, All: make([]rpc.Proposal, len(all))}
	if b != nil {
		ask.Epoch = b.Epoch
	}
	for i, w := range all {
		ask.All[i] = rpc.FromProposal(w.Proposal)
	}
	ctx, cancel := context.WithTimeout(x.ctx, 2*time.Second)
	defer cancel()
	var got rpc.AlterISRResult
	err := x.ask(ctx, rpc.CallAlterISR, ask, &got)
	for i, w := range all {
		if err != nil || i < len(got.Refused) && got.Refused[i] {
			w.refused()
		}
	}
}
