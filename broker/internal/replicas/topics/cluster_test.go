package topics

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/testsupport/overdue"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// soloQuorum is a metadata quorum with one voter, which commits every proposal at once.
type soloQuorum struct {
	machine *meta.Machine
	index   uint64
}

func (*soloQuorum) Leads() (uint64, bool) { return 1, true }

func (a *soloQuorum) Propose(_ context.Context, _ uint64, data []byte) (uint64, error) {
	a.index++
	a.machine.Apply(a.index, data)
	return a.index, nil
}

// openClustered is open for a cluster of one broker.
func openClustered(t *testing.T, fs disk.FS, leave func(*partition.Partition, func()) bool) *fixture {
	t.Helper()
	return startClustered(t, fs, Cluster{StopFetching: leave}, func(*meta.Image) []meta.Change { return nil })
}

// startClustered starts broker 1 of a cluster, and bootstraps the cluster the first time. missed returns the metadata
// changes made while the broker was down.
func startClustered(t testing.TB, fs disk.FS, m Cluster, missed func(*meta.Image) []meta.Change) *fixture {
	t.Helper()
	overdue.Watch(t)
	e, err := engine.Open(t.Context(), engine.Options{Dir: "/d", FS: fs, CommitFileBytes: 1 << 20, CommitFiles: 2, ReserveBytes: -1})
	if err != nil {
		t.Fatal(err)
	}
	journal, err := partition.Open(e, MetadataTopic+"-0", 0, meta.LogOptions())
	if err != nil {
		t.Fatal(err)
	}
	s, err := meta.OpenMember(t.Context(), journal, func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}
	if len(s.Member().QuorumState()) == 0 {
		if err := s.Member().Bootstrap(t.Context(), 1, [][]byte{{0}}); err != nil {
			t.Fatal(err)
		}
	}
	s.SetQuorum(&soloQuorum{s.Member().Machine(), s.Image().Index()})
	if err := s.Decide(t.Context(), func(i *meta.Image) ([]meta.Change, error) {
		return append(missed(i), meta.RegisterBroker(meta.Broker{ID: 1, Directory: s.Member().Directory(),
			Incarnation: meta.NewUUID()})), nil
	}); err != nil {
		t.Fatal(err)
	}
	m.Node, m.Lag = 1, time.Hour
	r := &fixture{t: t, engine: e}
	if r.Manager, err = OpenClustered(t.Context(), e, s, live(t), slog.New(slog.DiscardHandler), m); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.close)
	return r
}

// TestDurabilityChangeIsRetried checks that a broker whose disk was full when flush-before-acknowledge was enabled
// applies the setting once it has space.
func TestDurabilityChangeIsRetried(t *testing.T) {
	var full atomic.Bool
	mem := disk.NewMem()
	r := openClustered(t, disk.Inject(mem, func(op disk.Op, name string) error {
		if full.Load() && op == "create" && strings.Contains(name, "checkpoint") {
			return syscall.ENOSPC
		}
		return nil
	}), nil)
	all := Resource{Kind: BrokerResource}
	r.mustSet(all, "log.flush.interval.messages=1000")
	if _, err := r.Create(t.Context(), Spec{Name: "a", Partitions: 1, Settings: map[string]string{}}); err != nil {
		t.Fatal(err)
	}
	full.Store(true)
	r.mustSet(all, "log.flush.interval.messages=1")
	full.Store(false)
	for until := time.Now().Add(time.Minute); ; {
		write(t, r.Topic("a"))
		p, err := r.Topic("a").Partition(0)
		if err != nil {
			t.Fatal(err)
		}
		after, err := engine.Open(t.Context(), engine.Options{Dir: "/d", FS: mem.Crash(rand.New(rand.NewPCG(1, 1)), 0),
			CommitFileBytes: 1 << 20, CommitFiles: 2, ReserveBytes: -1})
		if err != nil {
			t.Fatal(err)
		}
		log, err := after.OpenLog("a-0", engine.LogOptions{Durability: engine.PageCache})
		if err != nil {
			t.Fatal(err)
		}
		kept := log.EndOffset() == p.HighWatermark()
		if err := after.Close(); err != nil {
			t.Fatal(err)
		}
		if kept {
			return
		}
		if time.Now().After(until) {
			t.Fatal("acknowledged records are not on disk")
		}
	}
}

