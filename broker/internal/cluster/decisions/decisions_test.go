package decisions

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"pgregory.net/rapid"
)

// cluster is metadata that the tests change through Policy.
type cluster struct {
	t      interface{ Fatal(...any) }
	image  *meta.Image
	policy Policy

	unverified bool // leaders do not verify reassignments
}

// newCluster has that many brokers, numbered from 1, and a topic with one partition on the first three.
func newCluster(t interface{ Fatal(...any) }, brokers int) *cluster {
	c := &cluster{t: t, image: &meta.Image{}, policy: Policy{
		MinISR: func(*meta.Topic) int { return 2 }, Unclean: func(*meta.Topic) bool { return false },
	}}
	for id := range int32(brokers) {
		c.register(id+1, 0)
		c.ready(id + 1)
	}
	c.do(meta.NewTopic(meta.UUID{1}, "a", nil, Assigned(c.image, 0, []int32{1, 2, 3})), nil)
	return c
}

// do commits a decision. Then the leaders verify their reassignments, and the controller completes those that it can.
func (c *cluster) do(changes []meta.Change, err error) {
	c.commit(changes, err)
	if c.unverified {
		return
	}
	verified, due := map[Leadership][]int32{}, false
	for t := range c.image.Topics.Values() {
		for p, at := range t.Replicas.All() {
			if len(at.Removing) > 0 {
				verified[Leadership{Partition: Partition{t.ID, int32(p)}, Epoch: at.Epoch}] = minus(at.Brokers, at.Removing)
				due = due || canFinish(at)
			}
		}
	}
	c.policy.Reported.Verified = verified
	if due {
		c.commit(c.policy.Reconcile(c.image), nil)
	}
}

func (c *cluster) commit(changes []meta.Change, err error) {
	if err != nil {
		c.t.Fatal(err)
	}
	next, err := c.image.With(c.image.Index()+1, changes...)
	if err != nil {
		c.t.Fatal(err)
	}
	c.image = next
}

func registration(id int32, life, disk byte) meta.Broker {
	return meta.Broker{
		ID: id, Directory: meta.UUID{byte(id), disk, 1}, Incarnation: meta.UUID{byte(id), life, 2}, PeerListener: "P",
		Rack:      fmt.Sprint("rack ", id%2),
		Endpoints: []meta.Endpoint{{Listener: "P", Host: "h", Port: 1}}, Features: meta.SupportedFeatures(),
	}
}

func (c *cluster) register(id int32, life byte) {
	c.do(c.policy.Register(c.image, registration(id, life, 0), false))
}

func (c *cluster) ready(id int32) {
	c.do(c.policy.Ready(c.image, id, c.image.Registered[id].Epoch))
}

// reporting returns the policy with a survey in which some brokers report equal logs of the partitions without a leader.
func (c *cluster) reporting(ids ...int32) Policy {
	r := c.policy
	for _, id := range ids {
		for _, p := range r.Leaderless(c.image, id)[id] {
			r.Survey.Add(p, id, Log{End: 100})
		}
	}
	return r
}

// readyWithLog unfences a broker that has answered a survey.
func (c *cluster) readyWithLog(id int32) {
	c.do(c.reporting(id).Ready(c.image, id, c.image.Registered[id].Epoch))
}

func (c *cluster) fence(ids ...int32) {
	for _, id := range ids {
		c.do(c.policy.Fence(c.image, id), nil)
	}
}

// reportOffline reports a broker's replica as offline.
func (c *cluster) reportOffline(id int32) {
	c.do(c.policy.ReportOffline(c.image, id, c.image.Registered[id].Epoch, []Leadership{LeadershipOf(Partition{Topic: meta.UUID{1}}, c.at())}))
}

func (c *cluster) propose(isr ...int32) error {
	at := c.at()
	changes, errs, err := c.policy.Alter(c.image, at.Leader, c.image.Registered[at.Leader].Epoch,
		[]Proposal{{Partition{meta.UUID{1}, 0}, at.Epoch, at.PartitionEpoch, isr}})
	c.do(changes, err)
	return errs[0]
}

func (c *cluster) at() meta.Replicas { return c.image.Topics.Get("a").Replicas.At(0) }

// describe returns the partition's state as one line.
func (c *cluster) describe() string {
	at := c.at()
	return fmt.Sprintf("leader %d, epoch %d, ISR %v, eligible %v", at.Leader, at.Epoch, at.ISR, at.Eligible)
}

