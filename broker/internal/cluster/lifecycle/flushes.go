package lifecycle

import (
	"context"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/internal/sleep"
)

// flushReports is how often a broker reports its flushes in a session timeout.
const flushReports = 3

// reportFlushes tells the controller how fast the disk is, for decisions.Outliers. An idle broker reports only while it is
// demoted.
func (l *Lifecycle) reportFlushes(ctx context.Context) {
	if l.o.Flushes == nil {
		return
	}
	for sleep.For(ctx, l.o.Session/flushReports) == nil {
		f, i := l.o.Flushes(), l.o.Store.Image()
		demoted := i.Demoted(l.peers.Node)
		if b := l.self(i); b == nil || b.Fenced || l.diskStalled.Load() || l.leaving.Load() || f.Latency == 0 && !demoted {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, l.o.Session)
		if demoted && l.hasFitterVoter(i) {
			_ = l.transferQuorum(ctx) // every metadata change waits for the controller's disk; the next round retries
		}
		_, _ = l.report(ctx, &f) // a lost report only delays the verdict
		cancel()
	}
}

// hasFitterVoter reports whether a live voter is not demoted.
func (l *Lifecycle) hasFitterVoter(i *meta.Image) bool {
	voters := l.peers.Quorum().State().Voters
	return slices.ContainsFunc(l.peers.Others(), func(b *meta.Broker) bool {
		return !b.Fenced && !b.ShuttingDown && !i.Demoted(b.ID) && slices.Contains(voters, transport.MemberOf(b.Directory))
	})
}
