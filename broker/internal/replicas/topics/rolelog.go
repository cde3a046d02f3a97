package topics

import (
	"fmt"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
)

// logRole logs the change from a replica's role to the next one, before the replica takes it. Each replica logs its own
// leader changes. Only the leader logs ISR changes, so a cluster's logs have each of them once.
func (r *replicaManager) logRole(p *partition.Partition, was, now *partition.Role) {
	name := p.Log().Name()
	if now.LeaderChanged(was) && (now.Epoch > was.Epoch || !was.Deposed) {
		message := "became follower"
		if now.Leads() {
			message = "became leader"
		} else if !now.Follows() {
			message = "partition has no leader"
		}
		r.states.Change(message, name, "", "epoch", now.Epoch, "old_epoch", was.Epoch, "leader", now.Leader, "old_leader", was.Leader,
			"isr", now.ISR, "high_watermark", p.HighWatermark(), "end_offset", p.Log().EndOffset(), "state", logState(p).State())
	}

	// A replica that has just been opened has no earlier ISR to compare with.
	if !now.Leads() || was.Epoch < 0 {
		return
	}
	var left, joined []string
	for _, b := range was.ISR {
		if !slices.Contains(now.ISR, b) {
			why := removalReason(r.store.Image().Registered[b], partition.Leader{Partition: p}.RemovalReason(b),
				slices.Contains(now.Replicas, b))
			left = append(left, fmt.Sprintf("broker %d %s", b, why))
		}
	}
	for _, b := range now.ISR {
		switch {
		case slices.Contains(was.ISR, b):
		case b == now.Leader:
			joined = append(joined, fmt.Sprintf("broker %d was elected from outside the ISR", b))
		default:
			joined = append(joined, fmt.Sprintf("broker %d caught up", b))
		}
	}

	change := func(message string, reasons []string) {
		if len(reasons) > 0 {
			r.states.Change(message, name, strings.Join(reasons, ", "), "epoch", now.Epoch, "old_isr", was.ISR, "isr",
				now.ISR, "min_isr", now.MinISR)
		}
	}
	change("ISR shrank", left)
	change("ISR expanded", joined)
}

// unopened is the role of a replica before it is opened.
var unopened = partition.Role{Leader: meta.NoBroker, Epoch: -1}

// removalReason describes why a broker left an ISR. b is nil if the broker is not registered.
func removalReason(b *meta.Broker, proposed partition.RemovalReason, assigned bool) string {
	switch {
	case !assigned:
		return "was removed by a reassignment"
	case proposed == partition.Lagging:
		return "lagged for longer than replica.lag.time.max.ms"
	case proposed == partition.Exhausted:
		return "is out of disk space or file descriptors"
	case proposed == partition.Demoted:
		return "is demoted"
	case b != nil && b.ShuttingDown:
		return "is shutting down"
	case b == nil || b.Fenced:
		return "is fenced"
	}
	return "restarted, or reported its replica corrupt or offline"
}
