package sim

import (
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/engine/batch"
)

// adminOperation runs a random admin operation.
func (w *world) adminOperation() {
	all := []func(){w.deleteRecords, w.deleteRecords, w.recreateTopic, w.unregister, w.transferQuorum}
	all[w.rng.IntN(len(all))]()
}

// deleteRecords models topics.Manager.DeleteRecords.
func (w *world) deleteRecords() {
	at := decisions.Partition{Topic: w.topic, Index: int32(w.rng.IntN(w.limits.partitions))}
	p := w.leader(w.newest, at.Topic, at.Index)
	if w.workloadOf(at) != plainRecords || p == nil || p.replicas[at] == nil || !p.replicas[at].role.Leads() || p.replicas[at].core.HighWatermark() <= p.replicas[at].log.start {
		return
	}
	r := p.replicas[at]
	to := r.core.HighWatermark() // like a consumer that has read everything
	if w.chance(2) {
		to = r.log.start + batch.Offset(1+w.rng.Int64N(int64(to-r.log.start)))
	}
	deadline, epoch, trimmed := w.now+5*time.Second, r.role.Epoch, false
	var poll func()
	poll = func() {
		switch {
		case r.removed || !r.role.Leads() || r.role.Epoch != epoch || w.now > deadline:
		case !trimmed && r.log.flushed >= to: // Partition.Trim waits for the flush.
			r.trim(to)
			trimmed = true
			poll()
		case r.core.LowWatermark(r.log.start, p.store.Image().EligibleForISR) >= to:
			w.tracef("broker %d confirms the deletion below offset %d of partition %d", p.n.id, to, at.Index)
			t := w.oracles[at]
			t.deleted = max(t.deleted, to)
		default:
			w.after(20*time.Millisecond, p, poll)
		}
	}
	poll()
}

// recreateTopic deletes the topic. A topic of the same name is created in the same decision, or later by ensureTopic.
func (w *world) recreateTopic() {
	p := w.controller()
	if p == nil || w.txns != nil { // the clients' transactions are compared with the topic at the end
		return
	}
	gap := w.chance(2)
	p.command(func(i *meta.Image) ([]meta.Change, error) {
		old := i.Topics.Get("t")
		if old == nil {
			return nil, nil
		}
		w.tracef("admin deletes the topic")
		gone := []meta.Change{meta.RemoveTopic(old.ID)}
		if gap {
			return gone, nil
		}
		next, err := w.newTopic(i)
		return append(gone, next...), err
	})
}

// ensureTopic periodically creates the topic if it is missing.
func (w *world) ensureTopic() {
	if p := w.controller(); p != nil && w.newest.Topics.Get("t") == nil {
		p.command(func(i *meta.Image) ([]meta.Change, error) {
			if i.Topics.Get("t") != nil {
				return nil, nil
			}
			return w.newTopic(i)
		})
	}
	w.after(w.between(0, 3*time.Second), nil, w.ensureTopic)
}

// newTopic returns the metadata changes that create the topic with a new ID.
func (w *world) newTopic(i *meta.Image) ([]meta.Change, error) {
	placed, err := w.policy().Place(i, &meta.Topic{}, w.limits.partitions, 3, w.rng.Uint64())
	return meta.NewTopic(meta.NewUUID(), "t", nil, placed...), err
}

// unregister kills and unregisters a broker. The broker returns anyway, sometimes with a new disk.
func (w *world) unregister() {
	if w.noKills || w.faultsOff {
		return
	}
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	want := replicationFactor
	if w.chance(2) {
		want = func(*meta.Topic) int { return 0 }
	}
	w.kill(n, w.limits.session+w.between(2*time.Second, 10*time.Second))
	w.after(w.limits.session+time.Second, nil, func() {
		if p := w.controller(); p != nil {
			p.command(func(i *meta.Image) ([]meta.Change, error) {
				gone, err := w.policy().Unregister(i, n.id, want)
				w.tracef("admin unregisters broker %d: %v", n.id, err)
				return gone, err
			})
		}
	})
}

// replicationFactor is the target for every topic.
func replicationFactor(*meta.Topic) int { return 3 }

// transferQuorum transfers the Raft leadership to a random voter.
func (w *world) transferQuorum() {
	p := w.controller()
	if p == nil {
		return
	}
	for _, m := range p.core.Members() {
		if m.Member != p.self && !m.Learner && w.chance(2) {
			w.tracef("controller %d transfers quorum leadership to %x", p.n.id, m.Member)
			w.after(0, p, func() {
				p.core.TransferLeader(m.Member)
				p.work()
			})
			return
		}
	}
}
