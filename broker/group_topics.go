package broker

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/group/consumer"
	"github.com/streambus/streambus/broker/internal/immutable"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/topics"
)

// topicView is the group coordinator's view of the topics on a standalone broker.
type topicView struct {
	image   atomic.Pointer[consumer.Image]
	version int64 // of image
}

// newTopicView seeds the version from the clock, because versions are persisted with resolved regular expressions and
// must differ after a restart.
func newTopicView() *topicView {
	v := &topicView{version: time.Now().UnixMicro()}
	v.image.Store(consumer.NewImage(v.version, nil))
	return v
}

// follow applies a topic event. The catalog delivers one event at a time.
func (v *topicView) follow(e topics.Event) {
	v.version++
	switch e.Kind { // assignments do not depend on settings
	case topics.Created, topics.Grown:
		v.image.Store(v.current().With(v.version, e.Topic.Name, groupTopic(e.Topic.Topic)))
	case topics.Deleted:
		v.image.Store(v.current().Without(v.version, e.Topic.Name))
	}
}

func (v *topicView) current() *consumer.Image { return v.image.Load() }

func groupTopic(t *meta.Topic) consumer.Topic {
	return consumer.Topic{ID: t.ID, Partitions: int32(t.Partitions)}
}

// clusterTopics returns the group coordinators' view of a cluster's topics. Its versions are metadata indexes, because
// other brokers read the persisted ones. The view is never older than the local metadata, because a loading coordinator
// deletes the offsets of topics that it cannot find.
func clusterTopics(s *meta.Store) func() *consumer.Image {
	var mu sync.Mutex
	from, last := new(meta.Image), consumer.NewImage(1, nil)
	return func() *consumer.Image {
		mu.Lock()
		defer mu.Unlock()
		now := s.Image()
		for name := range immutable.Changed(from.Topics, now.Topics) {
			t := now.Topics.Get(name)
			if t == nil {
				last = last.Without(int64(now.Index()), name)
			} else if was, _ := last.Topic(name); was != groupTopic(t) { // most changes do not affect groups
				last = last.With(int64(now.Index()), name, groupTopic(t))
			}
		}
		from = now
		return last
	}
}
