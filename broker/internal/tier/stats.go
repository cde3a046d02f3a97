package tier

import (
	"cmp"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/tier/status"
)

// Requests counts requests to the bucket in one direction.
type Requests struct{ Total, Failed, Bytes uint64 }

type requestCounters struct{ total, failed, bytes atomic.Uint64 }

func (c *requestCounters) count(bytes int64, err error) {
	c.total.Add(1)
	if err != nil {
		c.failed.Add(1)
	} else {
		c.bytes.Add(uint64(bytes))
	}
}

func (c *requestCounters) load() Requests {
	return Requests{c.total.Load(), c.failed.Load(), c.bytes.Load()}
}

// counters are those of one topic.
type counters struct{ uploads, downloads requestCounters }

func (r *Reader) countersOf(topic meta.UUID) *counters {
	c, _ := r.counters.LoadOrStore(topic, new(counters))
	return c.(*counters)
}

// dropCounters forgets deleted topics.
func (r *Reader) dropCounters(i *meta.Image) {
	for id := range r.counters.Range {
		if i.ByID.Get(id.(meta.UUID)) == nil {
			r.counters.Delete(id)
		}
	}
}

// TopicStats describe a topic on this broker. The gauges cover the partitions that it leads.
type TopicStats struct {
	Uploads, Downloads Requests
	RemoteBytes        int64
	LagBytes           int64         // of the records that are not uploaded
	LagObjects         int64         // that they will take
	Lag                time.Duration // how long the oldest of them has waited
	Hold               status.Hold   // of one of the partitions
	UntieredBytes      int64         // of a topic with remote.storage.enable=false, which has no lag
}

// Stats describe tiered storage on this broker.
type Stats struct {
	Enabled                bool          // the cluster has raised the feature level
	Overdue                time.Duration // by how much the largest Lag exceeds the upload interval, unless a setting causes it
	CacheBytes, CacheLimit int64
	Topics                 map[string]TopicStats
}

// Stats returns the current values. It does no I/O.
func (m *Manager) Stats() Stats {
	image, now := m.image(), time.Now()
	s := Stats{Enabled: image.Tiered(), CacheBytes: m.cache.size(), CacheLimit: m.cache.budget, Topics: map[string]TopicStats{}}
	for id, value := range m.counters.Range {
		if t, c := image.ByID.Get(id.(meta.UUID)), value.(*counters); t != nil {
			s.Topics[t.Name] = TopicStats{Uploads: c.uploads.load(), Downloads: c.downloads.load()}
		}
	}
	m.mu.Lock()
	tasks := m.tasks
	m.mu.Unlock()
	for _, t := range tasks {
		if image.ByID.Get(t.name.ID) == nil {
			continue
		}
		topic := s.Topics[t.name.Topic]
		bytes, age, hold := t.lag(now, m.settings().UploadInterval)
		if hold == (status.Hold{}) && bytes > 0 && t.name.Topic != topics.SchemasTopic && m.schemasLate.Load() {
			hold.Reason = "the upload of " + topics.SchemasTopic
		}
		topic.Hold = cmp.Or(topic.Hold, hold)
		if hold.Setting == "" {
			s.Overdue = max(s.Overdue, age-m.settings().UploadInterval)
		}
		topic.RemoteBytes += t.pointer().Bytes
		topic.LagBytes, topic.Lag = topic.LagBytes+bytes, max(topic.Lag, age)
		topic.LagObjects += (bytes + t.objectBytes - 1) / t.objectBytes
		s.Topics[t.name.Topic] = topic
	}
	for _, t := range m.o.Topics.All() {
		if bytes := untiered(t); bytes > 0 && m.disabled(image, t) {
			topic := s.Topics[t.Name]
			topic.UntieredBytes = bytes
			s.Topics[t.Name] = topic
		}
	}
	return s
}

// untiered returns the size of the partitions that this broker leads, if the topic is not tiered.
func untiered(t *topics.Topic) (bytes int64) {
	if t.Tier.Enabled || t.Name == topics.TransactionsTopic { // a restore ends all transactions
		return 0
	}
	for n := range t.Partitions {
		if p, _ := t.Local(n); p != nil && p.Role().Leads() && p.Start() < p.Log().EndOffset() {
			bytes += max(replicaOf(p).BytesFrom(p.Start()), 1)
		}
	}
	return bytes
}
