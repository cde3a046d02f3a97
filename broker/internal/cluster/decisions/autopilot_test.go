package decisions

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/placement"
)

const (
	testDelay = 100 * time.Second
	gib       = int64(1) << 30
)

// piloted is a cluster with an Autopilot, a clock and disks. A copy takes one step.
type piloted struct {
	cluster
	*testing.T
	pilot     Autopilot
	now       time.Time
	mode      AutopilotMode
	cancelled time.Time

	disks   map[int32]int64 // their sizes; unknown if absent
	size    int64           // of each replica
	silent  int32           // a broker that does not report its disk
	copying bool            // no replica catches up
	stuck   []int32         // live brokers that stay out of the ISRs
	lag     int64           // their offsets behind the leaders; negative: they do not report it
	started []Move
}

// newPiloted has a broker for each letter of racks, numbered from 1.
func newPiloted(t *testing.T, racks string) *piloted {
	c := &piloted{T: t, now: time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC), mode: AutopilotAll, disks: map[int32]int64{}, size: gib}
	c.cluster = cluster{t: t, image: &meta.Image{}, policy: Policy{
		MinISR: func(*meta.Topic) int { return 2 }, Unclean: func(*meta.Topic) bool { return false },
		Autopilot: func() AutopilotSettings { return AutopilotSettings{Mode: c.mode, Delay: testDelay} },
	}}
	c.do([]meta.Change{meta.SetLevel(meta.AutopilotVersion, 1)}, nil)
	for n, rack := range racks {
		c.join(int32(n+1), string(rack))
	}
	return c
}

// join starts or restarts a broker.
func (c *piloted) join(id int32, rack string) {
	b := registration(id, byte(c.image.Index()), 0)
	b.Rack = rack
	c.do(c.policy.Register(c.image, b, false))
	c.readyWithLog(id)
}

// topic creates a topic whose partitions are all on some brokers, or where the controller places three replicas.
func (c *piloted) topic(name string, partitions int, on ...int32) *piloted {
	var placed []meta.Placement
	if len(on) == 0 {
		placed, _ = c.policy.Place(c.image, &meta.Topic{Name: name}, partitions, 3, 1)
	}
	for n := len(placed); n < partitions; n++ {
		placed = append(placed, Assigned(c.image, int32(n), on))
	}
	c.do(meta.NewTopic(meta.UUID{name[0]}, name, nil, placed...), nil)
	return c
}

// strand restarts brokers, which then stay out of the ISRs.
func (c *piloted) strand(ids ...int32) {
	c.stuck = ids
	for _, id := range ids {
		c.join(id, "a")
	}
}

// failOver starts the autopilot of a new controller, which has received the clocks at some time.
func (c *piloted) failOver(received time.Time) {
	h := Handover{c.pilot.Clocks(), received}
	c.pilot = Autopilot{}
	c.pilot.Resume(h.At(c.now, testDelay))
}

// request reassigns all partitions of a topic as a client does. No brokers cancel.
func (c *piloted) request(explicit bool, topic string, to ...int32) {
	t, targets := c.image.Topics.Get(topic), map[Partition][]int32{}
	var changes []meta.Change
	for n := range int32(t.Replicas.Len()) {
		moved, err := c.policy.Reassign(c.image, t, n, to)
		if err != nil {
			c.Fatal(err)
		}
		changes, targets[Partition{t.ID, n}] = append(changes, moved...), to
	}
	c.apply(append(RecordRequest(c.image, targets, explicit), changes...))
}

func (c *piloted) observation() Observation {
	disks := map[int32]Disk{}
	for id, b := range c.image.Registered {
		if b.Fenced || id == c.silent {
			continue
		}
		d := Disk{Total: c.disks[id], Sizes: map[Partition]int64{}}
		if c.lag >= 0 {
			d.Ends = map[Partition]int64{}
		}
		for t := range c.image.Topics.Values() {
			for n, at := range t.Replicas.All() {
				if slices.Contains(at.ISR, id) || c.image.Demoted(id) && slices.Contains(at.Brokers, id) {
					d.Sizes[Partition{t.ID, int32(n)}], d.Used = c.size, d.Used+c.size
				}
				if d.Ends != nil && slices.Contains(at.ISR, id) {
					d.Ends[Partition{t.ID, int32(n)}] = c.lag
				}
			}
		}
		disks[id] = d
	}
	return Observation{Image: c.image, Now: c.now, Disks: disks, Cancelled: c.cancelled}
}

