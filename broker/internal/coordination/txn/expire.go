package txn

import (
	"cmp"
	"context"
	"slices"
	"time"
	"unique"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/internal/sleep"
)

// expireIdle expires idle IDs every ExpireInterval until the Coordinator closes.
func (c *Coordinator) expireIdle() {
	for {
		c.expire(c.ctx, c.idleFor(c.opts.Expiration), c.opts.Expiration)
		if sleep.For(c.ctx, time.Until(nextInterval(time.Now(), c.opts.ExpireInterval))) != nil {
			return
		}
	}
}

// maxExpiring bounds the tombstones in flight, each of which needs an entry.
const maxExpiring = 128

// expire removes those of the IDs that are still idle for that long, and returns their bytes. It gives up when it makes
// no progress, as on a full disk.
func (c *Coordinator) expire(ctx context.Context, ids []namedIdleID, idleFor time.Duration) (freed int64) {
	for chunk := range slices.Chunk(ids, maxExpiring) {
		replies := make([]*Reply[bool], len(chunk))
		for i, d := range chunk {
			replies[i] = request(c, d.id, func(error) bool { return false }, func(t Ticket) Event { return Expire{t, idleFor} })
		}
		before := freed
		for i, r := range replies {
			if removed, _ := r.Wait(ctx); removed {
				freed += bytesOfID(chunk[i].id)
			}
		}
		if freed == before {
			break
		}
	}
	return freed
}

// The producer of an expired ID fails if it ever continues, so four rules protect IDs from Reclaim.
const (
	// minIdle leaves a producer the time to repeat its last commit, also after it has restarted from a checkpoint.
	minIdle = time.Hour
	// A holder whose IDs take less than this fraction of the budget loses none. Only one that does not reuse its IDs has more.
	// Many holders share a quarter of the budget instead.
	protectedDivisor = 256
	// Likewise, each series keeps this fraction. That spares an idle producer which shares its holder with a sink.
	seriesDivisor = 4096
	// Beside a dominant holder, another loses no IDs while it may still take this fraction of the budget. Its loss would
	// only make room for the dominant one.
	headroomDivisor = 64
)

// Reclaim expires about that many bytes of idle IDs early, the largest holder's oldest first, and returns how many it has
// freed. The coordinators must share a Budget.
func Reclaim(ctx context.Context, all []*Coordinator, bytes int64) (freed int64) {
	for working := all; len(working) > 0 && freed < bytes; {
		// The candidates take memory, which is short, so a large excess takes several rounds.
		goal := min(bytes, freed+max(all[0].opts.Budget.Limit/8, 1))
		chosen := reclaimable(working, goal-freed)
		var succeeded []*Coordinator
		for _, c := range working {
			ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
			n := c.expire(ctx, chosen[c], minIdle)
			cancel()
			freed += n
			if n > 0 || len(chosen[c]) == 0 {
				succeeded = append(succeeded, c)
			}
		}
		if len(succeeded) == len(working) && freed < goal {
			break
		}
		// A partition without an ISR soon has all of the oldest IDs, and must not stop the others.
		working = succeeded
	}
	if freed > 0 {
		all[0].opts.Logger.Info("expired the oldest idle transactional IDs early, because memory is short", "freed_bytes", freed)
	}
	return freed
}

// candidate is an ID that Reclaim may expire.
type candidate struct {
	namedIdleID
	of      *Coordinator
	surplus int64 // what its holder may lose, in bytes
}

// reclaimable chooses the IDs to expire. It compares those of all coordinators, because a sink that restarts needs its
// newest IDs, wherever they are.
func reclaimable(all []*Coordinator, bytes int64) map[*Coordinator][]namedIdleID {
	surplusOf := surpluses(all[0].opts.Budget)
	ofSeries := newSeriesBytes(-all[0].opts.Budget.Limit / seriesDivisor)
	for _, c := range all {
		c.countSeries(&ofSeries)
	}
	var best []candidate
	for _, c := range all {
		for _, d := range c.idleFor(minIdle) {
			if surplus := surplusOf(d.holder); surplus > 0 {
				best = append(best, candidate{d, c, surplus})
			}
		}
		best = firstToExpire(best, bytes, ofSeries)
	}
	chosen := map[*Coordinator][]namedIdleID{}
	for _, d := range best {
		chosen[d.of] = append(chosen[d.of], d.namedIdleID)
	}
	return chosen
}

// surpluses returns a function that says how many bytes of IDs a holder may lose. Its result for a holder never changes.
func surpluses(budget *memory.State) func(holder unique.Handle[string]) int64 {
	const kind = memory.TransactionalIDs
	dominant, dominated := budget.Dominant()
	protected := budget.Limit / int64(max(protectedDivisor, 4*budget.Holders(kind)))
	known := map[unique.Handle[string]]int64{}
	return func(holder unique.Handle[string]) int64 {
		if surplus, ok := known[holder]; ok {
			return surplus
		}
		name := holder.Value()
		surplus := budget.Held(kind, name) - protected
		if dominated && name != dominant && budget.Fits(kind, name, budget.Limit/headroomDivisor) {
			surplus = 0
		}
		known[holder] = surplus
		return surplus
	}
}

// firstToExpire reduces the candidates to that many bytes, in place. ofSeries is what each series may lose.
func firstToExpire(all []candidate, bytes int64, ofSeries seriesBytes) []candidate {
	slices.SortFunc(all, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(b.surplus, a.surplus), cmp.Compare(a.updatedMs, b.updatedMs))
	})
	first, lost := all[:0], map[unique.Handle[string]]int64{}
	for _, d := range all {
		if bytes > 0 && lost[d.holder] < d.surplus && ofSeries.of(d.namedIdleID) > 0 {
			first = append(first, d)
			bytes -= bytesOfID(d.id)
			ofSeries.add(d.namedIdleID, -bytesOfID(d.id))
			lost[d.holder] += bytesOfID(d.id)
		}
	}
	return first
}
