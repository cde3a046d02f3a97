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

// topicView is the topics as groups see them.
type topicView struct {
	image   atomic.Pointer[consumer.Image]
	version int64 // of image
}

// newTopicView begins at the time: the versions of Images are written down with regular expressions, and must differ after a restart.
func newTopicView() *topicView {
	v := &topicView{version: time.Now().UnixMicro()}
	v.image.Store(consumer.NewImage(v.version, nil))
	return v
}

// follow takes in what happened to a topic. The catalog calls it for one event at a time.
func (v *topicView) follow(e topics.Event) {
	v.version++
	switch e.Kind { // assignments do not depend on settings
	case topics.Created, topics.Grown:
		v.image.Store(v.current().With(v.version, e.Topic.Name, groupTopic(e.Topic.Topic)))
	case topics.Deleted:
		v.image.Store(v.current().Without(v.version, e.Topic.Name))
	}
}

// current is the topics that there are now.
func (v *topicView) current() *consumer.Image { return v.image.Load() }

func groupTopic(t *meta.Topic) consumer.Topic {
	return consumer.Topic{ID: t.ID, Partitions: int32(t.Partitions)}
}

// sharedTopics gives the topics of a cluster as its groups see them. The versions of Images are written down and read by other brokers, so they are
// those of the metadata. What is given is as new as the metadata here: a coordinator that begins takes out offsets of topics that it does not find.
func sharedTopics(s *meta.Store) func() *consumer.Image {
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
			} else if was, _ := last.Topic(name); was != groupTopic(t) { // most of what changes concerns no group
				last = last.With(int64(now.Index()), name, groupTopic(t))
			}
		}
		from = now
		return last
	}
}
