package cluster

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/quorum"
)

// reign is what a broker does while it leads the quorum.
type reign struct {
	*peers
	doubts *doubts
	elect  func(ctx context.Context, all []Elected, unclean bool) ([]error, error)
	soon   chan struct{} // something has happened

	mu    sync.Mutex
	alive control.Alive
	term  uint64 // that alive is of

	seen    *meta.Image // by grown; the loop's own
	handing atomic.Bool // partitions are on their way to other leaders
}

// balancedAtOnce bounds the partitions that get their leader back at once: each is a moment's pause for its clients.
const balancedAtOnce = 200

func (r *reign) hurry() {
	select {
	case r.soon <- struct{}{}:
	default:
	}
}

func (r *reign) heard(id int32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.alive.Heard(id, time.Now())
}

func (r *reign) overheard(id int32, controls bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.alive.Overheard(id, controls, time.Now())
}

func (r *reign) gone(id int32) {
	r.mu.Lock()
	r.alive.Gone(id)
	r.mu.Unlock()
	r.hurry()
}

func (r *reign) isAlive(id int32) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.alive.Is(id, time.Now())
}

// run looks after the cluster, as long as this broker leads the quorum.
func (r *reign) run() {
	clock := time.NewTicker(max(r.o.Session/10, 10*time.Millisecond))
	defer clock.Stop()
	balanced := time.Now()
	var scanned *meta.Image // nil: the partitions are due for a scan
	for {
		select {
		case <-clock.C:
			scanned = nil
		case <-r.soon:
		case <-r.ctx.Done():
			return
		}
		state := r.quorum.Load().State()
		if !state.Leads {
			balanced, scanned = time.Now(), nil
			continue
		}
		r.fence(state.Term)
		r.vote()
		before := scanned
		if scanned = r.o.Store.Image(); scanned.RolesUnchanged(before) { // or creating topics in bulk takes quadratic time
			continue
		}
		if len(r.o.Rules.Tidy(r.o.Store.Image())) > 0 {
			r.decide("have changed settings of topics count", func(i *meta.Image) ([]meta.Change, error) { return r.o.Rules.Tidy(i), nil })
		}
		if r.grown() {
			r.decide("give the brokers' own topics more replicas", func(i *meta.Image) ([]meta.Change, error) { return r.o.Rules.Widen(i, r.o.Factor), nil })
		}
		r.handOver(r.o.Rules.Due(r.o.Store.Image(), balancedAtOnce))
		r.handOver(r.o.Rules.Unwritable(r.o.Store.Image(), balancedAtOnce))
		if r.o.Balance > 0 && time.Since(balanced) > r.o.Balance {
			balanced = time.Now()
			r.handOver(r.o.Rules.Astray(r.o.Store.Image(), balancedAtOnce))
		}
	}
}

// fence takes out who is silent. A new reign does not wait for those that are known to have ended: one may have, together with the last controller.
func (r *reign) fence(term uint64) {
	i := r.o.Store.Image()
	r.mu.Lock()
	begins := term != r.term
	if begins {
		r.term = term
		r.alive.Begin()
	}
	r.alive.Heard(r.o.Node, time.Now())
	silent := r.alive.Silent(i, time.Now())
	if begins {
		for id := range i.Registered {
			if r.doubts.doubtOf(id).gone {
				r.alive.Gone(id)
			}
		}
		silent = r.alive.Silent(i, time.Now())
	}
	r.mu.Unlock()
	for _, id := range silent { // one by one, so that a slow disk does not fence them all
		if b := i.Registered[id]; b != nil && b.Leaving {
			r.o.Logger.Info("a broker has stopped", "broker", id)
		} else {
			r.o.Logger.Warn("a broker is not heard of; others lead its partitions from now on", "broker", id)
		}
		r.decide("fence a broker", func(i *meta.Image) ([]meta.Change, error) { return r.o.Rules.Fence(i, id), nil })
	}
}

// grown says whether the metadata has changed since it was last asked.
func (r *reign) grown() bool {
	now := r.o.Store.Image()
	old := r.seen
	r.seen = now
	return old != now
}

func (r *reign) decide(what string, f func(*meta.Image) ([]meta.Change, error)) {
	ctx, cancel := context.WithTimeout(r.ctx, r.o.Session)
	defer cancel()
	if err := r.o.Store.Decide(ctx, f); err != nil && !errors.Is(err, meta.ErrNotController) && r.ctx.Err() == nil { // who stops leaves it to the next one
		r.o.Logger.Warn("the controller could not "+what, "err", err)
	}
}

// vote sees to it that the right brokers vote.
func (r *reign) vote() {
	q := r.quorum.Load()
	all, err := q.Members(r.ctx)
	if err != nil || len(all) == 0 {
		return
	}
	brokers := make([]*meta.Broker, 0, len(all))
	for _, b := range r.o.Store.Image().Registered {
		brokers = append(brokers, b)
	}
	if len(brokers) == 0 {
		return
	}
	slices.SortFunc(brokers, func(a, b *meta.Broker) int { return cmp.Compare(a.ID, b.ID) })
	members := make([]quorum.Member, len(brokers))
	for i, b := range brokers {
		members[i] = MemberOf(b.Directory)
	}
	q.Change(control.Voters(members, all))
}
