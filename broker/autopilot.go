package broker

import (
	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/security/audit"
)

// diskReporter returns the function that reports the data directory to the autopilot.
func (b *Broker) diskReporter(m *membership) func(rpc.DiskQuery) rpc.Disk {
	return func(query rpc.DiskQuery) (d rpc.Disk) {
		if total, usable := b.health.Usage(); total > 0 {
			d.Total, d.Used, d.Reserve = total, total-usable, b.o.Config.Value("log.reserve.bytes").Num
		}
		d.Other = d.Used
		m.partitions().DescribeReplicas(query, &d)
		return d
	}
}

// auditAutopilot logs an action of the autopilot like a change by an administrator.
func (b *Broker) auditAutopilot(what string, args ...any) {
	b.audit.Changed(audit.Actor{Principal: "autopilot"}, what, args...)
}

// autopilot returns the autopilot's status, which is empty unless this broker is the controller of a cluster.
func (b *Broker) autopilot() problem.Autopilot {
	c := b.membership.clusterOrNil()
	if c == nil {
		return problem.Autopilot{}
	}
	s := c.Controller.Autopilot()
	return problem.Autopilot{State: string(s.State), Detail: s.Detail}
}
