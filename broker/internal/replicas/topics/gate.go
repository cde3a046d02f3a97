package topics

import (
	"errors"
	"log/slog"
	"path"
	"slices"

	"github.com/streambus/streambus/broker/internal/base/immutable"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics/reconcile"
	"github.com/streambus/streambus/engine"
)

// This file is the shell around the gate of package reconcile, and the only one that removes a replica's log or an old copy of
// it. TestOnlyTheGateRemovesLogs checks that.

// Remove implements reconcile.Replica.
func (r *localReplica) Remove(removal reconcile.Removal) error {
	m, to := r.m, r.topic.Replicas.At(r.index)
	if r.p != nil && !removal.Replaced {
		// There is no need to wait for a truncation that is waiting for disk space, because the removal ends it.
		m.StopFetching(r.p, nil)
	}
	dir, err := m.engine.RemoveLog(r.name(), removal.Removal)
	r.failed = err != nil && !errors.Is(err, engine.ErrNoLog)
	if r.failed {
		return err
	}
	if r.p != nil {
		r.p.Close()
	}
	m.withVerdicts(func(all reconcile.Verdicts) { all.Removed(r.id(), to) })
	if err == nil {
		event, reason := describeRemoval(removal)
		m.states.Change(event, r.name(), reason, "epoch", to.Epoch, "leader", to.Leader, "replicas", to.Brokers, "dir", dir)
	}
	past := r.traffic()
	r.slot = slot{past: &past}
	return nil
}

// removeBehindBucket closes a standalone broker's partition, and removes its log, after reconcile.ErrBehindBucket.
func (b *standaloneBackend) removeBehindBucket(p *partition.Partition) error {
	defer p.Close()
	removal := reconcile.ForBucket(logState(p))
	dir, err := b.engine.RemoveLog(p.Log().Name(), removal.Removal)
	if err == nil {
		event, reason := describeRemoval(removal)
		b.log.Warn(event, "partition", p.Log().Name(), "reason", reason, "dir", dir)
	}
	return err
}

// copyBeforeDownload sets the records of a compacted log aside, before a partition.Refill empties it.
func copyBeforeDownload(e *engine.Engine, p *partition.Partition, log *slog.Logger) error {
	state := logState(p)
	state.Compact = true
	removal := reconcile.ForBucket(state)
	if removal.Copy == engine.NoCopy {
		return nil
	}
	dir, err := e.CopyLog(p.Log().Name(), removal.Copy)
	if err == nil {
		event, reason := describeRemoval(removal)
		log.Warn(event, "partition", p.Log().Name(), "reason", reason, "dir", dir)
	}
	return err
}

// describeRemoval returns the event and the reason of a log line.
func describeRemoval(r reconcile.Removal) (event, reason string) {
	reason = r.Cause.Reason()
	if r.Replaced {
		reason += "; it is replicated again"
	}
	switch r.Copy {
	case engine.NoCopy:
		return "deleting replica", reason
	case engine.PendingCopy:
		return "set replica aside", reason + "; the old copy is kept until the leader confirms its records"
	case engine.TieredCopy:
		return "set replica aside", reason + "; the old copy is kept until its records are confirmed in the bucket"
	}
	return "set replica aside", reason + "; delete the old copy when you no longer need it"
}

// removeReassigned removes the logs that reconcile.WasReassigned names. No log may be open. One that cannot be set aside stays
// where it is until the next start.
func (r *replicaManager) removeReassigned(i *meta.Image, hosted immutable.Map[meta.UUID, string]) error {
	removal := reconcile.Removal{Cause: reconcile.Reassigned, Removal: reconcile.Reassigned.Removal()}
	event, reason := describeRemoval(removal)
	logs := matching(r.engine.Names(), func(topic string, n int) bool { return reconcile.WasReassigned(i, hosted, r.Node, topic, n) })
	return forEach(len(logs), maxParallel, func(n int) error {
		// Only an open log knows the leader epoch of its unconfirmed records. If the log does not open, the worst
		// outcome is that its copy is kept.
		if r.engine.KnownCommitted(logs[n]).Unconfirmed > 0 {
			_, _ = r.engine.OpenLog(logs[n], engine.LogOptions{Replicated: true})
		}
		dir, err := r.engine.RemoveLog(logs[n], removal.Removal)
		if err != nil {
			r.log.Error("cannot set a replica aside, although "+removal.Cause.Reason(), "partition", logs[n], "err", err)
			return r.engine.Err()
		}
		r.states.Change(event, logs[n], reason, "dir", dir)
		return nil
	})
}

// SetAsideUnknown sets logs aside for the operator. It is for a broker that replaces its metadata log, and has no other
// log open. It leaves the pending copies to the operator too, because nothing records any more to which topic and
// history they belong.
func SetAsideUnknown(e *engine.Engine, logs []string, log *slog.Logger, why string) error {
	for _, c := range e.Copies() {
		e.ResolveCopy(c.Dir, engine.KeptCopy)
	}
	for _, name := range logs {
		dir, err := e.RemoveLog(name, reconcile.Unknown.Removal())
		if err != nil {
			return err
		}
		log.Warn("set a log aside, "+why+"; delete its files when you no longer need them", "log", name, "dir", dir)
	}
	return nil
}