// run advances the clock in steps of two seconds, and returns how many moves have started.
func (c *piloted) run(d time.Duration) int {
	before := len(c.started)
	for end := c.now.Add(d); c.now.Before(end); c.now = c.now.Add(2 * time.Second) {
		if !c.copying {
			c.catchUp()
		}
		if o := c.observation(); c.pilot.Observe(c.policy, o) {
			changes, started := c.pilot.Plan(c.policy, o).Commit(c.policy, c.image)
			c.started = append(c.started, started...)
			c.apply(changes)
		}
	}
	return len(c.started) - before
}

func (c *piloted) apply(changes []meta.Change) {
	if len(changes) > 0 {
		c.do(changes, nil)
	}
}

// catchUp puts the live replicas into their ISRs, and transfers the leadership that reassignments remove.
func (c *piloted) catchUp() {
	all := c.policy.on(c.image)
	for t := range c.image.Topics.Values() {
		for n, at := range t.Replicas.All() {
			if at.Leader == meta.NoBroker {
				continue
			}
			at.ISR = slices.Clone(at.Brokers)
			if !moving(at) { // the demoted brokers stay out
				at.ISR = minus(at.ISR, minus(c.image.DemotedBrokers(), t.Replicas.At(n).ISR))
			}
			at.ISR = minus(at.ISR, c.stuck)
			if slices.Contains(at.Removing, at.Leader) {
				at.Leader = at.Brokers[0]
			}
			if slices.ContainsFunc(minus(at.ISR, t.Replicas.At(n).ISR), all.alive) || moving(at) {
				all.set(t, int32(n), at)
			}
		}
	}
	c.apply(all.changes())
}

func (c *piloted) wantStatus(state State, detail string) {
	c.Helper()
	if s := c.pilot.Status(); s.State != state || !strings.Contains(s.Detail, detail) {
		c.Fatalf("the status is %+v, want %s with %q", s, state, detail)
	}
}

func (c *piloted) wantNoMoves(d time.Duration) {
	c.Helper()
	if n := c.run(d); n > 0 {
		c.Fatalf("%d moves start, such as %+v", n, c.started[len(c.started)-1])
	}
}

func (c *piloted) wantReplicas(id int32, least, most int) {
	c.Helper()
	if n := c.image.ReplicasOn(id); n < least || n > most {
		c.Fatalf("broker %d has %d replicas, want %d to %d; status %+v", id, n, least, most, c.pilot.Status())
	}
}

