package meta

import (
	"context"
	"fmt"
	"slices"

	"github.com/streambus/streambus/broker/internal/immutable"
)

// local is what a broker writes down for itself alone.
type local struct {
	directory UUID
	held      immutable.Map[UUID, string] // topics that may have logs here, with the names of these
}

// Member is a broker's side of a cluster's metadata: what it must not forget, and which topics it may have logs of. Who has the pen may use the log, and
// change local.
type Member struct {
	newest *newest
	log    *log

	pen   chan struct{}
	local local
	kept  [][]byte    // by the quorum, until it has them
	fail  func(error) // told that an entry cannot be applied
}

// Member gives it. It is of use after OpenMember.
func (s *Store) Member() *Member { return s.member }

// OpenMember opens the metadata of a broker that has others beside it, or will have. It is as it was written down last, and grows with what
// Machine is told; nothing can be changed before Agree. fail is told if an entry cannot be applied: only a newer release writes such.
// Errors: the journal's.
func OpenMember(ctx context.Context, j Journal, fail func(error)) (*Store, error) {
	s := newStore(j)
	p := newReplay()
	if err := j.Replay(p.batch); err != nil {
		return nil, fmt.Errorf("metadata: %w", err)
	}
	s.log.since = p.since
	s.image.Store(&p.image.Image)
	m := s.member
	m.pen, m.local, m.kept, m.fail = make(chan struct{}, 1), p.local, p.kept, fail
	m.putDown()
	if p.local.directory == (UUID{}) {
		if err := m.note(ctx, record{kind: directory, id: NewUUID()}); err != nil {
			return nil, err
		}
	}
	s.turn <- struct{}{}
	return s, nil
}

// Directory is the name of this data directory. No other ever has it.
func (m *Member) Directory() UUID { return m.local.directory }

// Kept is what the quorum kept. Nothing: this broker takes part in no cluster yet.
func (m *Member) Kept() [][]byte { return m.kept }

// Found makes this broker the first of a cluster, with all that it has. kept is what the quorum begins with.
func (m *Member) Found(ctx context.Context, node int32, kept [][]byte) error {
	i := m.newest.Image()
	n := i.cluster(node)
	if n.ClusterID == (UUID{}) {
		n.ClusterID = NewUUID()
	}
	if err := m.pickUp(ctx); err != nil {
		return err
	}
	defer m.putDown()
	held := m.local.held
	for t := range i.Topics.Values() {
		held = held.With(t.ID, t.Name)
	}
	for _, t := range i.Deleted {
		held = held.With(t.ID, t.Name)
	}
	if err := m.rewrite(n, held, kept); err != nil {
		return err
	}
	m.local.held, m.kept = held, kept
	m.newest.publish(n)
	return nil
}

// pickUp gets the pen; putDown hands it on.
func (m *Member) pickUp(ctx context.Context) error {
	select {
	case <-m.pen:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("metadata: %w", context.Cause(ctx))
	}
}

func (m *Member) putDown() { m.pen <- struct{}{} }

// note writes records that are this broker's own business.
func (m *Member) note(ctx context.Context, recs ...record) error {
	if err := m.pickUp(ctx); err != nil {
		return err
	}
	defer m.putDown()
	if err := m.log.add(recs); err != nil {
		return err
	}
	now := contents{local: m.local}
	for _, r := range recs {
		now.take(r)
	}
	m.local.held = now.local.held
	if m.local.directory == (UUID{}) { // it never changes after that, and is read without the pen
		m.local.directory = now.local.directory
	}
	return nil
}

// rewrite has the log say only this. Callers have the pen.
func (m *Member) rewrite(i *Image, held immutable.Map[UUID, string], kept [][]byte) error {
	return m.log.rewrite(append(i.records(), ownRecords(m.local.directory, held, kept)...))
}

// ownRecords are those of a snapshot that are not about the Image.
func ownRecords(dir UUID, held immutable.Map[UUID, string], kept [][]byte) []record {
	out := []record{{kind: directory, id: dir}}
	for _, id := range slices.SortedFunc(held.Keys(), func(a, b UUID) int { return slices.Compare(a[:], b[:]) }) {
		out = append(out, record{kind: topicHeld, id: id, name: held.Get(id)})
	}
	for _, p := range kept {
		out = append(out, record{kind: quorumPart, part: p})
	}
	return out
}

// Held are the topics that may have logs here, with the names of these.
func (m *Member) Held(ctx context.Context) (held immutable.Map[UUID, string], err error) {
	if err := m.pickUp(ctx); err != nil {
		return held, err
	}
	defer m.putDown()
	return m.local.held, nil
}

// Hold writes down that there may be logs of these topics here from now on: a log's name does not say whose it is, if a topic of that name was
// deleted and made again.
func (m *Member) Hold(ctx context.Context, topics map[UUID]string) error {
	var recs []record
	for id, name := range topics {
		recs = append(recs, record{kind: topicHeld, id: id, name: name})
	}
	return m.noteAll(ctx, recs)
}

// Release writes down that these topics have no logs here any more.
func (m *Member) Release(ctx context.Context, topics ...UUID) error {
	var recs []record
	for _, id := range topics {
		recs = append(recs, record{kind: topicReleased, id: id})
	}
	return m.noteAll(ctx, recs)
}

// notedAtOnce keeps a batch of notes small: names have up to 249 bytes.
const notedAtOnce = 2000

func (m *Member) noteAll(ctx context.Context, recs []record) error {
	for some := range slices.Chunk(recs, notedAtOnce) {
		if err := m.note(ctx, some...); err != nil {
			return err
		}
	}
	return nil
}
