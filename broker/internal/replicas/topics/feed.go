package topics

import (
	"time"

	"github.com/streambus/streambus/broker/internal/base/immutable"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// Feed calls f for each topic that has changed since the previous call; t is nil if it was deleted. A version names one
// state of all topics, also across restarts and brokers. A Feed is not safe for concurrent use.
type Feed func(f func(version int64, name string, t *meta.Topic))

// NewFeed returns a Feed that starts from no topics. It reports a change as soon as that is final.
func (m *Manager) NewFeed() Feed { return m.backend.newFeed() }

// newFeed follows the metadata, which may be ahead of the catalog: another broker may already serve a topic that this
// one has not opened.
func (b *clusterBackend) newFeed() Feed {
	var before immutable.Map[string, *meta.Topic]
	return func(f func(int64, string, *meta.Topic)) {
		now := b.store.Image()
		for name := range immutable.Changed(before, now.Topics) {
			f(int64(now.Index()), name, now.Topics.Get(name))
		}
		before = now.Topics
	}
}

// newFeed follows the catalog, because a change in the metadata is rolled back if its logs cannot be created.
func (b *standaloneBackend) newFeed() Feed {
	var before immutable.Map[string, *Topic]
	version := time.Now().UnixMicro()
	return func(f func(int64, string, *meta.Topic)) {
		now := b.catalog.view.Load().byName
		for name := range immutable.Changed(before, now) {
			version++
			if t := now.Get(name); t != nil {
				f(version, name, t.Topic)
			} else {
				f(version, name, nil)
			}
		}
		before = now
	}
}