func TestAutopilot(t *testing.T) {
	const almost, past = testDelay - 4*time.Second, testDelay + 30*time.Second
	for name, scenario := range map[string]func(t *testing.T){
		"a dead broker is replaced after the delay, and refilled after it returns": func(t *testing.T) {
			c := newPiloted(t, "aaaaa").topic("t", 30)
			c.fence(5)
			c.wantNoMoves(almost)
			c.wantStatus(Waiting, "broker 5 is down, and its replicas are replaced from 2000-01-01T00:01:40Z, where another broker can take them")
			c.run(6 * time.Second)
			c.wantStatus(Moving, "18 partitions because broker 5 is down")
			c.run(past)
			c.wantReplicas(5, 0, 0)
			c.wantStatus(Idle, "")
			c.ready(5) // in the same epoch, as after a network partition
			c.wantNoMoves(almost)
			c.run(past)
			c.wantReplicas(5, 18, 18)
			c.wantNoMoves(3 * testDelay)
		},
		"a rolling restart moves no replica": func(t *testing.T) {
			c := newPiloted(t, "abcab").topic("t", 30)
			for id, rack := range "abcab" {
				c.fence(int32(id + 1))
				c.wantNoMoves(almost)
				c.join(int32(id+1), string(rack))
			}
			c.wantNoMoves(3 * testDelay)
		},
		"a crash loop is healed, although the broker rejoins its ISRs each time": func(t *testing.T) {
			c := newPiloted(t, "aaaa").topic("t", 8)
			c.fence(4)
			c.wantNoMoves(70 * time.Second)
			c.join(4, "a")
			c.wantNoMoves(10 * time.Second)
			c.fence(4)
			c.wantNoMoves(36 * time.Second)
			c.run(10 * time.Second)
			c.wantReplicas(4, 0, 0)
		},
		"restarts do not add up while the replicas are in sync for most of the time": func(t *testing.T) {
			c := newPiloted(t, "aaaa").topic("t", 8)
			for range 10 {
				c.fence(4)
				c.wantNoMoves(40 * time.Second)
				c.join(4, "a")
				c.wantNoMoves(50 * time.Second)
			}
		},
		"a new controller continues the clocks, also after its election has made an outage": func(t *testing.T) {
			c := newPiloted(t, "aaaa").topic("t", 8)
			c.fence(4)
			c.wantNoMoves(almost)
			c.fence(1)
			c.failOver(c.now)
			c.wantNoMoves(20 * time.Second)
			c.join(1, "a")
			c.run(12 * time.Second)
			c.wantReplicas(4, 0, 0)
			c.wantReplicas(1, 8, 8)
		},
		"a new controller with outdated clocks takes no broker for dead (Redpanda 5894)": func(t *testing.T) {
			c := newPiloted(t, "aaaaa").topic("t", 5)
			c.fence(5)
			c.wantNoMoves(almost)
			c.failOver(c.now.Add(-testDelay))
			c.wantNoMoves(almost)
			c.run(past)
			c.wantReplicas(5, 0, 0)
		},
		"a live replica is replaced once it stops catching up, and its broker is not refilled": func(t *testing.T) {
			c := newPiloted(t, "aaaa").topic("t", 8)
			c.strand(4)
			for c.lag = 1000; c.lag > 700; c.lag-- {
				c.wantNoMoves(time.Second)
			}
			c.wantStatus(Idle, "")
			c.wantNoMoves(almost)
			c.wantStatus(Waiting, "broker 4 is not catching up")
			c.run(past)
			c.wantNoMoves(3 * testDelay)
			c.wantReplicas(4, 0, 0)
		},
		"a broker that returns late keeps the replicas that it still has, if it catches up": func(t *testing.T) {
			c := newPiloted(t, "aaaa").topic("t", 8)
			c.mode = AutopilotOff
			c.fence(4)
			c.run(2 * testDelay)
			c.mode = AutopilotAll
			c.strand(4)
			for c.lag = 1000; c.lag > 900; c.lag-- {
				c.wantNoMoves(time.Second)
			}
		},
		"a live replica stays if it conflicts, its leader may be the cause, or its lag is unknown": func(t *testing.T) {
			for _, spoil := range []func(c *piloted){
				func(c *piloted) {
					c.policy.Reported.Conflicts = map[Replica]bool{{Partition{meta.UUID{'t'}, 0}, 3}: true}
				},
				func(c *piloted) { c.strand(2, 3) },
				func(c *piloted) { c.lag = -1 },
			} {
				c := newPiloted(t, "aaaaa").topic("t", 1, 1, 2, 3)
				c.strand(3)
				spoil(c)
				c.wantNoMoves(3 * testDelay)
			}
		},
		"two replicas that do not catch up never replace each other": func(t *testing.T) {
			c := newPiloted(t, "aaaaa").topic("t", 1, 1, 2, 3, 4)
			c.strand(3, 4)
			if n := c.run(5 * testDelay); n != 1 {
				t.Fatalf("%+v", c.started)
			}
			c.wantStatus(Blocked, "broker 4 is not catching up, but no other broker")
		},
		"a demoted broker's replicas are replaced, even those that an ISR needs": func(t *testing.T) {
			c := newPiloted(t, "aaaa").topic("t", 6, 1, 2, 3).topic("u", 2, 1, 3)
			c.mode = AutopilotHeal
			c.demote(3)
			c.wantNoMoves(almost)
			c.wantStatus(Waiting, "broker 3 is demoted, and its replicas are replaced from")
			c.run(past)
			c.wantReplicas(3, 0, 0)
			c.wantNoMoves(3 * testDelay)
		},
		"a client's placement stays, and a broker that it has emptied stays empty, until they are released": func(t *testing.T) {
			c := newPiloted(t, "aaaa").topic("t", 12, 1, 2, 4).topic("u", 12, 1, 2, 3)
			c.request(true, "t", 1, 2, 3)
			c.join(4, "a")
			c.pilot = Autopilot{}
			c.wantNoMoves(3 * testDelay)
			c.apply(c.image.SetEmptied(nil))
			c.run(3 * testDelay)
			c.wantReplicas(4, 9, 9)
			if slices.ContainsFunc(c.started, func(m Move) bool { return m.TopicName == "t" }) {
				t.Fatalf("%+v", c.started)
			}
		},
		"healing changes a pinned topic, and uses an emptied broker last": func(t *testing.T) {
			for racks, want := range map[string]int{"aaaa": 6, "aaaaa": 0} {
				c := newPiloted(t, racks).topic("t", 6, 1, 2, 4)
				c.request(true, "t", 1, 2, 3)
				c.fence(3)
				c.run(past)
				c.wantReplicas(3, 0, 0)
				c.wantReplicas(4, want, want)
			}
		},
		"nothing moves for racks while a broker has none": func(t *testing.T) {
			c := newPiloted(t, "ababab").topic("t", 24)
			c.join(6, "")
			c.wantNoMoves(3 * testDelay)
			c.topic("u", 24).wantReplicas(6, 20, 26)
			c.topic("v", 1, 1, 3, 5).wantNoMoves(3 * testDelay)
			c.wantStatus(Waiting, "broker 6 has no broker.rack, so nothing moves for racks")
			c.fence(6)
			c.run(past)
			c.wantReplicas(6, 0, 0)
		},
		"a mistyped rack attracts no more than a third above the mean, also by healing": func(t *testing.T) {
			c := newPiloted(t, "ababab").topic("t", 24)
			c.join(6, "B")
			c.run(3 * testDelay)
			c.wantReplicas(6, 16, 16)
			c.wantStatus(Blocked, "the brokers there have their share")
			c.fence(1)
			c.run(3 * testDelay)
			c.wantReplicas(1, 0, 0)
			c.wantReplicas(6, 16, 20)
		},
		"the target dies during a move (Redpanda 5330)": func(t *testing.T) {
			c := newPiloted(t, "aaaaaaa").topic("t", 1, 1, 2, 3).topic("u", 1, 5, 6, 7)
			c.mode, c.copying = AutopilotHeal, true
			c.fence(3)
			c.run(testDelay + 4*time.Second)
			c.fence(4)
			c.wantNoMoves(almost)
			c.copying = false
			c.run(past)
			if got := c.image.Topics.Get("t").Replicas.At(0); !slices.Equal(got.Brokers, []int32{1, 2, 5}) || len(c.started) != 2 {
				t.Fatalf("%+v after %+v", got, c.started)
			}
		},
		"many brokers fail together (Cruise Control 1138)": func(t *testing.T) {
			c := newPiloted(t, "aaaaaa").topic("t", 12)
			c.fence(4, 5, 6)
			c.wantNoMoves(2 * testDelay)
			c.wantStatus(Blocked, "3 of the 6 brokers that hold replicas are down")
			c.ready(4)
			c.wantNoMoves(almost) // the others may be about to return too
			c.run(past)
			c.wantReplicas(5, 0, 0)
			c.wantReplicas(6, 0, 0)
		},
		"a lost rack is waited for": func(t *testing.T) {
			c := newPiloted(t, "aabbc").topic("t", 6)
			c.fence(5)
			c.wantNoMoves(2 * testDelay)
			c.wantStatus(Blocked, "broker 5 is down, but a replica elsewhere would leave fewer racks")
			c.join(6, "c")
			c.run(10 * time.Second)
			c.wantReplicas(6, 6, 6)
		},
		"three brokers have no spare": func(t *testing.T) {
			c := newPiloted(t, "aaa").topic("t", 3)
			c.fence(3)
			c.wantNoMoves(past)
			c.wantStatus(Blocked, "no other broker can take a replica; add or uncordon one (t-0 and 2 more)")
			c.ready(3)
			c.wantNoMoves(4 * time.Second)
			c.wantStatus(Idle, "")
		},
		"a partition without a leader blocks no other": func(t *testing.T) {
			c := newPiloted(t, "aaaaa").topic("t", 10).topic("single", 1, 5)
			c.fence(5)
			c.run(past)
			c.wantReplicas(5, 1, 1)
			c.wantStatus(Blocked, "there is no leader to copy from")
		},
		"the partitions with the fewest live replicas go first, in batches": func(t *testing.T) {
			c := newPiloted(t, "aaaaa").topic("a", 50, 1, 2, 4).topic("b", 10, 1, 4, 5)
			c.do([]meta.Change{meta.SetBrokerSettings(2, map[string]string{meta.CordonSetting: "*"})}, nil)
			c.topic("c", 1, 1, 2, 3).fence(4, 5)
			c.copying = true
			if c.run(past) != placement.MovesPerBroker || c.started[9].TopicName != "b" {
				t.Fatalf("%+v", c.started)
			}
		},
		"a reassignment that does not advance is reported": func(t *testing.T) {
			c := newPiloted(t, "aaaa").topic("t", 1, 1, 2, 3)
			c.report(corrupt, 1, 2, 3, 4)
			c.mode, c.copying = AutopilotHeal, true
			c.fence(3)
			c.run(testDelay + past)
			c.wantStatus(Blocked, "broker 4 does not catch up")
			c.copying = false
			c.run(past)
			c.wantStatus(Blocked, "the old replicas stay until the new ones are verified")
			c.wantReplicas(3, 1, 1)
		},
		"off stops everything, and the failure is healed afterwards (Redpanda 26282, Cruise Control 2269)": func(t *testing.T) {
			c := newPiloted(t, "aaaaa").topic("t", 30)
			c.mode = AutopilotOff
			c.join(6, "a")
			c.fence(5)
			c.wantNoMoves(3 * testDelay)
			c.wantStatus(Off, "it would reassign 18 partitions because broker 5 is down. It only reports, because autopilot.mode is off")
			c.mode = AutopilotAll
			c.run(10 * time.Second)
			c.wantReplicas(5, 0, 0)
		},
		"an upgraded cluster only reports": func(t *testing.T) {
			c := newPiloted(t, "aaaaa").topic("t", 30)
			c.do([]meta.Change{meta.SetLevel(meta.AutopilotVersion, 0)}, nil)
			c.join(6, "a")
			c.wantNoMoves(3 * testDelay)
			c.wantStatus(Off, "because broker 6 has less than its share of the replicas. It only reports, because autopilot.version is 0")
		},
		"a cancellation pauses it": func(t *testing.T) {
			c := newPiloted(t, "aaaaa").topic("t", 5)
			c.fence(5)
			c.wantNoMoves(almost)
			c.cancelled = c.now
			c.wantNoMoves(almost)
			c.wantStatus(Waiting, "a reassignment was cancelled")
			c.run(10 * time.Second)
			c.wantReplicas(5, 0, 0)
		},
		"a new broker gets its share of replicas and leaders, once": func(t *testing.T) {
			c := newPiloted(t, "aaaaa").topic("t", 120)
			c.join(6, "a")
			c.wantNoMoves(almost)
			c.run(past)
			c.wantReplicas(6, 60, 60)
			if c.image.ReplicaCounts[6].Preferred != 20 {
				t.Fatalf("%+v", c.image.ReplicaCounts)
			}
			c.topic("u", 100, 1, 2, 3).topic("v", 100, 3, 4, 5)
			c.wantNoMoves(3 * testDelay)
		},
		"heal and autopilot.balance=false keep a placement": func(t *testing.T) {
			c := newPiloted(t, "aaaa").topic("t", 12, 1, 2, 3)
			c.mode = AutopilotHeal
			c.wantNoMoves(past)
			c.mode = AutopilotAll
			c.do([]meta.Change{meta.SetTopicSettings(meta.UUID{'t'}, map[string]string{BalanceKey: "false"})}, nil)
			c.wantNoMoves(past)
			c.fence(3)
			c.run(past)
			c.wantReplicas(4, 12, 12)
		},
		"a demoted or silent broker looks underused, and receives nothing (AutoMQ 1120)": func(t *testing.T) {
			c := newPiloted(t, "aaaaaa").topic("t", 12, 1, 2, 3).topic("u", 12, 1, 2, 4)
			c.do(c.image.SetDemotion(5, meta.ManualDemotion), nil)
			c.silent = 6
			c.fence(4)
			c.run(3 * testDelay)
			for _, id := range []int32{4, 5, 6} {
				c.wantReplicas(id, 0, 0)
			}
		},
		"partitions spread to a new rack": func(t *testing.T) {
			c := newPiloted(t, "aabb").topic("t", 4)
			c.join(5, "c")
			c.run(past)
			c.wantReplicas(5, 4, 4)
		},
		"a full disk is relieved while another broker restarts (Redpanda 12069)": func(t *testing.T) {
			c := newPiloted(t, "aaaaaa").topic("t", 18, 1, 2, 3).topic("u", 18, 4, 5, 6)
			c.disks[1] = 20 * gib
			c.fence(6)
			c.wantNoMoves(testDelay/10 - 2*time.Second)
			c.run(20 * time.Second)
			c.wantReplicas(1, 14, 15)
		},
		"a disk is relieved although it is so full that it has left the ISRs": func(t *testing.T) {
			c := newPiloted(t, "aaaaa").topic("t", 18, 2, 3, 1)
			o := c.observation()
			o.Disks[1] = Disk{Total: 18 * gib, Used: 18 * gib, Sizes: o.Disks[1].Sizes}
			c.fence(1)
			c.ready(1)
			o.Image = c.image
			c.pilot.Observe(c.policy, o)
			o.Now = o.Now.Add(testDelay / 10)
			moves := c.pilot.Plan(c.policy, o).Moves
			if len(moves) != 5 || slices.ContainsFunc(moves, func(m Move) bool { return slices.Contains(m.To, 1) }) {
				t.Fatalf("%+v", moves)
			}
		},
		"a full disk is relieved while a broker is demoted, also the demoted one's": func(t *testing.T) {
			for _, full := range []int32{1, 3} {
				c := newPiloted(t, "aaaaa").topic("t", 18, 1, 2, 3)
				c.fence(3)
				c.demote(3)
				c.ready(3)
				c.disks[full] = 20 * gib
				c.run(testDelay / 2)
				c.wantReplicas(full, 14, 15)
			}
		},
		"a new broker is filled while another is demoted": func(t *testing.T) {
			c := newPiloted(t, "aaaa").topic("t", 12, 1, 2, 3)
			c.run(testDelay / 2)
			c.demote(3)
			c.run(almost)
			c.wantReplicas(4, 8, 8)
		},
		"a demoted broker replaces a dead one only if no other can": func(t *testing.T) {
			for racks, want := range map[string]int{"aaaa": 6, "aaaaa": 0} {
				c := newPiloted(t, racks).topic("t", 6, 1, 2, 4)
				c.demote(3)
				c.fence(4)
				c.run(past)
				c.wantReplicas(4, 0, 0)
				c.wantReplicas(3, want, want)
			}
			c := newPiloted(t, "abcca").topic("t", 6, 1, 2, 4)
			c.demote(3)
			c.fence(4)
			c.wantNoMoves(past)
			c.wantStatus(Blocked, "broker 3 gets none while it is demoted")
		},
		"a new broker is filled once the replicas are in sync": func(t *testing.T) {
			c := newPiloted(t, "aaaa").topic("t", 12, 1, 2, 3)
			c.fence(3)
			c.ready(3)
			c.copying, c.lag = true, -1
			c.wantNoMoves(past)
			c.wantStatus(Waiting, "it balances when the replicas are in sync")
			c.copying = false
			c.run(past)
			for id := range int32(4) {
				c.wantReplicas(id+1, 9, 9)
			}
		},
		"moves in progress and stale sizes cause no overshoot (Redpanda 5839, 29241)": func(t *testing.T) {
			c := newPiloted(t, "aaaaa").topic("t", 18, 1, 2, 3).topic("u", 12, 3, 4, 5)
			c.disks[1], c.copying = 21*gib, true
			stale := c.observation().Disks
			planned := c.run(almost)
			c.catchUp()
			o := c.observation()
			o.Disks = stale // the removed replicas are not deleted yet
			if more := c.pilot.Plan(c.policy, o); planned != 3 || !more.Empty() {
				t.Fatalf("%d moves, and then %+v", planned, more.Moves)
			}
		},
		"a disk at the limit causes no moves back and forth (Redpanda 5884)": func(t *testing.T) {
			c := newPiloted(t, "aaaaa").topic("t", 30)
			c.disks[5] = 20 * gib
			for wave := range 6 {
				c.size = gib * int64(12-4*(wave%2)) / 10
				if n := c.run(2 * testDelay); (n > 0) != (wave == 0) {
					t.Fatalf("%d moves in wave %d", n, wave)
				}
			}
		},
		"nor does a rack's only disk (Redpanda 15270)": func(t *testing.T) {
			c := newPiloted(t, "aabbc").topic("t", 18)
			c.disks[5] = 20 * gib
			c.wantNoMoves(2 * testDelay)
			c.wantStatus(Blocked, "the disk of broker 5 is nearly full, but none of its replicas can move")
		},
		"healing fills no disk beyond the limit": func(t *testing.T) {
			c := newPiloted(t, "aaaa").topic("t", 10, 1, 2, 3)
			c.mode, c.disks[4] = AutopilotHeal, 10*gib
			c.fence(3)
			c.run(past)
			c.wantReplicas(4, 8, 8)
			c.wantStatus(Blocked, "no other broker has room")
		},
		"a restored cluster is balanced in batches, even with the autopilot off": func(t *testing.T) {
			c := newPiloted(t, "aaaa").topic("t", 100, 1, 2, 3)
			c.mode = AutopilotOff
			c.do([]meta.Change{meta.SetClusterSettings(map[string]string{RestoredBrokersKey: "5"})}, nil)
			c.wantNoMoves(10 * time.Second)
			c.join(5, "a")
			if n := c.run(2 * time.Second); n == 0 || n > 2*placement.MovesPerBroker {
				t.Fatalf("%d moves start at once", n)
			}
			c.run(30 * time.Second)
			c.wantReplicas(5, 60, 60)
			if RestoredBrokers(c.image) != 0 {
				t.Fatal("the restore does not finish")
			}
		},
	} {
		t.Run(name, scenario)
	}
}