func TestPartitionsFollowTheirBrokers(t *testing.T) {
	for _, x := range []struct {
		name string
		do   func(c *cluster)
		want string
	}{
		{"at first", func(*cluster) {}, "leader 1, epoch 0, ISR [1 2 3], eligible []"},
		{"a follower dies", func(c *cluster) { c.fence(3) }, "leader 1, epoch 0, ISR [1 2], eligible []"},
		{"the leader dies", func(c *cluster) { c.fence(1) }, "leader 2, epoch 1, ISR [2 3], eligible []"},
		{"below min ISR, replicas that leave stay eligible", func(c *cluster) { c.fence(3, 2) }, "leader 1, epoch 0, ISR [1], eligible [2]"},
		{"all die", func(c *cluster) { c.fence(3, 2, 1) }, "leader -1, epoch 1, ISR [], eligible [1 2]"},
		{"a replica that left above min ISR is not eligible", func(c *cluster) { c.fence(3, 2, 1); c.readyWithLog(3) },
			"leader -1, epoch 1, ISR [], eligible [1 2]"},
		{"any eligible replica may lead, in any order of failure", func(c *cluster) { c.fence(3, 2, 1); c.readyWithLog(2) },
			"leader 2, epoch 2, ISR [2], eligible [1]"},
		{"an unclean election takes any replica", func(c *cluster) {
			c.fence(3, 2, 1)
			c.policy.Unclean = func(*meta.Topic) bool { return true }
			c.readyWithLog(3)
		}, "leader 3, epoch 100000, ISR [3], eligible [1 2]"},
		{"a leader that restarts within its session gets a new epoch", func(c *cluster) { c.register(1, 9); c.readyWithLog(1) },
			"leader 2, epoch 1, ISR [2 3], eligible []"},
		{"a broker with an empty disk is not eligible", func(c *cluster) {
			c.fence(3, 2, 1)
			c.do(c.policy.Register(c.image, registration(1, 9, 9), false))
			c.readyWithLog(1)
		}, "leader -1, epoch 1, ISR [], eligible [2]"},
		{"the ISR shrinks", func(c *cluster) { _ = c.propose(1, 2) }, "leader 1, epoch 0, ISR [1 2], eligible []"},
		{"and grows", func(c *cluster) { _ = c.propose(1); _ = c.propose(1, 3) }, "leader 1, epoch 0, ISR [1 3], eligible []"},
		{"the leader's replica is offline", func(c *cluster) { c.reportOffline(1) }, "leader 2, epoch 1, ISR [2 3], eligible []"},
		{"no other replica can lead", func(c *cluster) { c.fence(3, 2); c.reportOffline(1) }, "leader -1, epoch 1, ISR [], eligible [1 2]"},
		{"an ineligible broker changes nothing",
			func(c *cluster) {
				c.fence(3, 2)
				c.reportOffline(1)
				c.readyWithLog(3)
				c.do(c.policy.Reconcile(c.image), nil)
			},
			"leader -1, epoch 1, ISR [], eligible [1 2]"},
		{"an eligible one does", func(c *cluster) { c.fence(3, 2); c.reportOffline(1); c.readyWithLog(2) },
			"leader 2, epoch 2, ISR [2], eligible [1]"},
		{"the broker may lead again after unfencing",
			func(c *cluster) { c.fence(3, 2); c.reportOffline(1); c.register(1, 9); c.readyWithLog(1) },
			"leader 1, epoch 2, ISR [1], eligible [2]"},
		{"an unclean election takes another", func(c *cluster) {
			c.fence(3, 2)
			c.reportOffline(1)
			c.readyWithLog(3)
			c.do(c.reporting(3).Elect(c.image, c.image.Topics.Get("a"), 0, true))
		}, "leader 3, epoch 100000, ISR [3], eligible [1 2]"},
		{"controlled shutdown", func(c *cluster) {
			changes, done, err := c.policy.Leave(c.image, 1, c.image.Registered[1].Epoch)
			if done {
				c.t.Fatal("the shutdown is done before leadership has moved")
			}
			c.do(changes, err)
		}, "leader 2, epoch 1, ISR [2 3], eligible []"},
	} {
		t.Run(x.name, func(t *testing.T) {
			c := newCluster(t, 4)
			x.do(c)
			if c.describe() != x.want {
				t.Errorf("%s\nwant %s", c.describe(), x.want)
			}
		})
	}
}

// TestFewerInSync: after min ISR is lowered, eligible replicas lose their eligibility, since records commit without
// them.
func TestFewerInSync(t *testing.T) {
	c := newCluster(t, 4)
	c.fence(3, 2)
	if n := EffectiveMinISR(c.at(), 1); n != 2 {
		t.Errorf("an ISR of %d suffices while %v are eligible", n, c.at().Eligible)
	}
	if len(c.policy.Reconcile(c.image)) > 0 {
		t.Error("nothing has changed")
	}
	c.policy.MinISR = func(*meta.Topic) int { return 1 }
	c.do(c.policy.Reconcile(c.image), nil)
	if c.describe() != "leader 1, epoch 0, ISR [1], eligible []" || EffectiveMinISR(c.at(), 1) != 1 {
		t.Error(c.describe())
	}
}

