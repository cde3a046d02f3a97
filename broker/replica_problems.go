package broker

import (
	"fmt"
	"strings"

	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/streambus/streambus/broker/internal/cluster/control"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
)

// replicaProblems lists why a cluster member's partitions lack replicas that no restart brings back. m may be nil.
func replicaProblems(m *topics.Manager) []problem.Problem {
	if m == nil {
		return nil
	}
	return append(restoreProgress(m.Store().Image()), conflictingReplicas(m.Conflicts())...)
}

func restoreProgress(i *meta.Image) []problem.Problem {
	p, ok := control.ProgressOfRestore(i)
	if !ok {
		return nil
	}
	message := fmt.Sprintf("the restore is in progress: %d of %d brokers are up, and %d of %d partitions have their replication "+
		"factor back; those below min.insync.replicas reject writes with acks=all", p.Brokers, p.WantBrokers, p.Partitions-p.Short, p.Partitions)
	if p.Brokers < p.WantBrokers {
		message += "; start the other brokers, or accept a smaller cluster with `streambus config unset --all-brokers " +
			control.RestoredBrokersKey + "`"
	}
	return []problem.Problem{{Code: "restoring", Message: message}}
}

func conflictingReplicas(names []string) []problem.Problem {
	if len(names) == 0 {
		return nil
	}
	return []problem.Problem{{Code: "replica_conflict", Message: "the replicas of " + abbreviate(names) +
		" have committed records that their leaders lack, and stay out of the ISR; the broker's log says how to resolve that"}}
}

// abbreviate lists the first few names.
func abbreviate(names []string) string {
	const named = 5
	list := strings.Join(names[:min(len(names), named)], ", ")
	if len(names) > named {
		list += fmt.Sprintf(" and %d more", len(names)-named)
	}
	return list
}