func TestPlanIsCheckedAtItsCommit(t *testing.T) {
	for name, x := range map[string]struct {
		meanwhile func(c *piloted)
		want      int
	}{
		"nothing changes":           {func(*piloted) {}, 2},
		"the dead broker returns":   {func(c *piloted) { c.ready(3) }, 0},
		"the autopilot is disabled": {func(c *piloted) { c.mode = AutopilotOff }, 0},
		"the topic is deleted":      {func(c *piloted) { c.do([]meta.Change{meta.RemoveTopic(meta.UUID{'t'})}, nil) }, 0},
		"the topic is pinned":       {func(c *piloted) { c.apply(Pin(c.image, c.image.Topics.Get("t"))) }, 0},
		"the receiver is emptied":   {func(c *piloted) { c.apply(c.image.SetEmptied([]int32{4})) }, 0},
		"the receiver is cordoned": {func(c *piloted) {
			c.do([]meta.Change{meta.SetBrokerSettings(4, map[string]string{meta.CordonSetting: "*"})}, nil)
		}, 0},
		"an operator moves a partition": {func(c *piloted) {
			c.do(c.policy.Reassign(c.image, c.image.Topics.Get("t"), 0, []int32{4, 2, 1}))
		}, 1},
	} {
		c := newPiloted(t, "aaaa").topic("t", 2, 1, 2, 3)
		c.fence(3)
		c.run(testDelay)
		plan := c.pilot.Plan(c.policy, c.observation())
		x.meanwhile(c)
		if _, started := plan.Commit(c.policy, c.image); len(started) != x.want {
			t.Errorf("%s: %d moves start, want %d", name, len(started), x.want)
		}
	}
}