// TestUncleanIsAllowedLater: an offline partition gets a leader as soon as its topic allows unclean elections.
func TestUncleanIsAllowedLater(t *testing.T) {
	c := newCluster(t, 4)
	c.fence(2, 3)
	c.ready(2)
	c.fence(1)
	c.do(c.reporting(2).Reconcile(c.image), nil)
	if c.at().Leader != meta.NoBroker {
		t.Fatal(c.describe())
	}
	c.policy.Unclean = func(*meta.Topic) bool { return true }
	c.do(c.reporting(2).Reconcile(c.image), nil)
	if c.at().Leader != 2 || len(c.reporting(2).Reconcile(c.image)) > 0 {
		t.Error(c.describe())
	}
}

func TestStaleProposalsChangeNothing(t *testing.T) {
	c := newCluster(t, 4)
	at := c.at()
	c.fence(3)
	for name, p := range map[string]Proposal{
		"an older version":           {Partition{meta.UUID{1}, 0}, at.Epoch, at.PartitionEpoch, []int32{1, 2}},
		"a fenced broker":            {Partition{meta.UUID{1}, 0}, at.Epoch, c.at().PartitionEpoch, []int32{1, 2, 3}},
		"a broker without a replica": {Partition{meta.UUID{1}, 0}, at.Epoch, c.at().PartitionEpoch, []int32{1, 4}},
		"without the leader":         {Partition{meta.UUID{1}, 0}, at.Epoch, c.at().PartitionEpoch, []int32{2}},
		"a deleted topic":            {Partition{meta.UUID{9}, 0}, 0, 0, []int32{1}},
		"an unknown partition":       {Partition{meta.UUID{1}, 1}, 0, 0, []int32{1}},
	} {
		changes, errs, err := c.policy.Alter(c.image, 1, c.image.Registered[1].Epoch, []Proposal{p})
		if err != nil || len(changes) > 0 || !errors.Is(errs[0], ErrStale) {
			t.Errorf("%s: %v, %v, %d changes", name, err, errs, len(changes))
		}
	}
	if _, _, err := c.policy.Alter(c.image, 1, 0, nil); !errors.Is(err, ErrNotRegistered) {
		t.Errorf("an older incarnation: %v", err)
	}
}

func TestMoves(t *testing.T) {
	c := newCluster(t, 5)
	topic := func() *meta.Topic { return c.image.Topics.Get("a") }
	c.do(c.policy.Reassign(c.image, topic(), 0, []int32{4, 5}))
	if at := c.at(); !slices.Equal(at.Brokers, []int32{4, 5, 1, 2, 3}) || !slices.Equal(at.Adding, []int32{4, 5}) || at.Leader != 1 {
		t.Fatalf("%+v", at)
	}
	_ = c.propose(1, 2, 3, 4)
	if len(c.at().Adding) == 0 {
		t.Fatalf("the reassignment completed before all replicas were in sync: %+v", c.at())
	}
	_ = c.propose(1, 2, 3, 4, 5)
	if at := c.at(); at.Leader != 1 || len(at.Removing) == 0 || len(c.policy.AwaitingTransfer(c.image, 10)) != 1 {
		t.Fatalf("the leader was removed before its leadership transfer: %+v", at)
	}
	c.do(c.policy.Elect(c.image, topic(), 0, false))
	if at := c.at(); !slices.Equal(at.Brokers, []int32{4, 5}) || at.Leader != 4 || len(at.Adding)+len(at.Removing) > 0 || at.Epoch != 1 {
		t.Fatalf("%+v", at)
	}
	if _, err := c.policy.Reassign(c.image, topic(), 0, nil); !errors.Is(err, ErrNoReassignment) {
		t.Error(err)
	}
	c.do(c.policy.Reassign(c.image, topic(), 0, []int32{1}))
	c.do(c.policy.Reassign(c.image, topic(), 0, nil))
	if at := c.at(); !slices.Equal(at.Brokers, []int32{4, 5}) || len(at.Adding)+len(at.Removing) > 0 {
		t.Fatalf("canceled: %+v", at)
	}
	for name, brokers := range map[string][]int32{"empty": {}, "twice": {1, 1}, "unknown": {9}} {
		if _, err := c.policy.Reassign(c.image, topic(), 0, brokers); !errors.Is(err, ErrAssignment) {
			t.Errorf("%s: %v", name, err)
		}
	}
	c.fence(4)
	if _, err := c.policy.Elect(c.image, topic(), 0, false); !errors.Is(err, ErrNoPreferred) {
		t.Error(err)
	}
	c.ready(4)
	if all := c.policy.Imbalanced(c.image, 10); len(all) != 0 {
		t.Errorf("%v would move to a broker that is not in sync", all)
	}
	_ = c.propose(5, 4)
	if all := c.policy.Imbalanced(c.image, 10); len(all) != 1 {
		t.Errorf("imbalanced partitions: %v", all)
	}
	c.do(c.policy.Elect(c.image, topic(), 0, false))
	if c.at().Leader != 4 {
		t.Errorf("%+v", c.at())
	}
}

