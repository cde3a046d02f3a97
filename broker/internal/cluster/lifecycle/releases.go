package lifecycle

import (
	"context"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/internal/sleep"
)

// releaseCheckInterval is the pause between two calls of CheckReleases while the broker runs.
const releaseCheckInterval = 500 * time.Millisecond

// CheckReleases fails if an unfenced broker lacks a capability and still runs. A controller of this release refuses such a
// broker, but an earlier one admits it, and then this broker must stay out. The registration alone is no evidence: it is
// also what a cluster leaves that was stopped for the upgrade. Errors: meta.ErrOldRelease.
func (l *Lifecycle) CheckReleases(ctx context.Context) error {
	for _, b := range l.peers.Others() {
		tooOld := b.CheckRelease()
		if b.Fenced || tooOld == nil {
			continue
		}

		// The first releases send no incarnation.
		g, err := l.peers.Greet(ctx, l.peers.Target(transport.MemberOf(b.Directory)))
		if err == nil && (g.Incarnation == b.Incarnation || g.Incarnation == meta.UUID{}) {
			return tooOld
		}
	}
	return nil
}

// watchReleases evicts this broker when CheckReleases fails.
func (l *Lifecycle) watchReleases(ctx context.Context) {
	for sleep.For(ctx, releaseCheckInterval) == nil {
		if err := l.CheckReleases(ctx); err != nil {
			l.Evict(err)
			return
		}
	}
}
