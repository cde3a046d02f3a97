package meta

import (
	"context"
	"errors"
	"fmt"
)

// MaxPartitions limits one topic: each partition costs file descriptors and startup time.
const MaxPartitions = 10_000

var (
	// ErrExists reports that a topic of that name exists.
	ErrExists = errors.New("topic exists")
	// ErrNoTopic reports an unknown topic.
	ErrNoTopic = errors.New("no such topic")
)

// Topics creates, changes and deletes topics in the metadata.
type Topics struct{ writer *writer }

// Topics returns the operations on topics.
func (s *Store) Topics() Topics { return Topics{&s.writer} }

// Create persists a new topic. The caller opens its partitions. Errors: ErrExists, ErrTooLong, the journal's.
func (t Topics) Create(ctx context.Context, name string, partitions int, settings map[string]string) (*Topic, error) {
	id := NewUUID()
	settings = cloneSettings(settings)
	err := t.writer.change(ctx, func(i *Image) (record, error) {
		if i.Topics.Get(name) != nil {
			return record{}, fmt.Errorf("%w: %q", ErrExists, name)
		}
		return record{kind: topicCreated, id: id, name: name, partitions: uint32(partitions), settings: settings}, nil
	})
	if err != nil {
		return nil, err
	}
	return t.writer.Image().ByID.Get(id), nil
}

// Change replaces a topic's overrides. Errors: ErrNoTopic, ErrTooLong, the journal's.
func (t Topics) Change(ctx context.Context, id UUID, settings map[string]string) error {
	return t.ChangeIf(ctx, id, settings, nil)
}

// ChangeIf is Change with a condition, as for DeleteIf.
func (t Topics) ChangeIf(ctx context.Context, id UUID, settings map[string]string, condition func(*Topic) error) error {
	return t.alter(ctx, record{kind: topicChanged, id: id, settings: cloneSettings(settings)}, condition)
}

// SetPartitions sets a topic's partition count. Lowering it is only for rolling back partitions that could not be
// opened. Errors: ErrNoTopic, the journal's.
func (t Topics) SetPartitions(ctx context.Context, id UUID, n int) error {
	return t.alter(ctx, record{kind: partitionsSet, id: id, partitions: uint32(n)}, nil)
}

func (t Topics) alter(ctx context.Context, r record, condition func(*Topic) error) error {
	return t.writer.change(ctx, func(i *Image) (record, error) {
		topic := i.ByID.Get(r.id)
		if topic == nil {
			return record{}, fmt.Errorf("%w: %v", ErrNoTopic, r.id)
		}
		if condition != nil {
			return r, condition(topic)
		}
		return r, nil
	})
}

// Delete persists a topic's deletion. The caller drops its logs and then calls Dropped. Errors: ErrNoTopic, the
// journal's.
func (t Topics) Delete(ctx context.Context, id UUID) error { return t.DeleteIf(ctx, id, nil) }

// DeleteIf is Delete unless a condition returns an error. No other change comes between the two. A nil condition holds.
func (t Topics) DeleteIf(ctx context.Context, id UUID, condition func(*Topic) error) error {
	return t.alter(ctx, record{kind: topicDeleted, id: id}, condition)
}

// Dropped records that the logs of a deleted topic are gone.
func (t Topics) Dropped(ctx context.Context, id UUID) error {
	return t.writer.change(ctx, func(*Image) (record, error) { return record{kind: topicDropped, id: id}, nil })
}

// CreatePlaced is Create in a cluster: place assigns the replicas. It also returns place's error.
func (t Topics) CreatePlaced(ctx context.Context, name string, partitions int, settings map[string]string,
	place func(*Image) ([]Placement, error)) (*Topic, error) {
	id := NewUUID()
	err := t.writer.changes(ctx, func(i *Image) ([]record, error) {
		if i.Topics.Get(name) != nil {
			return nil, fmt.Errorf("%w: %q", ErrExists, name)
		}
		placed, err := place(i)
		return append([]record{{kind: topicCreated, id: id, name: name, partitions: uint32(partitions),
			settings: cloneSettings(settings)}}, placedRecords(id, placed)...), err
	})
	if err != nil {
		return nil, err
	}
	return t.writer.Image().ByID.Get(id), nil
}

// GrowPlaced is SetPartitions in a cluster: place assigns the new partitions' replicas. It also returns place's error.
func (t Topics) GrowPlaced(ctx context.Context, id UUID, partitions int, place func(*Image) ([]Placement, error)) error {
	return t.writer.changes(ctx, func(i *Image) ([]record, error) {
		if i.ByID.Get(id) == nil {
			return nil, fmt.Errorf("%w: %v", ErrNoTopic, id)
		}
		placed, err := place(i)
		return append([]record{{kind: partitionsSet, id: id, partitions: uint32(partitions)}}, placedRecords(id, placed)...), err
	})
}
