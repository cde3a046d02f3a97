package sim

import (
	"errors"
	"math"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
)

var errTransfer = errors.New("leadership transfer failed")

// prepareTransfer models partition.Leader.PrepareTransfer. It does not block appends: the broker does that only to
// spare producers an error, and safety must not depend on it.
func (p *process) prepareTransfer(term decisions.Leadership, respond func(error)) {
	r := p.replicas[term.Partition]
	if r == nil || !r.role.Leads() || r.role.Epoch != term.Epoch || len(r.role.ISR) < 2 {
		respond(errTransfer)
		return
	}
	r.step(partition.TransferStarted{Until: max(term.Until, r.role.PartitionEpoch+1)})
	p.w.after(p.w.between(0, time.Second), p, func() {
		if !r.removed {
			r.step(partition.TransferAborted{})
		}
	})
	respond = once(respond)
	if p.w.limits.has(&demotions) {
		p.w.after(p.w.between(0, 200*time.Millisecond), p, func() { // the drain times out
			if !r.removed && r.role.Epoch == term.Epoch && r.core.CanAbandonAppends() {
				p.w.cover(appendsAbandoned, r.HighWatermark() < r.log.end)
				respond(nil)
			}
		})
	}
	r.await(term.Epoch, entry{next: r.log.end}, true, func(_ entry, ok bool) {
		if !ok {
			respond(errTransfer)
			return
		}
		respond(nil)
	})
}

// once ignores all responses but the first.
func once(respond func(error)) func(error) {
	responded := false
	return func(err error) {
		if !responded {
			responded = true
			respond(err)
		}
	}
}

// electPreferred runs a preferred leader election for each partition.
func (p *process) electPreferred(i *meta.Image, all []decisions.Partition) {
	slices.SortFunc(all, decisions.Partition.Compare)
	for _, at := range all {
		p.elect(i, at)
	}
}

// elect drains the leader and elects the preferred replica, as controller.Controller.Elect does.
func (p *process) elect(i *meta.Image, at decisions.Partition) {
	w, now := p.w, i.ByID.Get(at.Topic).Replicas.At(int(at.Index))
	leader, term := w.nodes[now.Leader-1].p, decisions.LeadershipOf(at, now)
	if leader == nil {
		return
	}
	w.call(p, leader, func(respond func(error)) { leader.prepareTransfer(term, respond) }, func(err error) {
		if err != nil {
			return
		}
		p.command(func(i *meta.Image) ([]meta.Change, error) {
			t := i.ByID.Get(at.Topic)
			if t == nil || decisions.LeadershipOf(at, t.Replicas.At(int(at.Index))) != term {
				return nil, nil
			}
			return w.policy().Elect(i, t, at.Index, false)
		})
	})
}

// resign transfers all leaderships of this broker, as lifecycle.Lifecycle.TransferLeadership does.
func (p *process) resign() {
	i := p.store.Image()
	b := p.registered(i)
	for _, at := range p.partitions() {
		t := i.ByID.Get(at.Topic)
		if b == nil || t == nil || t.Replicas.At(int(at.Index)).Leader != p.n.id {
			continue
		}
		term := decisions.LeadershipOf(at, t.Replicas.At(int(at.Index)))
		if p.shuttingDown {
			term.Until = math.MaxInt32
		}
		p.prepareTransfer(term, func(err error) {
			if err != nil {
				return
			}
			p.submit(5*time.Second, func(i *meta.Image) ([]meta.Change, error) {
				return p.w.policy().Resign(i, p.n.id, b.Epoch, []decisions.Leadership{term})
			}, func(error) {})
		})
	}
}
