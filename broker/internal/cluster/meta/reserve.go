package meta

import (
	"context"
	"slices"
	"sync"
)

// The end of each limit on topics is a reserve, of which one holder (package fair) may take a quarter of what the others have
// left. So a flood of topics stops while there is room for other users.
//
// The metadata does not say who has created a topic. Only the controller remembers who has drawn on a reserve, and after a
// failover each holder gets a quarter of the remainder again.

type holderKey struct{}

// WithHolder returns a context whose new topics and partitions count for a holder.
func WithHolder(ctx context.Context, holder string) context.Context {
	return context.WithValue(ctx, holderKey{}, holder)
}

func holderOf(ctx context.Context) string {
	holder, _ := ctx.Value(holderKey{}).(string)
	return holder
}

// UnreservedReplicas returns how many of Capacity.Replicas lie below the reserve.
func UnreservedReplicas(most int) int { return most - most/16 }

// reserve is the range of a resource's usage in which holders are limited.
type reserve struct{ from, to int64 }

// admits reports whether the usage may rise to used, which is above from, if the holder's claims then add up to claimed.
func (r reserve) admits(claimed, used int64) bool {
	return 3*min(claimed, used-r.from) <= r.to-used
}

// claim is what a change adds for a holder.
type claim struct {
	holder   string
	topic    UUID
	bytes    int64         // on every broker, without the replicas
	replicas map[int32]int // by broker; a standalone one is NoBroker
}

func (c claim) bytesOn(broker int32) int64 { return c.bytes + int64(c.replicas[broker])*replicaBytes }

// claims are the changes that have reached into a reserve. Each ends with its topic. It is safe for concurrent use.
type claims struct {
	mu  sync.Mutex
	all []claim
}

// add records a change that is about to be applied to the Image. The caller holds the write lock.
func (x *claims) add(i *Image, c claim) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.all = append(slices.DeleteFunc(x.all, func(old claim) bool { return i.ByID.Get(old.topic) == nil }), c)
}

// total returns the sum of a holder's claims.
func (x *claims) total(i *Image, holder string) claim {
	x.mu.Lock()
	defer x.mu.Unlock()
	sum := claim{replicas: map[int32]int{}}
	for _, c := range x.all {
		if c.holder == holder && i.ByID.Get(c.topic) != nil {
			sum.bytes += c.bytes
			for broker, n := range c.replicas {
				sum.replicas[broker] += n
			}
		}
	}
	return sum
}
