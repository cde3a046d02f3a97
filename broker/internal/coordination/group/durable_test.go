package group

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/base/clock"
	"github.com/streambus/streambus/broker/internal/base/clock/clocktest"
	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// formGroup creates a stable group of one member in generation 1, and returns the member ID.
func formGroup(t *testing.T, c *Coordinator, group string, topics ...string) string {
	t.Helper()
	j := anyJoin("")
	j.RequireKnownID, j.Protocols = false, []Protocol{{"range", subscriptionBytes(topics...)}}
	a := wait(t, c.Join(group, "client", j))
	s := wait(t, c.Sync(group, Sync{Identity: Identity{Member: a.Member}, Generation: a.Generation,
		Assignments: map[string][]byte{a.Member: []byte("mine")}}))
	if a.Err != nil || s.Err != nil || string(s.Assignment) != "mine" {
		t.Fatalf("%+v %+v", a, s)
	}
	return a.Member
}

// subscriptionBytes encodes a consumer's JoinGroup metadata.
func subscriptionBytes(topics ...string) []byte {
	b := []byte{0, 0, 0, 0, 0, byte(len(topics))}
	for _, name := range topics {
		b = append(append(b, 0, byte(len(name))), name...)
	}
	return append(b, 255, 255, 255, 255)
}

func TestMembersSurviveCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &memLog{}
		c := startOn(t, Limits{}, s)
		member := formGroup(t, c, "g", "t")
		c.Close() // only the log survives, as after kill -9
		again := startOn(t, Limits{}, s)
		defer again.Close()
		if err := again.Heartbeat("g", Identity{Member: member}, 1); err != nil {
			t.Errorf("the next heartbeat: %v", err)
		}
		d, err := again.Admin.Describe("g")
		if err != nil || d.State != "Stable" || len(d.Members) != 1 || d.Members[0].ClientID != "client" ||
			string(d.Members[0].Assignment) != "mine" {
			t.Errorf("%+v %v", d, err)
		}
		time.Sleep(10*time.Second + time.Millisecond) // the session restarted at load
		if err := again.Heartbeat("g", Identity{Member: member}, 1); !errors.Is(err, ErrUnknownMember) {
			t.Errorf("after the session timeout: %v", err)
		}
		third := startOn(t, Limits{}, s) // the removal is durable too
		defer third.Close()
		if d, _ := third.Admin.Describe("g"); d.State != "Empty" || third.groups.byID["g"].group.classic.rebalance.generation != 2 {
			t.Errorf("%+v", d)
		}
	})
}

func TestSyncWaitsForDurability(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &memLog{manual: true}
		c := startOn(t, Limits{}, s)
		defer c.Close()
		j := anyJoin("")
		j.RequireKnownID = false
		a := wait(t, c.Join("g", "client", j))
		sync := c.Sync("g", Sync{Identity: Identity{Member: a.Member}, Generation: 1,
			Assignments: map[string][]byte{a.Member: []byte("mine")}})
		again := c.Sync("g", Sync{Identity: Identity{Member: a.Member}, Generation: 1})
		synctest.Wait()
		if sync.Ready() || again.Ready() {
			t.Error("G7: an assignment was sent before it was durable")
		}
		s.flush(nil)
		if x, y := wait(t, sync), wait(t, again); string(x.Assignment) != "mine" || string(y.Assignment) != "mine" {
			t.Errorf("%+v %+v", x, y)
		}
		lost := c.Leave // the record of the empty group does not reach the disk
		left := make(chan []error, 1)
		go func() { left <- lost("g", []Identity{{Member: a.Member}}) }()
		synctest.Wait()
		s.flush(errors.New("disk"))
		if errs := <-left; !errors.Is(errs[0], ErrNotAvailable) {
			t.Errorf("G7: success although the disk failed: %v", errs)
		}
	})
}

func TestRejectedRecordsAreRetriedFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &memLog{appendErr: engine.ErrFull}
		c := startOn(t, Limits{}, s)
		j := anyJoin("")
		j.RequireKnownID = false
		a := wait(t, c.Join("g", "client", j))
		sync := Sync{Identity: Identity{Member: a.Member}, Generation: 1, Assignments: map[string][]byte{a.Member: []byte("mine")}}
		for range 2 {
			if got := wait(t, c.Sync("g", sync)); !errors.Is(got.Err, ErrNotAvailable) {
				t.Errorf("the disk is full: %+v", got)
			}
		}
		if err := c.Heartbeat("g", sync.Identity, 1); !errors.Is(err, ErrNotAvailable) {
			t.Errorf("G7: got %v for a generation that is not durable", err)
		}
		s.failAppends(nil)
		if err := c.Heartbeat("g", sync.Identity, 1); err != nil || len(s.written()) != 1 {
			t.Errorf("%v, %d batches", err, len(s.written()))
		}
		c.Close()
		again := startOn(t, Limits{}, s)
		defer again.Close()
		if got := wait(t, again.Sync("g", Sync{Identity: sync.Identity, Generation: 1})); string(got.Assignment) != "mine" {
			t.Errorf("%+v", got)
		}
	})
}

// commitOffset commits one offset as a client outside the group.
func commitOffset(t *testing.T, c *Coordinator, group, topic string, o batch.Offset) {
	t.Helper()
	f := partition.NewFuture()
	if err := errors.Join(c.Offsets.Commit(group, []Committed{at(topic, 0, o)}, f), f.Wait(t.Context())); err != nil {
		t.Fatal(err)
	}
}

func TestTransactionalOffsets(t *testing.T) {
	log := &memLog{}
	c := startOn(t, Limits{}, log)
	g := "group"
	commitOffset(t, c, g, "t", 1)
	send := func(p Producer, all ...Committed) {
		t.Helper()
		f := partition.NewFuture()
		r := CommitRequest{Group: g, Generation: NoGeneration, Producer: &p, Offsets: all}
		if err := errors.Join(c.CommitOffsets(r, f), f.Wait(t.Context())); err != nil {
			t.Fatal(err)
		}
	}
	end := func(c *Coordinator, p Producer, commit bool) {
		t.Helper()
		f := partition.NewFuture()
		if err := errors.Join(c.Offsets.Marker(p, 0, 0, commit, f), f.Wait(t.Context())); err != nil {
			t.Fatal(err)
		}
	}
	check := func(c *Coordinator, stable bool, want ...any) {
		t.Helper()
		got, err := c.FetchOffsets(FetchRequest{Group: g, Epoch: -1, All: true, RequireStable: stable})
		if err != nil || len(got) != len(want) {
			t.Fatalf("%+v, %v; want %v", got, err, want)
		}
		for i, w := range want {
			if e, isErr := w.(error); isErr && !errors.Is(got[i].Err, e) || !isErr && got[i].Offset != batch.Offset(w.(int)) {
				t.Errorf("%d: %+v, want %v", i, got[i], w)
			}
		}
	}
	one, two := Producer{7, 0}, Producer{8, 3}
	send(one, at("t", 0, 10), at("u", 0, 11))
	send(two, at("v", 0, 20))
	check(c, false, 1)
	check(c, true, ErrUnstable, ErrUnstable, ErrUnstable)
	restarted := startOn(t, Limits{}, log)
	check(restarted, false, 1)
	check(restarted, true, ErrUnstable, ErrUnstable, ErrUnstable)
	restarted.Close()
	end(c, one, true)
	check(c, true, 10, 11, ErrUnstable)
	end(c, two, false)
	check(c, true, 10, 11)
	end(c, two, false) // no open transaction
	send(two, at("t", 0, 30))
	commitOffset(t, c, g, "t", 31)
	end(c, two, true) // the later record wins
	check(c, true, 31, 11)
	c.Close()
	restarted = startOn(t, Limits{}, log)
	defer restarted.Close()
	check(restarted, true, 31, 11)
	if n := len(restarted.Offsets.cache.openTxns); n != 0 {
		t.Errorf("%d transactions are open after all ended", n)
	}
}

