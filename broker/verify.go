package broker

import (
	"context"
	"time"

	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/replicas/verify"
	"github.com/streambus/streambus/broker/internal/server/api"
	"github.com/streambus/streambus/broker/internal/server/metrics"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/internal/text"
)

// maxDigestBytes is the most memory for the keys of one digest. It also gets at most a thirty-second of the memory limit.
const maxDigestBytes = 80 << 20

// startVerifier lets a cluster member compare its replicas with the other brokers' from now on.
func (b *Broker) startVerifier() {
	m := b.membership
	if m == nil {
		return
	}
	var interval time.Duration
	if ms := b.o.Config.Long("replica.verification.interval.ms"); ms > 0 {
		interval = config.Millis(ms)
	}
	v := verify.New(verify.Options{Node: m.node(), Topics: b.topics, Cluster: m.cluster.Lifecycle, Peers: m.cluster.Peers,
		Interval: interval, MaxKeys: int(min(b.memory.Limit/32, maxDigestBytes) / engine.DigestKeyBytes), Logger: b.o.Logger,
		CopyRate: topics.CopyRate(b.topics.Live())})
	m.verifier.Store(v)
	b.health.verifier.Store(v)
	b.tasks.Run(v.Run)
}

// serveVerify handles a call of another broker's verifier.
func (o *membership) serveVerify(ctx context.Context, call int8, body []byte) ([]byte, error) {
	return o.verifier.Load().Handle(ctx, call, body)
}

// verifierAPI returns nil on a standalone broker.
func (o *membership) verifierAPI() api.Verifier {
	if o == nil {
		return nil
	}
	return o.verifier.Load()
}

// verificationMetrics implements metrics.Cluster.Verification.
func (o *membership) verificationMetrics() metrics.Verification {
	s := o.verifier.Load().Stats()
	return metrics.Verification{Divergent: len(s.Divergent), Results: s.Results, ReadBytes: s.ReadBytes}
}

// divergence reports the partitions that this broker leads whose replicas differ. v may be nil.
func divergence(v *verify.Verifier) []problem.Problem {
	names := v.Stats().Divergent
	if len(names) == 0 {
		return nil
	}
	return []problem.Problem{{Code: "replicas_differ",
		Message: "the in-sync replicas of " + text.Abridge(names, 5, ", ") + " have different contents; `streambus cluster verify` shows which"}}
}
