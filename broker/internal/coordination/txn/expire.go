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

// The producer of an expired ID fails if it ever continues, so two rules protect IDs from Reclaim.
const (
	// minIdle leaves a producer the time to repeat its last commit, also after it has restarted from a checkpoint.
	minIdle = time.Hour
	// A holder whose IDs take less than this fraction of the budget loses none. Only one that does not reuse its IDs has more.
	protectedDivisor = 256
)

// Reclaim expires about that many bytes of idle IDs early, the largest holder's oldest first, and returns how many it has
// freed. IDs are spread evenly, so each coordinator gives an equal part. The coordinators must have a Budget.
func Reclaim(ctx context.Context, all []*Coordinator, bytes int64) (freed int64) {
	for i, c := range all {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second) // One partition without an ISR must not stop the others.
		freed += c.expire(ctx, c.reclaimable((bytes-freed)/int64(len(all)-i)), minIdle)
		cancel()
	}
	if freed > 0 {
		all[0].opts.Logger.Info("expired the oldest idle transactional IDs early, because memory is short", "freed_bytes", freed)
	}
	return freed
}

func (c *Coordinator) reclaimable(bytes int64) (chosen []namedIdleID) {
	budget, ids := c.opts.Budget, c.idleFor(minIdle)
	held := map[unique.Handle[string]]int64{}
	for _, d := range ids {
		if _, ok := held[d.holder]; !ok {
			held[d.holder] = budget.Held(memory.TransactionalIDs, d.holder.Value())
		}
	}
	slices.SortFunc(ids, func(a, b namedIdleID) int {
		return cmp.Or(cmp.Compare(held[b.holder], held[a.holder]), cmp.Compare(a.updatedMs, b.updatedMs))
	})
	for _, d := range ids {
		if bytes > 0 && held[d.holder] > budget.Limit/protectedDivisor {
			chosen = append(chosen, d)
			bytes -= bytesOfID(d.id)
			held[d.holder] -= bytesOfID(d.id)
		}
	}
	return chosen
}
