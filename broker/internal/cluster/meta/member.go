package meta

import (
	"context"
	"fmt"
	"slices"

	"github.com/streambus/streambus/broker/internal/base/immutable"
)

// local is the persistent state of one broker that is not replicated.
type local struct {
	directory UUID
	hosted    immutable.Map[UUID, string] // IDs and names of the topics that may have logs on this broker
}

// Member is a cluster broker's local side of the metadata: its persistent Raft state, its directory ID, and the topics
// that it may have logs of. token is the lock that guards log and local.
type Member struct {
	publisher *publisher
	log       *log

	token       chan struct{}
	local       local
	quorumState [][]byte    // loaded at open, and dropped once the quorum has it
	fail        func(error) // called if an entry cannot be applied
}

// Member returns the local state of a Store opened with OpenMember.
func (s *Store) Member() *Member { return s.member }

// OpenMember opens the metadata of a broker that is in a cluster or will join one. The Image starts as last persisted
// and advances with the entries that Machine applies. No change is possible before SetQuorum. fail is called for an
// entry that cannot be applied, which only a newer release writes. Errors: the journal's.
func OpenMember(ctx context.Context, j Journal, fail func(error)) (*Store, error) {
	return OpenSuccessor(ctx, j, UUID{}, fail)
}

// OpenSuccessor is OpenMember for a journal that may replace the damaged one of the directory ID predecessor. If the
// journal is empty, the new ID is on the SameDisk.
func OpenSuccessor(ctx context.Context, j Journal, predecessor UUID, fail func(error)) (*Store, error) {
	s := newStore(j)
	p := newReplay()
	if err := j.Replay(p.batch); err != nil {
		return nil, fmt.Errorf("metadata: %w", err)
	}
	s.log.since = p.since
	s.image.Store(&p.image.Image)
	m := s.member
	m.token, m.local, m.quorumState, m.fail = make(chan struct{}, 1), p.local, p.quorumState, fail
	m.unlock()
	if p.local.directory == (UUID{}) {
		id := NewUUID()
		if predecessor != (UUID{}) {
			copy(id[diskIDAt:], predecessor[diskIDAt:])
		}
		if err := m.writeLocal(ctx, record{kind: directory, id: id}); err != nil {
			return nil, err
		}
	}
	s.token <- struct{}{}
	return s, nil
}

// diskIDAt divides a directory ID. The first half identifies the metadata log, and makes its Raft member ID. The second
// identifies the partitions' logs.
const diskIDAt = 8

// SameDisk reports whether two directory IDs stand for the same partitions' logs, although the metadata log may have been
// replaced. A controller of an older release takes any new ID for an empty disk, which is safe.
func SameDisk(a, b UUID) bool {
	disk := [len(a) - diskIDAt]byte(a[diskIDAt:])
	return a == b || disk == [len(disk)]byte(b[diskIDAt:]) && disk != [len(disk)]byte{}
}

// Directory returns the unique ID of this data directory.
func (m *Member) Directory() UUID { return m.local.directory }

// QuorumState returns the quorum's persisted state. It is empty if this broker has not joined a cluster yet.
func (m *Member) QuorumState() [][]byte { return m.quorumState }

// Bootstrap makes this broker, with all its topics, the first of a new cluster. quorumState is the quorum's initial
// state.
func (m *Member) Bootstrap(ctx context.Context, node int32, quorumState [][]byte) error {
	i := m.publisher.Image()
	n := i.asCluster(node)
	if n.ClusterID == (UUID{}) {
		n.ClusterID = NewUUID()
	}
	if err := m.lock(ctx); err != nil {
		return err
	}
	defer m.unlock()
	hosted := m.local.hosted
	for t := range i.Topics.Values() {
		hosted = hosted.With(t.ID, t.Name)
	}
	for _, t := range i.Deleted {
		hosted = hosted.With(t.ID, t.Name)
	}
	if err := m.rewrite(n, hosted, quorumState); err != nil {
		return err
	}
	m.local.hosted, m.quorumState = hosted, quorumState
	m.publisher.publish(n)
	return nil
}

func (m *Member) lock(ctx context.Context) error {
	select {
	case <-m.token:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("metadata: %w", context.Cause(ctx))
	}
}

func (m *Member) unlock() { m.token <- struct{}{} }

// writeLocal persists and applies records about the local state.
func (m *Member) writeLocal(ctx context.Context, recs ...record) error {
	if err := m.lock(ctx); err != nil {
		return err
	}
	defer m.unlock()
	if err := m.log.add(recs); err != nil {
		return err
	}
	now := contents{local: m.local}
	for _, r := range recs {
		now.applyLocal(r)
	}
	m.local.hosted = now.local.hosted
	if m.local.directory == (UUID{}) { // never changes afterwards, so it is read without the lock
		m.local.directory = now.local.directory
	}
	return nil
}

// rewrite replaces the log with a snapshot of this state. The caller holds the lock.
func (m *Member) rewrite(i *Image, hosted immutable.Map[UUID, string], quorumState [][]byte) error {
	return m.log.rewrite(append(i.records(), localRecords(m.local.directory, hosted, quorumState)...))
}

// localRecords returns the records of a snapshot that are not part of the Image.
func localRecords(dir UUID, hosted immutable.Map[UUID, string], quorumState [][]byte) []record {
	out := []record{{kind: directory, id: dir}}
	for _, id := range slices.SortedFunc(hosted.Keys(), func(a, b UUID) int { return slices.Compare(a[:], b[:]) }) {
		out = append(out, record{kind: topicHosted, id: id, name: hosted.Get(id)})
	}
	for _, p := range quorumState {
		out = append(out, record{kind: quorumPart, part: p})
	}
	return out
}

// Hosted returns the IDs and names of the topics that may have logs on this broker.
func (m *Member) Hosted(ctx context.Context) (hosted immutable.Map[UUID, string], err error) {
	if err := m.lock(ctx); err != nil {
		return hosted, err
	}
	defer m.unlock()
	return m.local.hosted, nil
}

// AddHosted records that these topics may have logs on this broker. A log's name alone does not identify its topic if
// the name was deleted and reused.
func (m *Member) AddHosted(ctx context.Context, topics map[UUID]string) error {
	var recs []record
	for id, name := range topics {
		recs = append(recs, record{kind: topicHosted, id: id, name: name})
	}
	return m.writeLocalBatches(ctx, recs)
}

// RemoveHosted records that these topics no longer have logs on this broker.
func (m *Member) RemoveHosted(ctx context.Context, topics ...UUID) error {
	var recs []record
	for _, id := range topics {
		recs = append(recs, record{kind: topicReleased, id: id})
	}
	return m.writeLocalBatches(ctx, recs)
}

// localRecordsPerBatch keeps batches small; a topic name has up to 249 bytes.
const localRecordsPerBatch = 2000

func (m *Member) writeLocalBatches(ctx context.Context, recs []record) error {
	for some := range slices.Chunk(recs, localRecordsPerBatch) {
		if err := m.writeLocal(ctx, some...); err != nil {
			return err
		}
	}
	return nil
}