// TestMovesElsewhere redirects a reassignment while the only complete replica is one that the first reassignment added.
// That replica stays until the new ones are in sync.
func TestMovesElsewhere(t *testing.T) {
	for _, x := range []struct {
		name string
		away bool
	}{{"it leads", false}, {"it is fenced", true}} {
		t.Run(x.name, func(t *testing.T) {
			c := newCluster(t, 5)
			c.do(c.policy.Reassign(c.image, c.image.Topics.Get("a"), 0, []int32{4, 2, 3}))
			_ = c.propose(1, 4)
			c.fence(1)
			_ = c.propose(4)
			c.policy.MinISR = func(*meta.Topic) int { return 1 }
			c.do(c.policy.Reconcile(c.image), nil)
			if x.away {
				c.fence(4)
			}
			c.do(c.policy.Reassign(c.image, c.image.Topics.Get("a"), 0, []int32{5, 2, 3}))
			if x.away {
				c.readyWithLog(4)
			}
			if c.at().Leader != 4 {
				t.Fatalf("%+v", c.at())
			}
			_ = c.propose(4, 5, 2, 3)
			if len(minus([]int32{5, 2, 3}, c.at().ISR)) > 0 {
				t.Errorf("%+v", c.at())
			}
		})
	}
}

// TestMovesEndWithoutTheirLeader: a leader that is being removed may fail before the transfer, or may have been added
// by a reassignment that is then canceled.
func TestMovesEndWithoutTheirLeader(t *testing.T) {
	c := newCluster(t, 5)
	topic := func() *meta.Topic { return c.image.Topics.Get("a") }
	c.do(c.policy.Reassign(c.image, topic(), 0, []int32{2, 3, 4}))
	_ = c.propose(1, 2, 3, 4)
	c.fence(1)
	if at := c.at(); at.Leader != 2 || !slices.Equal(at.Brokers, []int32{2, 3, 4}) || len(at.Adding)+len(at.Removing) > 0 {
		t.Fatalf("after the leader failed: %+v", at)
	}
	c.do(c.policy.Reassign(c.image, topic(), 0, []int32{5, 2}))
	_ = c.propose(2, 5, 3)
	c.fence(2)
	c.fence(3)
	if at := c.at(); at.Leader != 5 {
		t.Fatalf("%+v", at)
	}
	c.ready(2)
	_ = c.propose(5, 2)
	if at := c.at(); !slices.Equal(at.Brokers, []int32{5, 2}) || len(at.Removing) > 0 {
		t.Fatalf("%+v", at)
	}
	c.ready(3)
	c.do(c.policy.Reassign(c.image, topic(), 0, []int32{3, 4}))
	_ = c.propose(5, 3)
	c.do(c.policy.Elect(c.image, topic(), 0, false))
	for range 2 { // a repeat changes nothing
		c.do(c.policy.Reassign(c.image, topic(), 0, nil))
		if at := c.at(); at.Leader != 3 || !slices.Equal(at.Brokers, []int32{5, 2, 3}) || !slices.Equal(at.Removing, []int32{3}) {
			t.Fatalf("canceled, and the added leader has yet to transfer: %+v", at)
		}
	}
	_ = c.propose(3, 5, 2)
	c.do(c.policy.Elect(c.image, topic(), 0, false))
	if at := c.at(); at.Leader != 5 || !slices.Equal(at.Brokers, []int32{5, 2}) || len(at.Adding)+len(at.Removing) > 0 {
		t.Fatalf("%+v", at)
	}
}

