package health

import (
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/internal/text"
)

// Partitions reports the partitions that a broker cannot open.
type Partitions struct{ *topics.Catalog }

// Problems implements problem.Reporter.
func (p Partitions) Problems() []problem.Problem {
	if n := p.Offline(); n > 0 {
		return []problem.Problem{{Code: problem.PartitionsOffline,
			Message: text.Plural(n, "partition") + " offline on this broker; its log has the cause and the fix"}}
	}
	return nil
}

// replacementGrace is how long after a start a corrupt replica counts as catching up. Its replacement usually begins within
// that time, and a rolling restart must wait for it.
const replacementGrace = 30 * time.Second

// stuckReplicas counts the replicas outside the ISR that are not catching up, and so do not keep a broker from being ready.
func stuckReplicas(conflicts []string, b topics.Blocked, uptime time.Duration) int {
	stuck := slices.Concat(conflicts, b.NoSpace, b.LeaderUnreadable)
	if uptime >= replacementGrace {
		stuck = append(stuck, b.Corrupt...)
	}
	slices.Sort(stuck)
	return len(slices.Compact(stuck))
}

func blockedReplicas(b topics.Blocked) (all []problem.Problem) {
	if len(b.Corrupt) > 0 {
		all = append(all, problem.Problem{Code: problem.ReplicaCorrupt, Message: "the replicas of " + text.Abridge(b.Corrupt, 5, ", ") +
			" are corrupt, and stay out of the ISR until they are repaired or replaced; a replacement needs an intact leader " +
			"and disk space for both copies; the broker's log has the details"})
	}
	if len(b.NoSpace) > 0 {
		all = append(all, problem.Problem{Code: problem.ReplicaNeedsSpace, Message: "the replicas of " + text.Abridge(b.NoSpace, 5, ", ") +
			" must be copied again, and stay out of the ISR until the disk has room for both copies; free some space, or reassign them"})
	}
	if len(b.LeaderUnreadable) > 0 {
		all = append(all, problem.Problem{Code: problem.LeaderUnreadable, Message: "the replicas of " + text.Abridge(b.LeaderUnreadable, 5, ", ") +
			" stay out of the ISR, because their leaders cannot read the next records; the leaders' logs have the cause and the fix"})
	}
	return all
}

func restoreProgress(i *meta.Image) []problem.Problem {
	p, ok := decisions.ProgressOfRestore(i)
	if !ok {
		return nil
	}
	message := fmt.Sprintf("the restore is in progress: %d of %d brokers are up, and %d of %d partitions have their replication "+
		"factor back; those below min.insync.replicas reject writes with acks=all", p.Brokers, p.WantBrokers, p.Partitions-p.Short, p.Partitions)
	if p.Brokers < p.WantBrokers {
		message += "; start the other brokers, or accept a smaller cluster with `streambus config unset --all-brokers " +
			decisions.RestoredBrokersKey + "`"
	}
	return []problem.Problem{{Code: problem.Restoring, Message: message}}
}

func conflictingReplicas(names []string) []problem.Problem {
	if len(names) == 0 {
		return nil
	}
	return []problem.Problem{{Code: problem.ReplicaConflict, Message: "the replicas of " + text.Abridge(names, 5, ", ") +
		" have committed records that their leaders lack, and stay out of the ISR; the broker's log says how to resolve that"}}
}
