package topics

import (
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/topics/reconcile"
	"github.com/streambus/streambus/engine"
)

// withVerdicts calls f under their lock.
func (r *replicaManager) withVerdicts(f func(reconcile.Verdicts)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f(r.verdicts)
}

func (r *replicaManager) verdict(p decisions.Partition, at meta.Replicas) (v reconcile.Verdict) {
	r.withVerdicts(func(all reconcile.Verdicts) { v = all.InForce(p, at) })
	return v
}

// anyAbandoned reports whether a replica of a topic is to be set aside although its metadata has not changed.
func (r *replicaManager) anyAbandoned(t *meta.Topic) bool {
	for n, at := range t.Replicas.All() {
		if r.verdict(decisions.Partition{Topic: t.ID, Index: int32(n)}, at).Cause == reconcile.Abandoned {
			return true
		}
	}
	return false
}

// Condemn lets the reconciler of a cluster member replace a replica when the verdict's leader epoch begins. The caller then
// takes the replica out of the ISR. Errors: engine.ErrNoRoomForCopy, after which the caller should leave it there.
func (m *Manager) Condemn(p decisions.Partition, v reconcile.Verdict) error {
	t := m.ByID(p.Topic)
	if t == nil {
		return ErrNoTopic
	}
	if err := m.reconciler.engine.ReserveCopy(logName(t.Name, int(p.Index))); err != nil {
		return err
	}
	m.reconciler.replicas.withVerdicts(func(all reconcile.Verdicts) { all.Add(p, v) })
	return nil
}

// ResolveConflict handles an objection that the controller has rejected. If the topic acknowledges unflushed records, it
// has agreed to lose them, so the replica is set aside and replicated again. Otherwise it is kept, and Conflicts names it.
func (m *Manager) ResolveConflict(o decisions.Objection) {
	r, t := m.reconciler.replicas, m.ByID(o.Topic)
	if t == nil || int(o.Index) >= t.Replicas.Len() || t.Replicas.At(int(o.Index)).Epoch != o.Epoch {
		return
	}
	v := reconcile.Verdict{Leader: t.Replicas.At(int(o.Index)).Leader, Epoch: o.Epoch}
	if t.options.Durability != engine.Fsync && !reconcile.Electable(t.Replicas.At(int(o.Index)), r.Node) {
		v.Cause = reconcile.Abandoned
	}
	var news bool
	r.withVerdicts(func(all reconcile.Verdicts) { news = all.Add(o.Partition, v) })
	switch {
	case !news:
	case v.Cause == reconcile.Abandoned:
		r.condemned.Store(true)
		r.wakeReconciler()
	default:
		r.log.Error("this replica and its leader have different committed records, so it keeps its own and stays out of the ISR; "+
			"copy its directory if you need them, and set unclean.leader.election.enable=true on the topic until it has rejoined",
			"partition", logName(t.Name, int(o.Index)), "from_offset", o.Diverges)
	}
}

// Conflicts names the replicas of a cluster member that stay out of the ISR until an operator chooses a history.
func (m *Manager) Conflicts() (names []string) {
	r, i := m.reconciler.replicas, m.store.Image()
	r.withVerdicts(func(all reconcile.Verdicts) {
		for _, p := range all.Conflicts(i, r.Node) {
			names = append(names, logName(i.ByID.Get(p.Topic).Name, int(p.Index)))
		}
	})
	slices.Sort(names)
	return names
}