func TestRegistrationsThatAreRefused(t *testing.T) {
	c := newCluster(t, 3)
	old := registration(2, 9, 9)
	stolen := registration(7, 0, 0)
	stolen.Directory = c.image.Registered[1].Directory
	weak := registration(8, 0, 0)
	weak.Features["metadata.version"] = meta.Range{Min: 1, Max: 2}
	mute := registration(8, 0, 0)
	mute.PeerListener = "nowhere"
	for _, x := range []struct {
		b    meta.Broker
		want error
	}{{old, ErrDuplicateBroker}, {stolen, ErrRegistration}, {weak, ErrFeatures}, {mute, ErrRegistration}} {
		if _, err := c.policy.Register(c.image, x.b, true); !errors.Is(err, x.want) {
			t.Errorf("%v, want %v", err, x.want)
		}
	}
	if changes, err := c.policy.Register(c.image, registration(1, 0, 0), true); err != nil || len(changes) > 0 {
		t.Errorf("the same incarnation again: %v, %d changes", err, len(changes))
	}
	none := func(*meta.Topic) int { return 0 }
	if _, err := c.policy.Unregister(c.image, 1, none); !errors.Is(err, ErrAlive) {
		t.Error(err)
	}
	c.fence(1)
	if _, err := c.policy.Unregister(c.image, 1, none); !errors.Is(err, ErrHasReplicas) {
		t.Error(err)
	}
}

// TestForgetAfterWiden drains a broker, and lets internal topics grow onto it again before it stops.
func TestForgetAfterWiden(t *testing.T) {
	own := func(*meta.Topic) int { return 3 }
	for _, x := range []struct {
		name string
		do   func(c *cluster)
		want error
	}{
		{"its replicas are in sync again", func(c *cluster) { c.do(nil, c.propose(1, 2, 3)) }, nil},
		{"its replicas were being added", func(*cluster) {}, nil},
		{"another replica lags", func(c *cluster) { c.fence(2) }, ErrHasReplicas},
	} {
		c := newCluster(t, 3)
		c.do(c.policy.Reassign(c.image, c.image.Topics.Get("a"), 0, []int32{1, 2}))
		if at := c.at(); !slices.Equal(at.Brokers, []int32{1, 2}) {
			t.Fatalf("%s: drained, and on %v", x.name, at.Brokers)
		}
		c.do(c.policy.IncreaseReplicationFactors(c.image, own), nil)
		if at := c.at(); !slices.Contains(at.Brokers, 3) {
			t.Fatalf("%s: not widened, but on %v", x.name, at.Brokers)
		}
		x.do(c)
		c.fence(3)
		changes, err := c.policy.Unregister(c.image, 3, own)
		if !errors.Is(err, x.want) {
			t.Errorf("%s: %v, want %v", x.name, err, x.want)
		}
		if err != nil {
			continue
		}
		c.do(changes, nil)
		if at := c.at(); c.image.Registered[3] != nil || slices.Contains(at.Brokers, 3) || len(at.Adding) > 0 || len(at.ISR) != 2 {
			t.Errorf("%s: unregistered, but the partition is %+v", x.name, at)
		}
	}
}

func TestPlaceSpreads(t *testing.T) {
	c := newCluster(t, 4)
	placed, err := c.policy.Place(c.image, &meta.Topic{}, 400, 2, 7)
	if err != nil {
		t.Fatal(err)
	}
	leaders, replicas := map[int32]int{}, map[int32]int{}
	for n, p := range placed {
		if int(p.Partition) != n || p.Brokers[0]%2 == p.Brokers[1]%2 {
			t.Fatalf("partition %d: %+v is in one rack", n, p)
		}
		leaders[p.Leader]++
		for _, b := range p.Brokers {
			replicas[b]++
		}
	}
	for id := range int32(4) {
		if n := leaders[id+1]; n < 99 || n > 101 {
			t.Errorf("broker %d leads %d of 400", id+1, n)
		}
		if n := replicas[id+1]; n < 190 || n > 210 {
			t.Errorf("broker %d has %d of 800 replicas", id+1, n)
		}
	}
	if _, err := c.policy.Place(c.image, &meta.Topic{}, 1, 5, 7); !errors.Is(err, ErrFactor) {
		t.Error(err)
	}
	c.fence(4)
	if placed, _ := c.policy.Place(c.image, &meta.Topic{}, 1, 4, 7); placed[0].Leader == 4 || len(placed[0].ISR) != 3 {
		t.Errorf("%+v", placed[0])
	}
}

// TestPlaceDuringShutdown: a broker in controlled shutdown gets a replica only if the factor needs it, and is not in sync.
func TestPlaceDuringShutdown(t *testing.T) {
	c := newCluster(t, 3)
	changes, _, err := c.policy.Leave(c.image, 2, c.image.Registered[2].Epoch)
	c.do(changes, err)
	for factor := 2; factor <= 3; factor++ {
		placed, err := c.policy.Place(c.image, &meta.Topic{}, 6, factor, 7)
		if err != nil {
			t.Fatalf("factor %d: %v", factor, err)
		}
		for _, p := range placed {
			if slices.Contains(p.Brokers, 2) != (factor == 3) || len(p.ISR) != 2 || slices.Contains(p.ISR, 2) {
				t.Errorf("factor %d: %+v", factor, p)
			}
		}
	}
}