// TestTruncationDoesNotBlockOtherTopics checks that a replica keeps its old role until its truncation is done, and that
// other topics are created meanwhile.
func TestTruncationDoesNotBlockOtherTopics(t *testing.T) {
	var onDone atomic.Pointer[func()]
	var done atomic.Bool
	resigned := make(chan []decisions.Leadership, 100)
	r := startClustered(t, disk.NewMem(), Cluster{StopFetching: func(_ *partition.Partition, free func()) bool {
		onDone.Store(&free)
		return done.Load()
	}, Resign: func(_ context.Context, all []decisions.Leadership) error {
		resigned <- all
		return nil
	}}, func(*meta.Image) []meta.Change { return nil })
	a, err := r.Create(t.Context(), Spec{Name: "a", Partitions: 1, Settings: map[string]string{}})
	if err != nil {
		t.Fatal(err)
	}
	p, err := a.Partition(0)
	if err != nil {
		t.Fatal(err)
	}
	next := a.Replicas.At(0)
	next.Epoch, next.PartitionEpoch = next.Epoch+1, next.PartitionEpoch+1
	if err := r.Store().Decide(t.Context(), func(*meta.Image) ([]meta.Change, error) {
		return meta.Place(a.ID, meta.Placement{Replicas: next}), nil
	}); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Create(t.Context(), Spec{Name: "b", Partitions: 1, Settings: map[string]string{}}); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Topic("a").Partition(0); !errors.Is(err, ErrOffline) || p.Epoch() == next.Epoch {
		t.Errorf("during the truncation: epoch %d, %v", p.Epoch(), err)
	}
	r.reconciler.resignStuck(r.reconciler.resignStuck(nil))
	if all := <-resigned; len(all) != 1 || all[0].Topic != a.ID || all[0].Epoch != next.Epoch {
		t.Errorf("resigned from %v, want the truncating partition", all)
	}
	done.Store(true)
	(*onDone.Load())()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // reached only if the test fails
	defer cancel()
	if err := r.Until(ctx, func() bool {
		now, err := r.Topic("a").Partition(0)
		return err == nil && now == p && p.Epoch() == next.Epoch
	}); err != nil {
		t.Error(err)
	}
}

// Another broker's restart makes the records above the high watermark unconfirmed, and other changes do not.
func TestRestartMarksRecordsUnconfirmed(t *testing.T) {
	r := openClustered(t, disk.NewMem(), func(*partition.Partition, func()) bool { return true })
	create := func(name string) *Topic { // returns when all earlier changes are applied
		topic, err := r.Create(t.Context(), Spec{Name: name, Partitions: 1, Settings: map[string]string{}})
		if err != nil {
			t.Fatal(err)
		}
		return topic
	}
	a := create("a")
	write(t, a)
	p, err := a.Partition(0)
	if err != nil {
		t.Fatal(err)
	}
	unconfirmed := func() batch.Offset {
		p.Log().SetHighWatermark(0)
		return r.engine.KnownCommitted("a-0").Unconfirmed
	}
	create("b")
	if end := unconfirmed(); end != 0 {
		t.Errorf("after a new topic, records below %d are unconfirmed", end)
	}
	if err := r.Store().Decide(t.Context(), func(*meta.Image) ([]meta.Change, error) {
		return []meta.Change{meta.RegisterBroker(meta.Broker{ID: 2, Directory: meta.NewUUID(), Incarnation: meta.NewUUID(), Fenced: true})}, nil
	}); err != nil {
		t.Fatal(err)
	}
	create("c")
	if end := unconfirmed(); end == 0 || end != p.Log().EndOffset() {
		t.Errorf("after a registration, records below %d of %d are unconfirmed", end, p.Log().EndOffset())
	}
}
