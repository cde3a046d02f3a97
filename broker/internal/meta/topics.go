package meta

import (
	"context"
	"errors"
	"fmt"
)

// MaxPartitions bounds one topic: each partition costs open files and start-up time.
const MaxPartitions = 10_000

var (
	// ErrExists: there is a topic of that name.
	ErrExists = errors.New("topic exists")
	// ErrNoTopic: there is no such topic.
	ErrNoTopic = errors.New("no such topic")
)

// Topics makes, changes and ends topics.
type Topics struct{ d *decider }

// Topics gives them.
func (s *Store) Topics() Topics { return Topics{&s.decider} }

// Create makes a topic durable. Its partitions are the caller's to open. Errors: ErrExists, ErrTooLong, or the journal's.
func (t Topics) Create(ctx context.Context, name string, partitions int, settings map[string]string) (*Topic, error) {
	id := NewUUID()
	settings = owned(settings)
	err := t.d.change(ctx, func(i *Image) (record, error) {
		if i.Topics.Get(name) != nil {
			return record{}, fmt.Errorf("%w: %q", ErrExists, name)
		}
		return record{kind: topicCreated, id: id, name: name, partitions: uint32(partitions), settings: settings}, nil
	})
	if err != nil {
		return nil, err
	}
	return t.d.Image().ByID.Get(id), nil
}

// Change sets all of a topic's own settings. Errors: ErrNoTopic, ErrTooLong, or the journal's.
func (t Topics) Change(ctx context.Context, id UUID, settings map[string]string) error {
	return t.alter(ctx, record{kind: topicChanged, id: id, settings: owned(settings)})
}

// SetPartitions says how many partitions a topic has from then on. Less than it had is only for who could not open the new ones.
// Errors: ErrNoTopic, or the journal's.
func (t Topics) SetPartitions(ctx context.Context, id UUID, n int) error {
	return t.alter(ctx, record{kind: partitionsSet, id: id, partitions: uint32(n)})
}

func (t Topics) alter(ctx context.Context, r record) error {
	return t.d.change(ctx, func(i *Image) (record, error) {
		if i.ByID.Get(r.id) == nil {
			return record{}, fmt.Errorf("%w: %v", ErrNoTopic, r.id)
		}
		return r, nil
	})
}

// Delete makes a topic's end durable. Its logs are the caller's to drop, and to report by Dropped. Errors: ErrNoTopic,
// or the journal's.
func (t Topics) Delete(ctx context.Context, id UUID) error {
	return t.d.change(ctx, func(i *Image) (record, error) {
		if i.ByID.Get(id) == nil {
			return record{}, fmt.Errorf("%w: %v", ErrNoTopic, id)
		}
		return record{kind: topicDeleted, id: id}, nil
	})
}

// Dropped records that the logs of a deleted topic are gone.
func (t Topics) Dropped(ctx context.Context, id UUID) error {
	return t.d.change(ctx, func(*Image) (record, error) { return record{kind: topicDropped, id: id}, nil })
}

// CreatePlaced is Create of a cluster: place says where its partitions are to be. Errors: place's, too.
func (t Topics) CreatePlaced(ctx context.Context, name string, partitions int, settings map[string]string, place func(*Image) ([]Placed, error)) (*Topic, error) {
	id := NewUUID()
	err := t.d.changes(ctx, func(i *Image) ([]record, error) {
		if i.Topics.Get(name) != nil {
			return nil, fmt.Errorf("%w: %q", ErrExists, name)
		}
		placed, err := place(i)
		return append([]record{{kind: topicCreated, id: id, name: name, partitions: uint32(partitions), settings: owned(settings)}}, placedRecords(id, placed)...), err
	})
	if err != nil {
		return nil, err
	}
	return t.d.Image().ByID.Get(id), nil
}

// GrowPlaced is SetPartitions of a cluster: place says where the new partitions are to be. Errors: place's, too.
func (t Topics) GrowPlaced(ctx context.Context, id UUID, partitions int, place func(*Image) ([]Placed, error)) error {
	return t.d.changes(ctx, func(i *Image) ([]record, error) {
		if i.ByID.Get(id) == nil {
			return nil, fmt.Errorf("%w: %v", ErrNoTopic, id)
		}
		placed, err := place(i)
		return append([]record{{kind: partitionsSet, id: id, partitions: uint32(partitions)}}, placedRecords(id, placed)...), err
	})
}