// TestPlaceSpreadsEachTopic: a new broker gets its share of a new or growing topic, not all of it.
func TestPlaceSpreadsEachTopic(t *testing.T) {
	c := newCluster(t, 3)
	placed, err := c.policy.Place(c.image, &meta.Topic{}, 90, 3, 7)
	if err != nil {
		t.Fatal(err)
	}
	c.do(meta.NewTopic(meta.UUID{2}, "old", nil, placed...), nil)
	c.register(4, 0)
	c.ready(4)
	spread := func(what string, placed []meta.Placement, first int) {
		t.Helper()
		leaders, replicas := map[int32]int{}, map[int32]int{}
		for n, p := range placed {
			if int(p.Partition) != first+n {
				t.Errorf("%s: partition %d comes as %d", what, p.Partition, first+n)
			}
			leaders[p.Leader]++
			for _, b := range p.Brokers {
				replicas[b]++
			}
		}
		for id := int32(1); id <= 4; id++ {
			if leaders[id] != 2 || replicas[id] < 5 || replicas[id] > 7 {
				t.Errorf("%s: broker %d leads %d of 8 partitions, and has %d of 24 replicas", what, id, leaders[id], replicas[id])
			}
		}
	}
	if placed, err = c.policy.Place(c.image, &meta.Topic{}, 8, 3, 7); err != nil {
		t.Fatal(err)
	}
	spread("a new topic", placed, 0)
	c.do(meta.NewTopic(meta.UUID{3}, "new", nil, placed...), nil)
	if placed, err = c.policy.Place(c.image, c.image.ByID.Get(meta.UUID{3}), 8, 3, 7); err != nil {
		t.Fatal(err)
	}
	spread("one that grows", placed, 8)
}

// TestAlive: a session expires after the timeout, or at once on exit. A pause of the controller does not count.
func TestAlive(t *testing.T) {
	c := newCluster(t, 3)
	a, now := Alive{Session: 9 * time.Second}, time.Unix(1e9, 0)
	silent := func(when string, want ...int32) {
		t.Helper()
		if s := a.Silent(c.image, now); !slices.Equal(s, want) {
			t.Errorf("%s: expired %v, want %v", when, s, want)
		}
	}
	silent("a new controller")
	runs := func(seconds int) {
		t.Helper()
		for range seconds {
			now = now.Add(time.Second)
			a.Heard(1, now)
		}
	}
	runs(8)
	a.ReportExited(2)
	silent("a broker has exited", 2)
	c.fence(2)
	now = now.Add(time.Minute) // the controller is paused
	silent("after a pause")
	runs(2)
	silent("another broker is silent", 3)
}

// TestAliveAfterElection: only the previous controller's session continues into the new term.
func TestAliveAfterElection(t *testing.T) {
	c, began := newCluster(t, 3), time.Unix(1e9, 0)
	at := func(second int) time.Time { return began.Add(time.Duration(second) * time.Second) }
	for name, x := range map[string]struct {
		before func(a *Alive)
		want   []int32
	}{
		"it was silent for a session":              {func(a *Alive) { a.Observe(2, true, at(0)); a.Observe(3, false, at(9)) }, []int32{2}},
		"it was silent for less":                   {func(a *Alive) { a.Observe(2, true, at(2)) }, nil},
		"it has voted since":                       {func(a *Alive) { a.Observe(2, true, at(0)); a.Observe(2, false, at(9)) }, nil},
		"another broker was controller since":      {func(a *Alive) { a.Observe(2, true, at(0)); a.Observe(3, true, at(9)) }, nil},
		"the silent broker was not the controller": {func(a *Alive) { a.Observe(2, false, at(0)) }, nil},
		"this broker was controller since":         {func(a *Alive) { a.Observe(2, true, at(0)); a.Begin(at(1)) }, nil},
	} {
		a := Alive{Session: 9 * time.Second}
		x.before(&a)
		a.Begin(at(10))
		if got := a.Silent(c.image, at(10)); !slices.Equal(got, x.want) {
			t.Errorf("%s: expired %v, want %v", name, got, x.want)
		}
	}
}

// A survey right after the controller's first check of the sessions must ask the brokers that have just responded.
func TestResponsesBeforeTheFirstCheckCount(t *testing.T) {
	c, now := newCluster(t, 3), time.Unix(1e9, 0)
	s := NewSessions(1, 9*time.Second)
	s.Contact(3, false, true, now.Add(-time.Minute)) // in an earlier term
	for ago := time.Minute; ago >= 0; ago -= time.Second {
		s.Contact(2, false, true, now.Add(-ago))
	}
	s.Expired(c.image, 5, func(int32) bool { return false }, now)
	if recent, old := s.Asks(c.image, 2, now), s.Asks(c.image, 3, now); !recent || old {
		t.Errorf("the survey asks broker 2: %t, and broker 3: %t", recent, old)
	}
}