func TestTransactionsOfMembers(t *testing.T) {
	c := startOn(t, Limits{}, &memLog{})
	defer c.Close()
	member := formGroup(t, c, "g", "t")
	for _, x := range []struct {
		ident Identity
		g     Generation
		want  error
	}{
		{Identity{}, -1, nil}, {Identity{Member: member}, 1, nil}, {Identity{Member: member}, 0, ErrIllegalGeneration},
		{Identity{Member: "stranger"}, 1, ErrUnknownMember}, {Identity{Member: member, Instance: "i"}, 1, ErrUnknownMember},
	} {
		f := partition.NewFuture()
		r := CommitRequest{Group: "g", Identity: x.ident, Generation: x.g, Producer: &Producer{1, 0}, Offsets: []Committed{at("t", 0, 1)}}
		if err := c.CommitOffsets(r, f); !errors.Is(err, x.want) {
			t.Errorf("%+v %d: %v, want %v", x.ident, x.g, err, x.want)
		}
	}
	if err := c.CommitOffsets(CommitRequest{Group: "none", Generation: 3, Epochs: true},
		partition.NewFuture()); !errors.Is(err, ErrNotFound) {
		t.Errorf("version 9, no group: %v", err)
	}
	if err := c.CommitOffsets(CommitRequest{Group: "g", Generation: -1},
		partition.NewFuture()); !errors.Is(err, ErrUnknownMember) {
		t.Errorf("no member, not transactional: %v", err)
	}
}

func TestListAndDelete(t *testing.T) {
	s := &memLog{}
	c := startOn(t, Limits{}, s)
	member := formGroup(t, c, "full", "t")
	commitOffset(t, c, "simple", "t", 1)
	list := func(states, types []string) string {
		all, err := c.Admin.List(states, types)
		return fmt.Sprint(all, err)
	}
	if got := list(nil, nil); got != "[{full consumer Stable classic} {simple  Empty classic}] <nil>" {
		t.Error(got)
	}
	if got := list([]string{"stable"}, []string{"Classic"}); got != "[{full consumer Stable classic}] <nil>" {
		t.Error(got)
	}
	if got := list(nil, []string{"consumer"}); got != "[] <nil>" {
		t.Error(got)
	}
	del := func(id string) error {
		f := partition.NewFuture()
		if err := c.Admin.Delete(id, f); err != nil {
			return err
		}
		return f.Wait(t.Context())
	}
	for id, want := range map[string]error{"full": ErrNotEmpty, "none": ErrNotFound, "simple": nil} {
		if err := del(id); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", id, err, want)
		}
	}
	commitOffset(t, c, "full", "t", 1)
	c.Leave("full", []Identity{{Member: member}})
	if err := del("full"); err != nil {
		t.Error(err)
	}
	if got := list(nil, nil); got != "[] <nil>" {
		t.Error(got)
	}
	if d, err := c.Admin.Describe("full"); d.State != "Dead" || !errors.Is(err, ErrNotFound) {
		t.Errorf("%+v %v", d, err)
	}
	c.Close()
	again := startOn(t, Limits{}, s)
	defer again.Close()
	if all, _ := again.Admin.List(nil, nil); len(all) != 0 {
		t.Errorf("deleted groups reappeared after a restart: %v", all)
	}
}

func TestOffsetDelete(t *testing.T) {
	c := startOn(t, Limits{}, &memLog{})
	defer c.Close()
	formGroup(t, c, "g", "read")
	commitOffset(t, c, "g", "read", 1)
	commitOffset(t, c, "g", "old", 1)
	f := partition.NewFuture()
	errs, err := c.Admin.OffsetDelete("g", []TopicPartition{{"read", 0}, {"old", 0}, {"old", 9}}, f)
	if err := errors.Join(err, f.Wait(t.Context())); err != nil || !errors.Is(errs[0], ErrSubscribed) || errs[1] != nil || errs[2] != nil {
		t.Errorf("%v %v", errs, err)
	}
	if got := c.Offsets.All("g"); len(got) != 1 || got[0].Topic != "read" {
		t.Errorf("%+v", got)
	}
	if _, err := c.Admin.OffsetDelete("none", nil, f); !errors.Is(err, ErrNotFound) {
		t.Error(err)
	}
	j := anyJoin("")
	j.RequireKnownID, j.ProtocolType = false, "connect"
	wait(t, c.Join("workers", "", j))
	if _, err := c.Admin.OffsetDelete("workers", []TopicPartition{{"t", 0}}, f); !errors.Is(err, ErrNotEmpty) {
		t.Error(err)
	}
}

func TestOffsetsExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &memLog{}
		c := startOn(t, Limits{Retention: constant(time.Hour), CheckInterval: time.Minute, MaxSession: 10 * time.Hour}, s)
		defer c.Close()
		j := anyJoin("")
		j.RequireKnownID, j.SessionTimeout, j.Protocols = false, 10*time.Hour, []Protocol{{"range", subscriptionBytes("read")}}
		a := wait(t, c.Join("g", "client", j))
		wait(t, c.Sync("g", Sync{Identity: Identity{Member: a.Member}, Generation: 1}))
		for _, id := range []string{"g", "simple"} {
			commitOffset(t, c, id, "read", 1)
			commitOffset(t, c, id, "old", 1)
		}
		topics := func() string {
			synctest.Wait()
			var out []string
			for _, id := range []string{"g", "simple"} {
				for _, o := range c.Offsets.All(id) {
					out = append(out, id+"/"+o.Topic)
				}
			}
			return fmt.Sprint(out)
		}
		time.Sleep(59 * time.Minute)
		if got := topics(); got != "[g/old g/read simple/old simple/read]" {
			t.Error(got)
		}
		// a stable group keeps its subscribed topics' offsets; a simple consumer's expire by commit time
		time.Sleep(2 * time.Minute)
		if got := topics(); got != "[g/read]" {
			t.Error(got)
		}
		time.Sleep(time.Hour)
		c.Leave("g", []Identity{{Member: a.Member}})
		time.Sleep(59 * time.Minute) // retention starts when the group becomes empty
		if got := topics(); got != "[g/read]" {
			t.Error(got)
		}
		time.Sleep(2 * time.Minute)
		if got := topics(); got != "[]" || len(c.groups.byID) != 0 {
			t.Errorf("%s, %d groups", got, len(c.groups.byID))
		}
		again := startOn(t, Limits{}, s)
		defer again.Close()
		if all, _ := again.Admin.List(nil, nil); len(all) != 0 {
			t.Errorf("deleted groups reappeared after a restart: %v", all)
		}
	})
}

// TestWallClockJumps checks that commit timestamps follow the wall clock, and that sessions and retention do not.
func TestWallClockJumps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const year = 365 * 24 * time.Hour
		var skew atomic.Int64
		now := func() time.Time { return time.Now().Round(0).Add(time.Duration(skew.Load())) }
		s := &memLog{}
		o, err := OpenOffsets(s, clock.Func(now))
		if err != nil {
			t.Fatal(err)
		}
		c := Start(Limits{Clock: clocktest.Jumped(now, time.Now), Retention: constant(time.Hour), CheckInterval: time.Minute}, o)
		defer c.Close()
		j := anyJoin("")
		j.RequireKnownID = false
		a := wait(t, c.Join("g", "client", j))
		wait(t, c.Sync("g", Sync{Identity: Identity{Member: a.Member}, Generation: 1}))
		commitOffset(t, c, "simple", "t", 1)
		for _, by := range []time.Duration{year, -year, 0} {
			skew.Store(int64(by))
			for range 15 {
				time.Sleep(9 * time.Second)
				if err := c.Heartbeat("g", Identity{Member: a.Member}, 1); err != nil {
					t.Fatalf("with the clock %v ahead: %v", by, err)
				}
			}
			if len(c.Offsets.All("simple")) != 1 {
				t.Errorf("with the clock %v ahead, the offset expired", by)
			}
		}
		skew.Store(int64(year))
		commitOffset(t, c, "ahead", "t", 1)
		written := s.written()
		if got := written[len(written)-1].MaxTimestamp(); got != now().UnixMilli() {
			t.Errorf("commit timestamp %d, wall clock %v", got, now())
		}
		time.Sleep(11 * time.Second)
		if err := c.Heartbeat("g", Identity{Member: a.Member}, 1); !errors.Is(err, ErrUnknownMember) {
			t.Errorf("after the session timeout: %v", err)
		}
		time.Sleep(time.Hour)
		if len(c.Offsets.All("simple")) != 0 {
			t.Error("the offset did not expire")
		}
	})
}

