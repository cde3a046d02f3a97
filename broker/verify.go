package broker

import (
	"time"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/replicas/verify"
	"github.com/streambus/streambus/broker/internal/server/api"
	"github.com/streambus/streambus/engine"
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
	b.verifier = v
	b.health.Add(v)
	b.tasks.Run(v.Run)
}

// verifierAPI returns nil on a standalone broker.
func (b *Broker) verifierAPI() api.Verifier {
	if b.verifier == nil {
		return nil
	}
	return b.verifier
}