// TestResponds: an election gives every broker a session, but is no reason to unfence one.
func TestResponds(t *testing.T) {
	c, now := newCluster(t, 3), time.Unix(1e9, 0)
	a := Alive{Session: 9 * time.Second}
	a.Heard(3, now)
	a.Observe(2, true, now)
	a.Begin(now)
	a.Silent(c.image, now)
	for _, id := range []int32{2, 3} {
		if !a.Is(id, now) || a.Responds(id, now) {
			t.Errorf("broker %d after the election: session %t, responds %t", id, a.Is(id, now), a.Responds(id, now))
		}
		a.Heard(id, now)
		if !a.Responds(id, now) || a.Responds(id, now.Add(time.Minute)) {
			t.Errorf("broker %d must count as responding until its session expires", id)
		}
	}
}

// TestInvariants lets brokers start, fail, lose their disks and propose ISRs in any order (C1 to C5). A model tracks
// which disks have all committed records.
func TestInvariants(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := newCluster(t, 4)
		life := byte(1)
		whole, lost := map[int32]bool{1: true, 2: true, 3: true}, false // a disk, in this step
		check := func(before meta.Replicas) {
			at := c.at()
			if at.Epoch < before.Epoch || at.PartitionEpoch < before.PartitionEpoch ||
				!at.Equal(before) && at.PartitionEpoch == before.PartitionEpoch || at.Leader != before.Leader && at.Epoch == before.Epoch {
				t.Fatalf("C4, C5: %+v became %+v", before, at)
			}
			for _, b := range append(slices.Clone(at.ISR), at.Eligible...) {
				if !slices.Contains(at.Brokers, b) || !whole[b] {
					t.Fatalf("C1, C3: %+v; only %v have all committed records", at, whole)
				}
			}
			if len(before.ISR)+len(before.Eligible) > 0 && len(at.ISR)+len(at.Eligible) == 0 && !lost {
				t.Fatalf("C1: no replica is eligible any more: %+v became %+v", before, at)
			}
			for b := range whole { // a removed replica deletes its log
				whole[b] = whole[b] && slices.Contains(at.Brokers, b)
			}
			for _, b := range at.ISR {
				if r := c.image.Registered[b]; r.Fenced || r.ShuttingDown || slices.Contains(at.Eligible, b) {
					t.Fatalf("C2, C3: %+v with %+v", at, r)
				}
			}
			if at.Leader != meta.NoBroker && !slices.Contains(at.ISR, at.Leader) || at.Leader == meta.NoBroker && len(at.ISR) > 0 {
				t.Fatalf("C3: %+v", at)
			}
			if len(at.ISR) >= 2 { // the others lack what is written now
				for b := range whole {
					whole[b] = slices.Contains(at.ISR, b)
				}
			}
		}
		t.Repeat(map[string]func(*rapid.T){
			"": func(*rapid.T) {},
			"broker": func(t *rapid.T) {
				id, before := rapid.Int32Range(1, 4).Draw(t, "id"), c.at()
				switch rapid.IntRange(0, 6).Draw(t, "what") {
				case 6:
					c.reportOffline(id)
				case 0:
					c.fence(id)
				case 1:
					life++
					b := registration(id, life, 0)
					b.Directory = c.image.Registered[id].Directory
					c.do(c.policy.Register(c.image, b, false))
				case 2, 3:
					c.ready(id)
				case 4:
					life++
					whole[id], lost = false, true
					c.do(c.policy.Register(c.image, registration(id, life, life), false))
				case 5:
					changes, _, err := c.policy.Leave(c.image, id, c.image.Registered[id].Epoch)
					c.do(changes, err)
				}
				check(before)
				lost = false
			},
			"move": func(t *rapid.T) {
				before := c.at()
				to := rapid.Permutation([]int32{1, 2, 3, 4}).Draw(t, "to")[:rapid.IntRange(0, 3).Draw(t, "replicas")]
				if len(to) == 0 {
					to = nil
				}
				changes, err := c.policy.Reassign(c.image, c.image.Topics.Get("a"), 0, to)
				if to == nil && err != nil {
					return
				}
				c.do(changes, err)
				check(before)
			},
			"propose": func(t *rapid.T) {
				before := c.at()
				if before.Leader == meta.NoBroker {
					return
				}
				isr := []int32{before.Leader}
				for _, b := range before.Brokers {
					if b != before.Leader && rapid.Bool().Draw(t, "in") {
						isr = append(isr, b)
					}
				}
				old := map[int32]bool{}
				for b, w := range whole {
					old[b] = w
				}
				for _, b := range isr {
					whole[b] = true // the leader has verified it
				}
				if c.propose(isr...) != nil {
					whole = old
				}
				check(before)
			},
		})
	})
}

