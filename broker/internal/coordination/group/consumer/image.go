package consumer

import (
	"encoding/binary"
	"hash/fnv"

	"github.com/streambus/streambus/broker/internal/base/immutable"
	"github.com/streambus/streambus/broker/internal/coordination/group/assign"
)

// ID is a topic ID.
type ID = assign.ID

// TopicPartition identifies a partition by topic ID.
type TopicPartition = assign.TopicPartition

// Topic is the metadata of a topic that assignment depends on.
type Topic struct {
	ID         ID
	Partitions int32
}

// Image is an immutable snapshot of all topics.
type Image struct {
	version int64
	byName  immutable.Map[string, Topic]
	names   immutable.Map[ID, string]
}

// NewImage returns an Image. version must be positive, and Images with different topics must have different versions.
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

// Name looks up a topic's name by ID.
func (i *Image) Name(id ID) (name string, ok bool) { return i.names.Lookup(id) }

// Topic looks up a topic by name.
func (i *Image) Topic(name string) (t Topic, ok bool) { return i.byName.Lookup(name) }

// hash returns the metadata hash of the named topics that exist. names must be sorted and unique.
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