// TestPerCommitRetention checks that the retention in OffsetCommit v2 to v4 overrides the broker's and survives a
// restart.
func TestPerCommitRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &memLog{}
		c := startOn(t, Limits{Retention: constant(-1), CheckInterval: time.Minute}, s)
		for topic, retention := range map[string]time.Duration{"short": time.Hour, "long": 3 * time.Hour, "kept": 0} {
			w := partition.NewFuture()
			r := CommitRequest{Group: "g", Generation: NoGeneration, Retention: retention,
				Offsets: []Committed{{TopicPartition: TopicPartition{topic, 0}, Offset: 7}}}
			if err := errors.Join(c.CommitOffsets(r, w), w.Wait(t.Context())); err != nil {
				t.Fatal(err)
			}
		}
		left := func() (topics []string) {
			synctest.Wait()
			for _, o := range c.Offsets.All("g") {
				topics = append(topics, o.Topic)
			}
			return topics
		}
		time.Sleep(59 * time.Minute)
		if got := left(); len(got) != 3 {
			t.Error(got)
		}
		time.Sleep(2 * time.Minute)
		if got := left(); !slices.Equal(got, []string{"kept", "long"}) {
			t.Error(got)
		}
		c.Close()
		c = startOn(t, Limits{Retention: constant(-1), CheckInterval: time.Minute}, s)
		defer c.Close()
		if got := left(); !slices.Equal(got, []string{"kept", "long"}) {
			t.Errorf("after a restart: %v", got)
		}
		time.Sleep(2 * time.Hour)
		if got := left(); !slices.Equal(got, []string{"kept"}) {
			t.Error(got)
		}
	})
}

func TestTopicDeletionDeletesOffsets(t *testing.T) {
	s := &memLog{}
	c := startOn(t, Limits{}, s)
	defer c.Close()
	for i := range 5 {
		commitOffset(t, c, fmt.Sprint("g", i), "gone", 1)
	}
	commitOffset(t, c, "g0", "kept", 1)
	c.TopicsDeleted("gone")
	if names := c.Offsets.Names(); len(names) != 1 || len(c.Offsets.All("g0")) != 1 {
		t.Errorf("%v", names)
	}
}

// TestDeleteWritesRejectedRecords deletes a group whose last member left while the disk was full. A new group with the
// same ID must not inherit that member.
func TestDeleteWritesRejectedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, w := &memLog{}, newFakeTopics(fourPartitions)
		c := startOn(t, w.limits(), s)
		defer c.Close()
		beat(t, c, "g", full("old", 0))
		s.failAppends(engine.ErrFull)
		if a := wait(t, c.ConsumerHeartbeat("g", minimal("old", consumer.LeaveEpoch))); !errors.Is(a.Err, ErrNotAvailable) {
			t.Fatalf("%+v", a)
		}
		s.failAppends(nil)
		f := partition.NewFuture()
		if err := errors.Join(c.Admin.Delete("g", f), f.Wait(t.Context())); err != nil {
			t.Fatal(err)
		}
		beat(t, c, "g", full("new", 0))
		next := startOn(t, w.limits(), s)
		defer next.Close()
		if d, err := next.Admin.ConsumerDescribe("g"); err != nil || len(d.Members) != 1 {
			t.Errorf("%+v, %v", d, err)
		}
	})
}

// slowLog is a log whose appends take a minute.
type slowLog struct{ *memLog }

func (s slowLog) Append(b batch.Batch, own engine.Owner, w partition.Waiter) (engine.Appended, error) {
	time.Sleep(time.Minute)
	return s.memLog.Append(b, own, w)
}

// TestSessionsStartAfterLoad checks that sessions do not run while Start writes tombstones for deleted topics to a slow
// log. Members cannot reach the coordinator during that time.
func TestSessionsStartAfterLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, w := &memLog{}, newFakeTopics(fourPartitions)
		c := startOn(t, w.limits(), log)
		member := formGroup(t, c, "g", "t")
		commitOffset(t, c, "other", "gone", 1)
		c.Close()
		o, err := OpenOffsets(slowLog{log}, nil)
		if err != nil {
			t.Fatal(err)
		}
		c = Start(w.limits(), o)
		defer c.Close()
		if err := c.Heartbeat("g", Identity{Member: member}, 1); err != nil {
			t.Error(err)
		}
	})
}

// constant returns a Limits.Retention that does not change.
func constant(d time.Duration) func() time.Duration { return func() time.Duration { return d } }
