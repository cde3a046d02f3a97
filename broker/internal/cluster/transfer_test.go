package cluster

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/controller"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/lifecycle"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
)

// soleVoter is a quorum of one.
type soleVoter struct {
	machine *meta.Machine
	index   uint64
}

func (*soleVoter) Leads() (uint64, bool) { return 1, true }

func (a *soleVoter) Propose(_ context.Context, _ uint64, data []byte) (uint64, error) {
	a.index++
	a.machine.Apply(a.index, data)
	return a.index, nil
}

// leader is a Partitions whose replicas have everything.
type leader struct {
	offline bool
	asked   int
	then    func() // called after each Yield
	until   int32  // the version up to which it has yielded
	resumed []decisions.Leadership
}

func (l *leader) PrepareTransfer(_ context.Context, all []decisions.Leadership) []bool {
	l.asked, l.until = l.asked+1, all[0].Until
	l.then()
	ready := make([]bool, len(all))
	for n := range ready {
		ready[n] = !l.offline
	}
	return ready
}

func (l *leader) Writable(decisions.Partition) bool        { return !l.offline }
func (l *leader) AbortTransfer(all []decisions.Leadership) { l.resumed = all }
func (l *leader) Depose()                                  {}

// newController returns the controller of two brokers. It leads the only partition, whose preferred leader is the other
// broker.
func newController(t testing.TB, l lifecycle.Partitions, tune ...func(*Options)) (c *Cluster, at func() meta.Replicas) {
	t.Helper()
	e, err := engine.Open(t.Context(), engine.Options{Dir: "/d", FS: disk.NewMem(), CommitFileBytes: 1 << 20,
		CommitFiles: 2, ReserveBytes: -1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = e.Close() })
	journal, err := partition.Open(e, "__cluster_metadata-0", 0, meta.LogOptions())
	if err != nil {
		t.Fatal(err)
	}
	s, err := meta.OpenMember(t.Context(), journal, func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Member().Bootstrap(t.Context(), 1, [][]byte{{0}}); err != nil {
		t.Fatal(err)
	}
	s.SetQuorum(&soleVoter{s.Member().Machine(), 1})
	o := Options{
		Node: 1, Store: s, Partitions: l, Dialer: &transport.Dialer{}, Session: time.Minute, Logger: slog.New(slog.DiscardHandler),
		Policy: decisions.Policy{MinISR: func(*meta.Topic) int { return 1 }, Unclean: func(*meta.Topic) bool { return false }},
		Expiry: expiresNothing{},
	}
	for _, f := range tune {
		f(&o)
	}
	c = New(o)
	t.Cleanup(c.Close)
	topic := meta.NewUUID()
	if err := s.Decide(t.Context(), func(*meta.Image) ([]meta.Change, error) {
		return append(meta.NewTopic(topic, "t", nil,
			meta.Placement{Replicas: meta.Replicas{Brokers: []int32{2, 1}, ISR: []int32{2, 1}, Leader: 1}}),
			meta.RegisterBroker(meta.Broker{ID: 1, Directory: s.Member().Directory(), Incarnation: c.Peers.Incarnation}),
			meta.RegisterBroker(meta.Broker{ID: 2, Directory: meta.NewUUID(), Incarnation: meta.NewUUID(),
				Features: meta.SupportedFeatures()})), nil
	}); err != nil {
		t.Fatal(err)
	}
	return c, func() meta.Replicas { return s.Image().ByID.Get(topic).Replicas.At(0) }
}

// TestElectLate: a controller that decides after the leader has resumed changes nothing.
func TestElectLate(t *testing.T) {
	t.Parallel()
	l := &leader{}
	c, at := newController(t, l)
	l.then = func() {
		i := c.o.Store.Image()
		p := decisions.Proposal{Partition: decisions.Partition{Topic: i.Topics.Get("t").ID}, Epoch: at().Epoch,
			PartitionEpoch: at().PartitionEpoch, ISR: at().ISR}
		var got rpc.AlterISRResult
		request := rpc.AlterISR{Node: 1, Epoch: i.Registered[1].Epoch, All: []rpc.Proposal{rpc.FromProposal(p)}}
		if err := c.Peers.CallController(t.Context(), rpc.CallAlterISR, request, &got); err != nil || got.Refused[0] {
			t.Errorf("%+v, %v", got, err)
		}
	}
	errs, err := c.Controller.Elect(t.Context(), []controller.Election{{Topic: "t"}}, false)
	if err != nil || !errors.Is(errs[0], decisions.ErrNoPreferred) || at().Leader != 1 || len(l.resumed) != 1 {
		t.Errorf("%v, %v; %+v; resumed %v", errs, err, at(), l.resumed)
	}
	l.then = func() {}
	if errs, err := c.Controller.Elect(t.Context(), []controller.Election{{Topic: "t"}}, false); err != nil ||
		errs[0] != nil || at().Leader != 2 {
		t.Errorf("%v, %v; %+v", errs, err, at())
	}
}

// TestElectIsCanceled: an election that is canceled before it is decided returns the error, and changes no leader.
func TestElectIsCanceled(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	l := &leader{then: cancel}
	c, at := newController(t, l)
	if errs, err := c.Controller.Elect(ctx, []controller.Election{{Topic: "t"}}, false); !errors.Is(err,
		context.Canceled) || at().Leader != 1 {
		t.Errorf("%v, %v; %+v", errs, err, at())
	}
}

// TestResign: a stopping broker transfers its leadership and never again acknowledges unreplicated records. It does not
// wait for an offline partition.
func TestResign(t *testing.T) {
	t.Parallel()
	for _, offline := range []bool{false, true} {
		l := &leader{offline: offline, then: func() {}}
		c, at := newController(t, l)
		if err := c.Lifecycle.TransferLeadership(t.Context(), func() {}); err != nil || (at().Leader == 1) != offline ||
			(l.asked == 0) != offline || (l.until < math.MaxInt32) != offline {
			t.Errorf("offline %t: %v, asked %d times, until version %d; %+v", offline, err, l.asked, l.until, at())
		}
	}
}

// A shutdown goes on for as long as partitions move, and gives up when they do not.
func TestResignContinuesWithProgress(t *testing.T) {
	const chunks = 4
	for _, stuck := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			l := &leader{}
			l.then = func() { time.Sleep(3 * time.Second) }
			c, at := newController(t, l)
			original := at()
			placed := make([]meta.Placement, chunks*decisions.MaxTransfers-1)
			for n := range placed {
				placed[n] = meta.Placement{Partition: int32(n), Replicas: original}
			}
			create := func(name string, placed ...meta.Placement) {
				if err := c.o.Store.Decide(t.Context(), func(*meta.Image) ([]meta.Change, error) {
					return meta.NewTopic(meta.NewUUID(), name, nil, placed...), nil
				}); err != nil {
					t.Fatal(err)
				}
			}
			create("large", placed...)
			steps := 0
			err := c.Lifecycle.TransferLeadership(t.Context(), func() {
				steps++
				if stuck && steps == chunks { // it gains more than it can give up in time
					create("late", placed...)
				}
			})
			if (err != nil) != stuck || steps != chunks || at().Leader != 2 {
				t.Errorf("stuck %t: %v after %d steps; %+v", stuck, err, steps, at())
			}
		})
	}
}
