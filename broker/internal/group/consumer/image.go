package consumer

import (
	"encoding/binary"
	"hash/fnv"

	"github.com/streambus/streambus/broker/internal/group/assign"
	"github.com/streambus/streambus/broker/internal/immutable"
)

// ID is the id of a topic.
type ID = assign.ID

// TopicPartition is a partition, by its topic's id.
type TopicPartition = assign.TopicPartition

// Topic is a topic as the group sees it.
type Topic struct {
	ID         ID
	Partitions int32
}

// Image is the topics that there are at one moment. It does not change, and may be shared.
type Image struct {
	version int64
	byName  immutable.Map[string, Topic]
	names   immutable.Map[ID, string]
}

// NewImage makes an Image. version is above 0 and must differ from that of any other Image with other topics.
func NewImage(version int64, topics map[string]Topic) *Image {
	i := &Image{version: version}
	for name, t := range topics {
		i = i.With(version, name, t)
	}
	return i
}

// With returns an Image of another version in which a topic is added or replaced.
func (i *Image) With(version int64, name string, t Topic) *Image {
	next := i.Without(version, name)
	next.byName, next.names = next.byName.With(name, t), next.names.With(t.ID, name)
	return next
}

// Without returns an Image of another version that lacks a topic.
func (i *Image) Without(version int64, name string) *Image {
	next := &Image{version, i.byName, i.names}
	if old, ok := i.byName.Lookup(name); ok {
		next.byName, next.names = i.byName.Without(name), i.names.Without(old.ID)
	}
	return next
}

// Name finds the name of a topic.
func (i *Image) Name(id ID) (name string, ok bool) { return i.names.Lookup(id) }

// Topic finds a topic by name.
func (i *Image) Topic(name string) (t Topic, ok bool) { return i.byName.Lookup(name) }

// hash sums up the topics named (each once, in order) as far as they exist: what a group's assignment depends on.
func (i *Image) hash(names []string) int64 {
	h := fnv.New64a()
	some := false
	for _, name := range names {
		t, ok := i.byName.Lookup(name)
		if !ok {
			continue
		}
		some = true
		var n [4]byte
		binary.BigEndian.PutUint32(n[:], uint32(t.Partitions))
		h.Write(t.ID[:])
		h.Write(n[:])
	}
	if !some {
		return 0
	}
	return int64(h.Sum64())
}