func TestRecordRequest(t *testing.T) {
	empty := func(c *piloted) { c.request(true, "t", 1, 2, 3) }
	for name, x := range map[string]struct {
		act     func(c *piloted)
		pinned  bool
		emptied []int32
	}{
		"a client empties a broker": {empty, true, []int32{4}},
		"a command plans the same":  {func(c *piloted) { c.request(false, "t", 1, 2, 3) }, false, nil},
		"a client reorders":         {func(c *piloted) { c.request(true, "t", 4, 2, 1) }, true, nil},
		"a broker keeps its share":  {func(c *piloted) { c.request(true, "t", 4, 2, 3) }, true, nil},
		"the client cancels":        {func(c *piloted) { empty(c); c.request(false, "t") }, true, nil},
		"a command fills it again":  {func(c *piloted) { empty(c); c.catchUp(); c.request(false, "u", 1, 2, 4) }, true, nil},
		"another move passes it by": {func(c *piloted) { empty(c); c.request(true, "u", 3, 2, 1) }, true, []int32{4}},
		"another broker takes its ID": {func(c *piloted) {
			empty(c)
			c.catchUp()
			c.fence(4)
			c.do(c.policy.Unregister(c.image, 4, func(*meta.Topic) int { return 0 }))
			c.join(4, "a")
		}, true, nil},
		"the topic allows balancing": {func(c *piloted) {
			c.apply([]meta.Change{meta.SetTopicSettings(meta.UUID{'t'}, map[string]string{BalanceKey: "true"})})
			empty(c)
		}, false, []int32{4}},
		"the cluster has not enabled the autopilot": {func(c *piloted) {
			c.apply([]meta.Change{meta.SetLevel(meta.AutopilotVersion, 0)})
			empty(c)
		}, false, []int32{4}},
	} {
		c := newPiloted(t, "aaaa").topic("t", 6, 1, 2, 4).topic("u", 12, 1, 2, 3)
		x.act(c)
		topic := c.image.Topics.Get("t")
		overrides, _ := meta.SplitSettings(topic.Settings)
		if got := c.image.EmptiedBrokers(); Pinned(topic) != x.pinned || overrides[BalanceKey] == "false" || !slices.Equal(got, x.emptied) {
			t.Errorf("%s: the topic has %v, and the emptied brokers are %v", name, topic.Settings, got)
		}
	}
}

func TestReleasedTopicIsBalanced(t *testing.T) {
	c := newPiloted(t, "aaaa").topic("t", 12, 1, 2, 3)
	c.apply([]meta.Change{meta.SetTopicSettings(meta.UUID{'t'}, map[string]string{BalanceKey: "false"})})
	c.wantNoMoves(3 * testDelay)
	c.apply([]meta.Change{meta.SetTopicSettings(meta.UUID{'t'}, nil)})
	c.wantNoMoves(testDelay / 2)
	c.run(2 * testDelay)
	c.wantReplicas(4, 9, 9)
	c.wantNoMoves(3 * testDelay)
}
