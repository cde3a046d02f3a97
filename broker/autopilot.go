package broker

import (
	"slices"

	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/placement"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/security/audit"
)

// describeDisk reports the data directory to the autopilot.
func (b *Broker) describeDisk(query rpc.DiskQuery) (d rpc.Disk) {
	if total, usable := b.health.usage(); total > 0 {
		d.Total, d.Used, d.Reserve = total, total-usable, b.o.Config.Value("log.reserve.bytes").Num
	}
	d.Other = d.Used
	catalog := b.health.topics.Load()
	if catalog == nil { // the broker is starting
		return d
	}
	for _, t := range catalog.All() {
		for n := range t.Partitions {
			p, _ := t.Local(n)
			if p == nil {
				continue
			}
			size := p.Log().SizeBytes()
			if d.Other = max(d.Other-placement.Footprint(size), 0); query.Sizes && size > 0 {
				d.Sizes = append(d.Sizes, rpc.ReplicaSize{Topic: t.ID, Index: int32(n), Bytes: size})
			}
		}
	}
	return d
}

// auditAutopilot logs an action of the autopilot like a change by an administrator.
func (b *Broker) auditAutopilot(what string, args ...any) {
	b.audit.Changed(audit.Actor{Principal: "autopilot"}, what, args...)
}

// autopilot returns the autopilot's status, which is empty unless this broker is the controller of a cluster.
func (h *health) autopilot() problem.Autopilot {
	c := h.cluster.Load()
	if c == nil {
		return problem.Autopilot{}
	}
	s := c.Controller.Autopilot()
	return problem.Autopilot{State: string(s.State), Detail: s.Detail}
}

// moveRate returns autopilot.rate if a reassignment is adding a partition to this broker, or else -1. A partition that
// rejects writes until it has more replicas is copied at full speed, and so is a restored one.
func moveRate(r decisions.Policy, i *meta.Image, node int32, p decisions.Partition) int64 {
	t := i.ByID.Get(p.Topic)
	if t == nil || int(p.Index) >= len(t.Replicas) {
		return -1
	}
	at := t.Replicas[p.Index]
	if !slices.Contains(at.Adding, node) || len(at.ISR) < decisions.EffectiveMinISR(at, r.MinISR(t)) || decisions.RestoredFactor(t) > 0 {
		return -1
	}
	if ok, _ := r.MayAct(i); !ok {
		return -1
	}
	return r.Autopilot().Rate
}
