package sim

import (
	"errors"
	"math"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/partition"
)

var errYield = errors.New("others cannot lead now")

// yield is partition.Lead.Yield. It keeps no appends out: that is for their producers' sake.
func (p *process) yield(term control.Term, answer func(error)) {
	r := p.replicas[term.Partition]
	if r == nil || !r.role.Leads() || r.role.Epoch != term.Epoch || len(r.role.ISR) < 2 {
		answer(errYield)
		return
	}
	r.step(partition.TransferStarted{Until: max(term.Until, r.role.PartitionEpoch+1)})
	p.w.after(p.w.between(0, time.Second), p, func() {
		if !r.gone {
			r.step(partition.TransferAborted{})
		}
	})
	r.await(term.Epoch, entry{next: r.log.end}, true, func(_ entry, ok bool) {
		if !ok {
			answer(errYield)
			return
		}
		answer(nil)
	})
}

// handOver has partitions led by their preferred brokers.
func (p *process) handOver(i *meta.Image, all []control.Partition) {
	slices.SortFunc(all, byPartition)
	for _, at := range all {
		p.elect(i, at)
	}
}

// elect has a partition led by its preferred broker, as cluster.Elect does.
func (p *process) elect(i *meta.Image, at control.Partition) {
	w, now := p.w, i.ByID.Get(at.Topic).Replicas[at.Index]
	leader, term := w.nodes[now.Leader-1].p, control.TermOf(at, now)
	if leader == nil {
		return
	}
	w.call(p, leader, func(answer func(error)) { leader.yield(term, answer) }, func(err error) {
		if err != nil {
			return
		}
		p.command(func(i *meta.Image) ([]meta.Change, error) {
			t := i.ByID.Get(at.Topic)
			if t == nil || control.TermOf(at, t.Replicas[at.Index]) != term {
				return nil, nil
			}
			return w.rules().Elect(i, t, at.Index, false)
		})
	})
}

// resign has others lead what this broker leads, as cluster.departure does when it goes down, or when its copies are damaged.
func (p *process) resign() {
	i := p.store.Image()
	b := p.of(i)
	for _, at := range p.partitions() {
		t := i.ByID.Get(at.Topic)
		if b == nil || t == nil || t.Replicas[at.Index].Leader != p.n.id {
			continue
		}
		term := control.TermOf(at, t.Replicas[at.Index])
		if p.leaving {
			term.Until = math.MaxInt32
		}
		p.yield(term, func(err error) {
			if err != nil {
				return
			}
			p.ask(5*time.Second, func(i *meta.Image) ([]meta.Change, error) {
				return p.w.rules().Resign(i, p.n.id, b.Epoch, []control.Term{term})
			}, func(error) {})
		})
	}
}
