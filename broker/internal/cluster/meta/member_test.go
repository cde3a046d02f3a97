package meta

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/quorum"
)

// start opens a member on a journal. With bootstrap, a journal without quorum state starts a new cluster.
func start(t testing.TB, j *memJournal, id quorum.Member, bootstrap bool, send func(quorum.Member, []byte)) (*Store, *quorum.Quorum) {
	t.Helper()
	s, err := OpenMember(t.Context(), j, func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}
	if len(s.Member().QuorumState()) == 0 && bootstrap {
		if err := s.Member().Bootstrap(t.Context(), 1, quorum.Bootstrap(id)); err != nil {
			t.Fatal(err)
		}
	}
	q, err := quorum.Open(quorum.Options{Self: id, Machine: s.Member().Machine(), Stored: s.Member().QuorumState(),
		Send: send}, 100*time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	s.SetQuorum(q)
	return s, q
}

func noSend(quorum.Member, []byte) {}

// TestStandaloneBootstrapsCluster checks that the broker keeps its metadata, and that leader epochs keep increasing.
func TestStandaloneBootstrapsCluster(t *testing.T) {
	j := &memJournal{}
	s := open(t, j)
	if _, err := s.Topics().Create(t.Context(), "orders", 2, map[string]string{"cleanup.policy": "compact"}); err != nil {
		t.Fatal(err)
	}
	id, _ := s.NewProducerID(t.Context())
	s = open(t, j)
	gone, _ := s.Topics().Create(t.Context(), "gone", 1, nil)
	if err := errors.Join(s.Topics().Delete(t.Context(), gone.ID), s.SetGroup(t.Context(), "g", map[string]string{"k": "v"})); err != nil {
		t.Fatal(err)
	}
	before := s.Image()

	s, q := start(t, j, 7, true, noSend)
	i := s.Image()
	orders := i.Topics.Get("orders")
	want := Replicas{Brokers: []int32{1}, ISR: []int32{1}, Leader: 1, Epoch: before.Epoch(before.Topics.Get("orders")) + 1}
	if !i.Clustered() || i.ClusterID != before.ClusterID || i.GroupSettings.Get("g")["k"] != "v" ||
		orders.Replicas.Len() != 2 || !orders.Replicas.At(1).Equal(want) {
		t.Errorf("%+v; %+v", i, orders)
	}
	if hosted, _ := s.Member().Hosted(t.Context()); hosted.Len() != 2 || hosted.Get(gone.ID) != "gone" || hosted.Get(orders.ID) != "orders" {
		t.Errorf("hosted: %v", hosted)
	}
	if next, err := s.NewProducerID(t.Context()); err != nil || next <= id {
		t.Errorf("M3: producer ID %d after %d, %v", next, id, err)
	}
	q.Close()
	if _, err := Open(t.Context(), j); !errors.Is(err, ErrClustered) {
		t.Errorf("opened as standalone: %v", err)
	}
}

// TestMemberRestarts checks that the Image and the local state survive snapshots and a restart.
func TestMemberRestarts(t *testing.T) {
	j := &memJournal{}
	s, q := start(t, j, 7, true, noSend)
	dir := s.Member().Directory()
	topic, err := s.Topics().CreatePlaced(t.Context(), "a", 1, nil, func(*Image) ([]Placement, error) {
		return []Placement{{0, Replicas{Brokers: []int32{1, 2}, ISR: []int32{1}, Leader: 1}}}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	broker := Broker{ID: 1, Directory: dir, Incarnation: NewUUID(), PeerListener: "INTERNAL", Rack: "r",
		Endpoints: []Endpoint{{"INTERNAL", "h", 9093, "SSL"}}, Features: map[string]Range{"x": {0, 2}}}
	if err := errors.Join(
		s.Member().AddHosted(t.Context(), map[UUID]string{topic.ID: "a", NewUUID(): "b"}),
		s.Decide(t.Context(), func(*Image) ([]Change, error) { return []Change{RegisterBroker(broker)}, nil }),
	); err != nil {
		t.Fatal(err)
	}
	for i := range 3 * snapshotEvery {
		if err := s.SetGroup(t.Context(), "g", map[string]string{"k": fmt.Sprint(i)}); err != nil {
			t.Fatal(err)
		}
	}
	if len(j.batches) > 2*snapshotEvery {
		t.Errorf("%d batches are kept", len(j.batches))
	}
	before := s.Image()
	q.Close()
	s, q = start(t, j, 7, true, noSend)
	defer q.Close()
	after := s.Image()
	after.index = before.index
	if diffImages(before, after) != "" { // a new term adds an entry too
		t.Errorf("(-before +after)\n%s", diffImages(before, after))
	}
	if b := after.Registered[1]; b.Epoch == 0 || b.Endpoint("INTERNAL").Port != 9093 || b.Endpoint("X") != nil {
		t.Errorf("%+v", b)
	}
	if hosted, _ := s.Member().Hosted(t.Context()); s.Member().Directory() != dir || hosted.Len() != 2 {
		t.Errorf("directory %v, was %v; hosted: %v", s.Member().Directory(), dir, hosted)
	}
}

// TestMemberRestoresSnapshot checks that a lagging member takes the whole state and keeps its local state.
func TestMemberRestoresSnapshot(t *testing.T) {
	s, q := start(t, &memJournal{}, 7, true, noSend)
	defer q.Close()
	if _, err := s.Topics().Create(t.Context(), "a", 3, map[string]string{"x": "y"}); err != nil {
		t.Fatal(err)
	}
	j := &memJournal{}
	late, err := OpenMember(t.Context(), j, func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}
	if err := late.Member().AddHosted(t.Context(), map[UUID]string{NewUUID(): "mine"}); err != nil {
		t.Fatal(err)
	}
	part := []byte("quorum state")
	if err := late.Member().Machine().Restore(s.Image().Index(), s.Member().Machine().State(), [][]byte{part}); err != nil {
		t.Fatal(err)
	}
	again, err := OpenMember(t.Context(), j, func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}
	for what, got := range map[string]*Image{"at once": late.Image(), "after a restart": again.Image()} {
		if diff := diffImages(s.Image(), got); diff != "" {
			t.Errorf("%s:\n%s", what, diff)
		}
	}
	if hosted, _ := again.Member().Hosted(t.Context()); hosted.Len() != 1 ||
		again.Member().Directory() != late.Member().Directory() || !slices.EqualFunc(again.Member().QuorumState(),
		[][]byte{part}, bytes.Equal) {
		t.Errorf("hosted %v, quorum state %q", hosted, again.Member().QuorumState())
	}
}

// TestOnlyTheControllerWrites checks that other brokers return ErrNotController before they validate against a possibly
// stale Image.
func TestOnlyTheControllerWrites(t *testing.T) {
	s, q := start(t, &memJournal{}, 7, false, noSend)
	defer q.Close()
	if _, err := s.Topics().Create(t.Context(), "a", 1, nil); !errors.Is(err, ErrNotController) {
		t.Error(err)
	}
	if r := s.Users().Alter(t.Context(), nil, []ScramKey{{"ann", ScramSHA256}, {"ann", ScramSHA512}}); len(r) != 1 ||
		!errors.Is(r[0].Err, ErrNotController) {
		t.Errorf("%+v", r)
	}
}

// hungQuorum is a quorum whose leader is blocked on a hung disk.
type hungQuorum struct {
	result chan error
	gone   *atomic.Bool // another broker has become the leader
}

func (q hungQuorum) Leads() (uint64, bool) { return 1, !q.gone.Load() }

func (q hungQuorum) Propose(context.Context, uint64, []byte) (uint64, error) { return 0, <-q.result }

// TestProposalTimeout checks that a caller returns at its deadline, and that no further change is computed until the
// outcome of its proposal is known.
func TestProposalTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // time advances only when all goroutines are blocked
		s, err := OpenMember(t.Context(), &memJournal{}, func(err error) { t.Error(err) })
		if err != nil {
			t.Fatal(err)
		}
		q := hungQuorum{make(chan error), new(atomic.Bool)}
		s.SetQuorum(q)
		change := func(decided *bool) error {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
			defer cancel()
			return s.Decide(ctx, func(*Image) ([]Change, error) {
				*decided = true
				return []Change{RegisterBroker(Broker{ID: 1, Directory: NewUUID(), Incarnation: NewUUID()})}, nil
			})
		}
		var first, second, third bool
		if err := change(&first); !errors.Is(err, context.DeadlineExceeded) || !errors.Is(err, quorum.ErrUnknown) || !first {
			t.Errorf("%v; the change was computed: %t", err, first)
		}
		if err := change(&second); !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, quorum.ErrUnknown) || second {
			t.Errorf("%v; the second change was computed: %t", err, second)
		}
		q.gone.Store(true)
		if err := change(&second); !errors.Is(err, ErrNotController) || second {
			t.Errorf("%v; a change was computed on a former controller: %t", err, second)
		}
		q.gone.Store(false)
		q.result <- nil
		if err := change(&third); !errors.Is(err, context.DeadlineExceeded) || !third {
			t.Errorf("%v; the third change was computed: %t", err, third)
		}
		q.result <- nil
	})
}

