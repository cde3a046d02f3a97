package cluster

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/peer/rpc"
	"github.com/streambus/streambus/wire"
)

// A planned change of leaders. Leaders keep producers waiting until their replicas have everything; only then others lead. So nothing is lost that
// was acknowledged, not even to who waits for one broker alone, and what waits is told at once whom to turn to.
//
// The controller may decide late, and a leader does not keep producers waiting for that: it takes records again after a second. What makes that safe
// are invariant P5 of package partition, by which it acknowledges none of them alone until the partition has a newer version, and that the controller
// decides only on the version for which the leader was ready. The leader asks for the newer one itself: the controller decides one thing after the other, so
// by then it has given the lead to somebody else, or never will.

// handedAtOnce bounds the partitions that wait together.
const handedAtOnce = 250

// handTime is how long a leader may take to say which partitions are ready.
const handTime = 500 * time.Millisecond

// Yielder is the leader's part of it: topics.Catalog is one.
type Yielder interface {
	// Yield has producers wait, and says of which partitions the replicas have everything.
	Yield(ctx context.Context, all []control.Term) []bool
	// Takes says whether records may be written to a partition that this broker leads by the metadata. To one that is offline none are.
	Takes(p control.Partition) bool
	// Resume has them go on here.
	Resume(all []control.Term)
	// Depose ends all that this broker leads, before its metadata knows.
	Depose()
}

// hands are the leaders' part, as the controller asks for it.
type hands struct{ *peers }

// readied has the leaders of partitions make them ready for others, and gives those that are.
func (h *hands) readied(ctx context.Context, i *meta.Image, all []control.Term) map[control.Term]bool {
	ctx, cancel := context.WithTimeout(ctx, handTime)
	defer cancel()
	ready := map[control.Term]bool{}
	var mu sync.Mutex
	eachLeader(i, all, func(leader int32, some []control.Term) {
		for n, ok := range h.askToYield(ctx, i, leader, some) {
			if ok && n < len(some) {
				mu.Lock()
				ready[some[n]] = true
				mu.Unlock()
			}
		}
	})
	return ready
}

// kept has leaders go on with partitions that they made ready for others, and are to keep.
func (h *hands) kept(ctx context.Context, i *meta.Image, all []control.Term) {
	eachLeader(i, all, func(leader int32, some []control.Term) {
		if leader == h.o.Node {
			h.o.Yielder.Resume(some)
		} else if b := i.Registered[leader]; b != nil && !b.Fenced { // who does not hear of it goes on after a second
			_, _ = h.calls.Call(ctx, addressOf(b), &wire.PeerRequest{ClusterID: wire.UUID(i.ClusterID), Call: rpc.CallResume, Body: rpc.Encode(rpc.FromTerms(some))})
		}
	})
}

// eachLeader calls f for all leaders of partitions side by side, and returns when it has returned.
func eachLeader(i *meta.Image, all []control.Term, f func(leader int32, some []control.Term)) {
	by := map[int32][]control.Term{}
	for _, p := range all {
		leader := i.ByID.Get(p.Topic).Replicas[p.Index].Leader
		by[leader] = append(by[leader], p)
	}
	var wg sync.WaitGroup
	for leader, some := range by {
		wg.Go(func() { f(leader, some) })
	}
	wg.Wait()
}

func termOf(i *meta.Image, p control.Partition) control.Term {
	return control.TermOf(p, i.ByID.Get(p.Topic).Replicas[p.Index])
}

func (h *hands) askToYield(ctx context.Context, i *meta.Image, leader int32, all []control.Term) []bool {
	if leader == h.o.Node {
		return h.o.Yielder.Yield(ctx, all)
	}
	b := i.Registered[leader]
	if b == nil || b.Fenced {
		return slices.Repeat([]bool{true}, len(all)) // it takes nothing any more
	}
	got, err := h.calls.Call(ctx, addressOf(b), &wire.PeerRequest{ClusterID: wire.UUID(i.ClusterID), Call: rpc.CallYield, Body: rpc.Encode(rpc.FromTerms(all))})
	var y rpc.YieldResult
	if err != nil || rpc.Decode(got, &y) != nil {
		return nil
	}
	return y.Ready
}

// handAgain is how long the controller waits after a leader could not hand over: while replicas lag, each attempt holds producers up for nothing.
const handAgain = 2 * time.Second

// handOver has partitions led by the brokers that should lead them, unless others are being handed over already. It does not wait for that.
func (r *reign) handOver(all []control.Partition) {
	if len(all) == 0 || !r.handing.CompareAndSwap(false, true) {
		return
	}
	r.wg.Go(func() {
		defer r.handing.Store(false)
		if !r.prefer(all) {
			select {
			case <-time.After(handAgain):
			case <-r.ctx.Done():
			}
		}
	})
}

// prefer says whether all of these partitions are led by their preferred brokers now.
func (r *reign) prefer(all []control.Partition) bool {
	i := r.o.Store.Image()
	named := make([]Elected, 0, len(all))
	for _, p := range all {
		if t := i.ByID.Get(p.Topic); t != nil {
			named = append(named, Elected{t.Name, p.Index})
		}
	}
	ctx, cancel := context.WithTimeout(r.ctx, r.o.Session)
	defer cancel()
	errs, err := r.elect(ctx, named, false)
	if err != nil && r.ctx.Err() == nil && !errors.Is(err, meta.ErrNotController) {
		r.o.Logger.Warn("the controller could not give partitions to their preferred leaders", "err", err)
	}
	return err == nil && !slices.ContainsFunc(errs, func(err error) bool { return err != nil && !errors.Is(err, control.ErrNoElection) })
}