// TestSurrender: a broker gives up a corrupt replica only if enough others are in sync, and rejoins in a new epoch.
func TestSurrender(t *testing.T) {
	c := newCluster(t, 3)
	at := func() meta.Replicas { return c.image.ByID.Get(meta.UUID{1}).Replicas.At(0) }
	term := func() []Leadership { return []Leadership{LeadershipOf(Partition{Topic: meta.UUID{1}}, at())} }
	surrender := func(id int32) {
		c.do(c.policy.LeaveISR(c.image, id, c.image.Registered[id].Epoch, term()))
	}
	was, leader := at(), at().Leader
	surrender(leader)
	if now := at(); now.Leader == leader || slices.Contains(now.ISR, leader) || slices.Contains(now.Eligible, leader) ||
		now.Epoch <= was.Epoch {
		t.Errorf("%+v after %+v", now, was)
	}
	left := at()
	surrender(left.Leader) // only one other replica is in sync, and min ISR is two
	if now := at(); !now.Equal(left) {
		t.Errorf("%+v after %+v", now, left)
	}
}

// TestResignLate: a leader's resignation expires with the partition's next change.
func TestResignLate(t *testing.T) {
	c := newCluster(t, 3)
	leader, epoch := c.at().Leader, c.image.Registered[c.at().Leader].Epoch
	term := LeadershipOf(Partition{Topic: meta.UUID{1}}, c.at())
	if err := c.propose(c.at().ISR...); err != nil { // the leader got no response, and resumes
		t.Fatal(err)
	}
	c.do(c.policy.Resign(c.image, leader, epoch, []Leadership{term}))
	if c.at().Leader != leader {
		t.Errorf("%+v: want the same leader", c.at())
	}
	c.do(c.policy.LeaveISR(c.image, leader, epoch, []Leadership{term}))
	if c.at().Leader != leader {
		t.Errorf("%+v: want the same leader", c.at())
	}
	term.Until = 0 // older brokers omit it
	c.do(c.policy.Resign(c.image, leader, epoch, []Leadership{term}))
	if c.at().Leader == leader {
		t.Errorf("%+v: want another leader", c.at())
	}
}

// TestLeadersComeBackBesideALostPartition: an offline partition does not block preferred elections of others.
func TestLeadersComeBackBesideALostPartition(t *testing.T) {
	c := newCluster(t, 5)
	c.do(meta.NewTopic(meta.UUID{2}, "lost", nil, Assigned(c.image, 0, []int32{4, 5, 1})), nil)
	c.fence(1) // so that it lacks the next writes
	c.ready(1)
	c.fence(4, 5)
	if at := c.image.ByID.Get(meta.UUID{2}).Replicas.At(0); at.Leader != meta.NoBroker {
		t.Fatalf("%+v", at)
	}
	if err := c.propose(2, 3, 1); err != nil {
		t.Fatal(err)
	}
	if astray := c.policy.Imbalanced(c.image, 10); len(astray) != 1 {
		t.Errorf("imbalanced: %v; %s", astray, c.describe())
	}
}

// TestHalfADecision: a decision about a broker with many partitions spans several entries. If the controller fails
// between them, the next one completes it.
func TestHalfADecision(t *testing.T) {
	c := newCluster(t, 3)
	half := func(all []meta.Change) {
		t.Helper()
		if len(all) != 2 {
			t.Fatalf("%d changes", len(all))
		}
		c.do(all[:1], nil)
	}
	half(c.policy.Fence(c.image, 1))
	c.fence(1)
	if at := c.at(); at.Leader != 2 || !c.image.Registered[1].Fenced {
		t.Errorf("broker 1 is fenced and still leads: %+v", at)
	}
	c.fence(3, 2)
	back, err := c.reporting(2).Ready(c.image, 2, c.image.Registered[2].Epoch)
	if err != nil {
		t.Fatal(err)
	}
	half(back)
	c.fence(2)
	c.do(c.policy.Reconcile(c.image), nil)
	if at := c.at(); at.Leader != meta.NoBroker {
		t.Errorf("broker 2 was elected and is fenced: %+v", at)
	}
	c.readyWithLog(2)
	if c.at().Leader != 2 {
		t.Errorf("broker 2 is back, and does not lead: %+v", c.at())
	}
}