// TestChangesLargerThanAnEntry covers the loss of a broker, which changes more partitions than one entry holds.
func TestChangesLargerThanAnEntry(t *testing.T) {
	s, q := start(t, &memJournal{}, 1, true, noSend)
	defer q.Close()
	if err := s.Until(t.Context(), func(*Image) bool { return s.IsController() }); err != nil {
		t.Fatal(err)
	}
	var all []Change
	for n := range 30 {
		placed := make([]Placement, 1000)
		for p := range placed {
			placed[p] = Placement{int32(p), Replicas{Brokers: []int32{1, 2, 3}, ISR: []int32{1, 2, 3}, Leader: 1}}
		}
		all = append(all, NewTopic(NewUUID(), fmt.Sprint("t", n), nil, placed...)...)
	}
	if err := s.Decide(t.Context(), func(*Image) ([]Change, error) { return all, nil }); err != nil {
		t.Fatal(err)
	}
	for name, topic := range s.Image().Topics.All() {
		if topic.Replicas.Len() != 1000 {
			t.Errorf("%s has %d partitions", name, topic.Replicas.Len())
		}
	}
	if n := s.Image().Topics.Len(); n != 30 {
		t.Errorf("there are %d topics", n)
	}
}

// Only the creation of a hosted topic proves that its entry was applied. Other changes of that topic may be uncommitted.
func TestWasApplied(t *testing.T) {
	s, err := OpenMember(t.Context(), &memJournal{}, func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}
	hosted := NewUUID()
	if err := s.Member().AddHosted(t.Context(), map[UUID]string{hosted: "a"}); err != nil {
		t.Fatal(err)
	}
	for _, x := range []struct {
		name string
		record
		want bool
	}{
		{"a hosted topic is created", record{kind: topicCreated, id: hosted, name: "a", partitions: 1}, true},
		{"its name is used again", record{kind: topicCreated, id: NewUUID(), name: "a", partitions: 1}, false},
		{"it is deleted", record{kind: topicDeleted, id: hosted}, false},
	} {
		data, err := appendRecords(nil, []record{x.record})
		if got := s.Member().Machine().WasApplied(data); err != nil || got != x.want {
			t.Errorf("%s: %t, %v", x.name, got, err)
		}
	}
}
