package lifecycle

import (
	"context"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
)

// These requests concern single replicas that cannot serve. Each returns when the local metadata has the change.

// CanLeaveISR reports whether a partition can do without this broker's replica while that is rebuilt.
func (l *Lifecycle) CanLeaveISR(p decisions.Leadership) bool {
	return l.o.Policy.CanLeaveISR(l.o.Store.Image(), l.peers.Node, p)
}

// TransferTo moves this broker's leadership of partitions to another in-sync replica. With drain it moves only those
// whose ISR catches up, so that no record that was acknowledged with acks=1 is lost.
func (l *Lifecycle) TransferTo(ctx context.Context, broker int32, partitions []decisions.Leadership, drain bool) error {
	ctx, cancel := context.WithTimeout(ctx, resignTimeout)
	defer cancel()
	if drain {
		defer l.o.Partitions.AbortTransfer(partitions) // affects those that it still leads
		partitions = l.drain(ctx, partitions)
	}
	b := l.self(l.o.Store.Image())
	if b == nil || len(partitions) == 0 {
		return nil
	}
	from := rpc.Resignation{Node: b.ID, Epoch: b.Epoch, All: rpc.FromLeaderships(partitions)}
	return l.peers.Change(ctx, rpc.CallTransfer, rpc.Transfer{From: from, To: broker})
}

// LeaveISR takes this broker's followers out of the ISR, where the partitions can spare them.
func (l *Lifecycle) LeaveISR(ctx context.Context, partitions []decisions.Leadership) error {
	return l.resign(ctx, rpc.CallLeaveISR, rpc.Resignation{All: rpc.FromLeaderships(partitions)})
}

// ReportOffline ends this broker's leadership of partitions whose replicas it cannot open, even if no other broker can
// lead them. Otherwise the other brokers would keep sending clients here.
func (l *Lifecycle) ReportOffline(ctx context.Context, partitions []decisions.Leadership) error {
	return l.resign(ctx, rpc.CallLeaveISR, rpc.Resignation{All: rpc.FromLeaderships(partitions), Shut: true})
}

// Resign leaves the ISR of partitions that can spare this broker, and gives up the leadership of the rest if another
// replica can lead. The broker has not begun to lead them, so there is nothing to drain.
func (l *Lifecycle) Resign(ctx context.Context, partitions []decisions.Leadership) error {
	request := rpc.Resignation{All: rpc.FromLeaderships(partitions)}
	if err := l.resign(ctx, rpc.CallLeaveISR, request); err != nil {
		return err
	}
	return l.resign(ctx, rpc.CallResign, request) // the first call ended the terms that it applied to
}
