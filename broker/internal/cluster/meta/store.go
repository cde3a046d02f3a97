package meta

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// ErrTooLong reports a name or value that exceeds the metadata's limits (Kafka: INVALID_REQUEST).
var ErrTooLong = errors.New("too long for the metadata")

// Store is the metadata and its log. It is safe for concurrent use.
type Store struct {
	writer
	member *Member
	ids    *idAllocator
	clock  func() time.Time // dates blocks of producer IDs; nil on a standalone broker

	skippedIDs atomic.Bool // ProducerIDs has allocated its first block
}

func newStore(j Journal) *Store {
	now, log := &publisher{watches: map[*watch]struct{}{}}, &log{journal: j}
	s := &Store{writer: writer{publisher: now, log: log, token: make(chan struct{}, 1)}, member: &Member{publisher: now, log: log}}
	s.ids = newIDAllocator(s.ProducerIDs)
	return s
}

// Open opens a standalone broker's metadata. It replays the journal and records the start, and on the first start a new
// cluster ID. Errors: ErrClustered, the journal's.
func Open(ctx context.Context, j Journal) (*Store, error) {
	s := newStore(j)
	p := newReplay()
	if err := j.Replay(p.batch); err != nil {
		return nil, fmt.Errorf("metadata: %w", err)
	}
	if len(p.quorumState) > 0 {
		return nil, ErrClustered
	}
	s.log.since = p.since
	s.image.Store(&p.image.Image)
	s.token <- struct{}{}
	if p.image.ClusterID == (UUID{}) {
		if err := s.change(ctx, func(*Image) (record, error) { return record{kind: clusterCreated, id: NewUUID()}, nil }); err != nil {
			return nil, err
		}
	}
	if err := s.change(ctx, func(*Image) (record, error) { return record{kind: brokerStarted}, nil }); err != nil {
		return nil, err
	}
	return s, nil
}

// NewUUID returns a random UUID whose text does not start with '-', which a command line would read as a flag.
func NewUUID() UUID {
	for {
		var u UUID
		rand.Read(u[:])
		if u.String()[0] != '-' {
			return u
		}
	}
}

// SkipAhead moves rebuilt metadata past the state of the lost one. It adds starts to the start count, so that no leader
// epoch is reused, and allocates producer IDs from next on.
func (s *Store) SkipAhead(ctx context.Context, starts int, next int64) error {
	return s.changes(ctx, func(i *Image) (recs []record, err error) {
		for range starts {
			recs = append(recs, record{kind: brokerStarted})
		}
		if next > i.NextProducerID {
			recs = append(recs, record{kind: producerIDs, next: uint64(next)})
		}
		return recs, nil
	})
}

// SetQuorum routes all changes through a quorum, which was opened with Member.QuorumState and Member.Machine.
func (s *Store) SetQuorum(q Quorum) { s.quorum, s.member.quorumState = q, nil }
