package sim

import (
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/engine/batch"
)

// change has somebody change the cluster.
func (w *world) change() {
	all := []func(){w.remove, w.remove, w.remake, w.forget, w.crown}
	all[w.rng.IntN(len(all))]()
}

// remove has a client delete records, as topics.Registry.DeleteRecords does.
func (w *world) remove() {
	at := control.Partition{Topic: w.topic, Index: int32(w.rng.IntN(w.limits.partitions))}
	p := w.leader(w.newest, at.Topic, at.Index)
	if p == nil || p.replicas[at] == nil || !p.replicas[at].role.Leads() || p.replicas[at].core.HighWatermark() <= p.replicas[at].log.start {
		return
	}
	r := p.replicas[at]
	to := r.core.HighWatermark() // as those do who have read everything
	if w.chance(2) {
		to = r.log.start + batch.Offset(1+w.rng.Int64N(int64(to-r.log.start)))
	}
	r.trim(to)
	patience := w.now + 5*time.Second
	var look func()
	look = func() {
		switch {
		case r.gone || !r.role.Leads() || w.now > patience:
		case r.core.LowWatermark(r.log.start, p.store.Image().EligibleForISR) >= to:
			w.say("broker %d says that what lies below %d of %d is deleted", p.n.id, to, at.Index)
			t := w.truth[at]
			t.deleted = max(t.deleted, to)
		default:
			w.after(20*time.Millisecond, p, look)
		}
	}
	look()
}

// remake has somebody delete the topic, and make another one of the same name: at once, or a moment later (again).
func (w *world) remake() {
	p := w.controller()
	if p == nil {
		return
	}
	gap := w.chance(2)
	p.command(func(i *meta.Image) ([]meta.Change, error) {
		old := i.Topics.Get("t")
		if old == nil {
			return nil, nil
		}
		w.say("somebody deletes the topic")
		gone := []meta.Change{meta.RemoveTopic(old.ID)}
		if gap {
			return gone, nil
		}
		next, err := w.fresh(i)
		return append(gone, next...), err
	})
}

// again has the topic made again whenever there is none.
func (w *world) again() {
	if p := w.controller(); p != nil && w.newest.Topics.Get("t") == nil {
		p.command(func(i *meta.Image) ([]meta.Change, error) {
			if i.Topics.Get("t") != nil {
				return nil, nil
			}
			return w.fresh(i)
		})
	}
	w.after(w.between(0, 3*time.Second), nil, w.again)
}

// fresh is a new topic.
func (w *world) fresh(i *meta.Image) ([]meta.Change, error) {
	placed, err := control.Place(i, nil, w.limits.partitions, 3, w.rng.Uint64())
	return meta.NewTopic(meta.NewUUID(), "t", nil, placed...), err
}

// forget has somebody take a broker for gone for good. It comes back all the same, and some of them with another disk.
func (w *world) forget() {
	if w.careful || w.calm {
		return
	}
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	want := three
	if w.chance(2) {
		want = func(*meta.Topic) int { return 0 }
	}
	w.kill(n, w.limits.session+w.between(2*time.Second, 10*time.Second))
	w.after(w.limits.session+time.Second, nil, func() {
		if p := w.controller(); p != nil {
			p.command(func(i *meta.Image) ([]meta.Change, error) {
				gone, err := w.rules().Unregister(i, n.id, want)
				w.say("somebody has broker %d forgotten: %v", n.id, err)
				return gone, err
			})
		}
	})
}

// three is how many replicas a topic should have.
func three(*meta.Topic) int { return 3 }

// crown has somebody else lead the quorum, by plan.
func (w *world) crown() {
	p := w.controller()
	if p == nil {
		return
	}
	for _, m := range p.core.Members() {
		if m.Member != p.self && !m.Learner && w.chance(2) {
			w.say("controller %d hands over to %x", p.n.id, m.Member)
			w.after(0, p, func() {
				p.core.Hand(m.Member)
				p.work()
			})
			return
		}
	}
}
