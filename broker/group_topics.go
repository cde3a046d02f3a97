package broker

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/group/consumer"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/topics"
)

// topicView is the topics as groups see them. An Image is made when one is asked for after a change: many topics may be made in a row.
type topicView struct {
	image atomic.Pointer[consumer.Image] // nil: to be made

	mu      sync.Mutex
	topics  map[string]consumer.Topic
	version int64 // of the last Image
}

// newTopicView begins at the time: the versions of Images are written down with regular expressions, and must differ after a restart.
func newTopicView() *topicView {
	return &topicView{topics: map[string]consumer.Topic{}, version: time.Now().UnixMicro()}
}

// follow takes in what happened to a topic.
func (v *topicView) follow(e topics.Event) {
	v.mu.Lock()
	defer v.mu.Unlock()
	switch e.Kind {
	case topics.Created, topics.Grown:
		v.topics[e.Topic.Name] = consumer.Topic{ID: e.Topic.ID, Partitions: int32(e.Topic.Partitions)}
	case topics.Deleted:
		delete(v.topics, e.Topic.Name)
	default:
		return // settings, which assignments do not depend on
	}
	v.image.Store(nil)
}

// current is the topics that there are now.
func (v *topicView) current() *consumer.Image {
	if i := v.image.Load(); i != nil {
		return i
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if i := v.image.Load(); i != nil {
		return i
	}
	v.version++
	i := consumer.NewImage(v.version, maps.Clone(v.topics))
	v.image.Store(i)
	return i
}

// sharedTopics gives the topics of a cluster as its groups see them. The versions of Images are written down and read by other brokers, so they are
// those of the metadata. What is given is as new as the metadata here: a coordinator that begins takes out offsets of topics that it does not find.
func sharedTopics(s *meta.Store) func() *consumer.Image {
	var mu sync.Mutex
	var from *meta.Image
	var last *consumer.Image
	return func() *consumer.Image {
		mu.Lock()
		defer mu.Unlock()
		now := s.Image()
		if now == from {
			return last
		}
		all := make(map[string]consumer.Topic, now.Topics.Len())
		for name, t := range now.Topics.All() {
			all[name] = consumer.Topic{ID: t.ID, Partitions: int32(t.Partitions)}
		}
		if from = now; last == nil || !last.Same(all) { // most of what changes concerns no group
			last = consumer.NewImage(int64(now.Index()), all)
		}
		return last
	}
}