// PendingCopies returns the old copies that wait for their leaders' evidence. Those of one partition are ordered from
// the oldest to the newest.
func (m *Manager) PendingCopies() []reconcile.PendingCopy { return m.copies(engine.PendingCopy) }

// UnconfirmedCopies returns the old copies that are deleted once reconcile.Witnessed holds for them.
func (m *Manager) UnconfirmedCopies() []reconcile.PendingCopy {
	return m.copies(engine.UnconfirmedCopy)
}

// TieredCopies returns the copies that wait for the bucket's evidence, and the means to read them.
func (m *Manager) TieredCopies() ([]reconcile.PendingCopy, *engine.Engine) {
	return m.copies(engine.TieredCopy), m.engine
}

func (m *Manager) copies(state engine.CopyState) (all []reconcile.PendingCopy) {
	for _, c := range m.engine.Copies() {
		topic, n, ok := parseLogName(c.Log)
		if t := m.Topic(topic); ok && t != nil && c.State == state {
			all = append(all, reconcile.PendingCopy{Partition: decisions.Partition{Topic: t.ID, Index: int32(n)}, Copy: c})
		}
	}
	return all
}

// ResolveCopy deletes a pending copy, or leaves it to the operator, as the evidence says.
func (m *Manager) ResolveCopy(c engine.Copy, evidence reconcile.Evidence) {
	log, tiered, to := m.notices.log, c.State == engine.TieredCopy, evidence.CopyState()
	switch {
	case evidence == reconcile.InDoubt && tiered:
		log.Warn("keeping an old copy, because the bucket's history lacks its last records; delete it when you no longer need it",
			"partition", c.Log, "dir", c.Dir)
		// The replicas cannot confirm the bucket's history, so no later evidence could delete this copy.
		to = engine.KeptCopy
	case evidence == reconcile.Missing && tiered:
		log.Error("the bucket has lost records that an old copy on this broker has, so it is kept; "+
			"`streambus log dump --values` prints its records", "partition", c.Log, "dir", c.Dir)
	case evidence == reconcile.InDoubt:
		log.Warn("keeping an old copy, because the other replicas lack its last records, which may have been acknowledged",
			"partition", c.Log, "dir", c.Dir, "high_watermark", c.Committed.End)
	case evidence == reconcile.Missing:
		log.Error("the other replicas lack committed records that an old copy on this broker has, so it is kept; "+
			"`streambus log dump --values` prints its records", "partition", c.Log, "dir", c.Dir, "high_watermark", c.Committed.End)
	}
	if evidence != reconcile.NoEvidence {
		m.engine.ResolveCopy(c.Dir, to)
	}
}

// ExpireCopies deletes the copies whose records the topics' retention would have deleted by now (G7).
func (m *Manager) ExpireCopies() {
	control := m.engine
	for _, c := range control.Copies() {
		retention, now := m.retentionOf(c), control.SteadyTime()
		// With empty contents the check needs no I/O. Only a copy that passes it is read.
		if !retention.Expired(c, engine.Contents{}, now) {
			continue
		}
		contents, err := control.CopyContents(c.Dir)
		if err != nil {
			m.notices.log.Warn("keeping an old copy, because it cannot be read", "partition", c.Log, "dir", c.Dir, "err", err)
		} else if retention.Expired(c, contents, now) {
			m.notices.log.Info("an old copy has outlived its topic's retention", "partition", c.Log, "dir", c.Dir, "records", contents.Records)
			control.ResolveCopy(c.Dir, engine.NoCopy)
		}
	}
}

// DeleteNamedCopy carries out an operator's decision, which needs no evidence.
func (m *Manager) DeleteNamedCopy(name string) (found bool, err error) {
	for _, c := range m.engine.Copies() {
		if path.Base(c.Dir) == name {
			m.notices.log.Warn("deleting an old copy on an operator's request", "partition", c.Log, "dir", c.Dir, "bytes", c.Bytes,
				"state", copyStates[c.State])
			return true, m.engine.DeleteCopy(c.Dir)
		}
	}
	return false, nil
}

// dropLogs deletes the logs of the partitions [lo, hi) of a deleted topic, or of ones that were never visible (T2), and their
// pending copies.
func dropLogs(e *engine.Engine, topic string, lo, hi int) error {
	return forEach(hi-lo, maxParallel, func(i int) error { return dropLog(e, logName(topic, lo+i)) })
}

// dropMatching is dropLogs for the partitions for which match returns true.
func dropMatching(e *engine.Engine, match func(topic string, partition int) bool) error {
	names := e.Names()
	for _, c := range e.Copies() {
		names = append(names, c.Log)
	}
	names = slices.Compact(slices.Sorted(slices.Values(matching(names, match))))
	return forEach(len(names), maxParallel, func(i int) error { return dropLog(e, names[i]) })
}

func dropLog(e *engine.Engine, name string) error {
	if err := e.Drop(name); !errors.Is(err, engine.ErrNoLog) {
		return err
	}
	return nil
}
