package topics

import (
	"math"
	"slices"

	"github.com/streambus/streambus/engine"
)

// A broker whose metadata had diverged from the quorum's may hold records of leader epochs that the quorum has since
// assigned again. Epochs then no longer identify records, so a follower cannot find where its log differs from the
// leader's. Such a replica starts over as soon as it follows, unless it has become a member of the ISR as it is.

// suspectEpochs notes that the named logs may have epochs of a history that the quorum has lost.
func (r *replicaManager) suspectEpochs(logs []string) {
	for _, name := range logs {
		r.diverged.Store(name, true)
	}
}

// diverged reports whether an open replica must start over for that reason.
func (r *localReplica) diverged() bool {
	if _, ok := r.m.diverged.Load(r.name()); !ok {
		return false
	}
	return r.p.Log().EndOffset() > 0
}

// settleDiverged ends the suspicion once the replica is known to have the quorum's history: it is in the ISR, or empty.
func (r *localReplica) settleDiverged() {
	if r.p != nil && (!r.diverged() || slices.Contains(r.p.Role().ISR, r.m.Node)) {
		r.m.diverged.Delete(r.name())
	}
}

// markDiverged prepares a log for SetAside. No end offset is enough for its replacement, which therefore cannot be elected
// until it has joined the ISR, and does not make the old copy obsolete.
func (r *localReplica) markDiverged() error {
	return engine.ReplicaOf(r.p.Log()).MarkStale(math.MaxInt64)
}
