package group

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// harness drives one group with a manual clock and collects the results by ticket.
type harness struct {
	t       *testing.T
	g       *Group
	now     time.Time
	tickets Ticket
	results map[Ticket]any
}

func newHarness(t *testing.T, l Limits) *harness {
	return &harness{t: t, g: New(l), now: time.Unix(1000, 0), results: map[Ticket]any{}}
}

func (b *harness) step(e Event) {
	b.t.Helper()
	for _, f := range b.g.Step(b.now, e) {
		if _, save := f.Result.(Save); save && f.Ticket == 0 {
			continue
		}
		if _, twice := b.results[f.Ticket]; twice || f.Ticket == 0 {
			b.t.Fatalf("ticket %d is zero or got two responses", f.Ticket)
		}
		b.results[f.Ticket] = f.Result
	}
}

func (b *harness) ticket() Ticket { b.tickets++; return b.tickets }

// advance moves the clock forward, ticking at every deadline on the way.
func (b *harness) advance(d time.Duration) {
	end := b.now.Add(d)
	for {
		at, ok := b.g.Deadline()
		if !ok || at.After(end) {
			break
		}
		b.now = at
		b.step(Tick{})
	}
	b.now = end
}

var ranged = []Protocol{{"range", []byte("m")}}

func (b *harness) join(id, instance string, protocols ...Protocol) Ticket {
	b.t.Helper()
	if protocols == nil {
		protocols = ranged
	}
	t := b.ticket()
	b.step(Join{Ticket: t, Identity: Identity{id, instance}, NewID: fmt.Sprintf("new-%d", t), ProtocolType: "consumer",
		Protocols: protocols, SessionTimeout: 10 * time.Second, RebalanceTimeout: 60 * time.Second,
		RequireKnownID: instance == "", CanSkip: true})
	return t
}

// joinNew obtains a member ID (KIP-394) and joins with it.
func (b *harness) joinNew(protocols ...Protocol) (id string, t Ticket) {
	b.t.Helper()
	first := b.join("", "", protocols...)
	a := b.joinResult(first)
	if !errors.Is(a.Err, ErrMemberIDRequired) || a.Member == "" {
		b.t.Fatalf("first join: %+v, want ErrMemberIDRequired", a)
	}
	return a.Member, b.join(a.Member, "", protocols...)
}

func (b *harness) joinResult(t Ticket) JoinResult {
	b.t.Helper()
	a, ok := b.results[t].(JoinResult)
	if !ok {
		b.t.Fatalf("ticket %d: %#v, want a JoinResult", t, b.results[t])
	}
	return a
}

func (b *harness) sync(id, instance string, g Generation, all map[string][]byte) Ticket {
	b.t.Helper()
	t := b.ticket()
	b.step(Sync{Ticket: t, Identity: Identity{id, instance}, Generation: g, Assignments: all})
	return t
}

func (b *harness) heartbeat(id, instance string, g Generation) error {
	b.t.Helper()
	t := b.ticket()
	b.step(Heartbeat{Ticket: t, Identity: Identity{id, instance}, Generation: g})
	return b.results[t].(ErrResult).Err
}

func (b *harness) commit(id, instance string, g Generation) error {
	b.t.Helper()
	t := b.ticket()
	b.step(Commit{Ticket: t, Identity: Identity{id, instance}, Generation: g})
	return b.results[t].(ErrResult).Err
}

func (b *harness) wantState(s State) {
	b.t.Helper()
	if b.g.State() != s {
		b.t.Fatalf("state %v, want %v", b.g.State(), s)
	}
}

func (b *harness) wantErr(got, want error) {
	b.t.Helper()
	if !errors.Is(got, want) || (want == nil && got != nil) {
		b.t.Fatalf("error %v, want %v", got, want)
	}
}

// stable forms a stable group of n dynamic members, led by the first.
func (b *harness) stable(n int) (ids []string, g Generation) {
	b.t.Helper()
	tickets := map[string]Ticket{}
	for range n {
		id, t := b.joinNew()
		ids = append(ids, id)
		tickets[id] = t
	}
	b.advance(2 * time.Second)
	all := map[string][]byte{}
	for _, id := range ids {
		all[id] = []byte("for " + id)
	}
	g = b.joinResult(tickets[ids[0]]).Generation
	for _, id := range ids {
		tickets[id] = b.sync(id, "", g, all)
	}
	for _, id := range ids {
		if a := b.results[tickets[id]].(SyncResult); a.Err != nil || string(a.Assignment) != "for "+id {
			b.t.Fatalf("%s was assigned %+v", id, a)
		}
	}
	b.wantState(Stable)
	return ids, g
}

func TestFirstRebalanceWaitsForMore(t *testing.T) {
	b := newHarness(t, Limits{InitialDelay: time.Second})
	id1, t1 := b.joinNew()
	b.advance(900 * time.Millisecond)
	id2, t2 := b.joinNew() // extends the delay
	b.advance(200 * time.Millisecond)
	if b.results[t1] != nil {
		t.Fatal("response before the extended delay ended")
	}
	b.advance(time.Second)
	want := JoinResult{Generation: 1, ProtocolType: "consumer", Protocol: "range", Leader: id1, Member: id1,
		Members: []MemberInfo{{Identity{id1, ""}, []byte("m")}, {Identity{id2, ""}, []byte("m")}}}
	if diff := cmp.Diff(want, b.joinResult(t1)); diff != "" {
		t.Errorf("leader's result (-want +got):\n%s", diff)
	}
	want.Member, want.Members = id2, nil
	if diff := cmp.Diff(want, b.joinResult(t2)); diff != "" {
		t.Errorf("follower's result (-want +got):\n%s", diff)
	}
}

func TestFollowerWaitsForLeadersAssignment(t *testing.T) {
	b := newHarness(t, Limits{})
	id1, _ := b.joinNew()
	id2, _ := b.joinNew() // rebalance: id1 must join again
	b.wantErr(b.heartbeat(id1, "", 1), ErrRebalanceInProgress)
	b.join(id1, "")
	b.wantState(CompletingRebalance)
	follower := b.sync(id2, "", 2, nil)
	if b.results[follower] != nil {
		t.Fatal("the follower got a response before the leader synced")
	}
	b.wantErr(b.commit(id2, "", 2), ErrRebalanceInProgress)
	b.sync(id1, "", 2, map[string][]byte{id2: []byte("x")})
	if a := b.results[follower].(SyncResult); string(a.Assignment) != "x" || a.Protocol != "range" {
		t.Fatalf("follower: %+v", a)
	}
	b.wantErr(b.commit(id2, "", 2), nil)
}

func TestHeartbeatErrors(t *testing.T) {
	b := newHarness(t, Limits{InitialDelay: time.Second})
	ids, g := b.stable(2)
	b.wantErr(b.heartbeat(ids[0], "", g), nil)
	b.wantErr(b.heartbeat(ids[0], "", g+1), ErrIllegalGeneration)
	b.wantErr(b.heartbeat(ids[0], "", g-1), ErrIllegalGeneration)
	b.wantErr(b.heartbeat("unknown", "", g), ErrUnknownMember)
	b.wantErr(b.heartbeat(ids[0], "no-instance", g), ErrUnknownMember)
	b.joinNew()
	b.wantErr(b.heartbeat(ids[0], "", g), ErrRebalanceInProgress)
}

func TestCommitRules(t *testing.T) {
	b := newHarness(t, Limits{})
	b.wantErr(b.commit("", "", NoGeneration), nil) // a simple consumer and an empty group
	b.wantErr(b.commit("m", "", 3), ErrUnknownMember)
	ids, g := b.stable(1)
	b.wantErr(b.commit("", "", NoGeneration), ErrUnknownMember)
	b.wantErr(b.commit(ids[0], "", NoGeneration), ErrIllegalGeneration)
	b.wantErr(b.commit(ids[0], "", g-1), ErrIllegalGeneration)
	b.wantErr(b.commit(ids[0], "", g), nil)
	b.joinNew()
	b.wantErr(b.commit(ids[0], "", g), nil) // a member may still commit before it rejoins
}

func TestSessionExpiryRebalances(t *testing.T) {
	b := newHarness(t, Limits{InitialDelay: time.Second})
	ids, g := b.stable(2)
	b.advance(6 * time.Second)
	b.wantErr(b.heartbeat(ids[0], "", g), nil)
	b.advance(6 * time.Second) // ids[1] has sent nothing for 12 s
	b.wantErr(b.heartbeat(ids[0], "", g), ErrRebalanceInProgress)
	a := b.joinResult(b.join(ids[0], ""))
	if a.Generation != g+1 || len(a.Members) != 1 {
		t.Fatalf("%+v, want generation %d of one", a, g+1)
	}
	b.wantErr(b.heartbeat(ids[1], "", g), ErrUnknownMember)
}

func TestRebalanceTimeoutRemovesMembers(t *testing.T) {
	b := newHarness(t, Limits{InitialDelay: time.Second})
	ids, g := b.stable(2)
	third, ticket := b.joinNew()
	for range 11 { // ids[1] sends heartbeats but never rejoins
		b.wantErr(b.heartbeat(ids[1], "", g), ErrRebalanceInProgress)
		b.advance(5 * time.Second)
	}
	b.wantErr(b.joinResult(b.join(ids[0], "")).Err, ErrUnknownMember) // its session expired
	b.wantErr(b.heartbeat(ids[1], "", g), ErrRebalanceInProgress)
	b.advance(6 * time.Second) // the rebalance completes without it
	b.wantErr(b.heartbeat(ids[1], "", g), ErrUnknownMember)
	a := b.joinResult(ticket)
	if a.Err != nil || a.Member != third || len(a.Members) != 1 {
		t.Fatalf("%+v", a)
	}
}

func TestSyncTimeoutRemovesMember(t *testing.T) {
	b := newHarness(t, Limits{})
	_, t1 := b.joinNew()
	leader := b.joinResult(t1).Member
	b.wantState(CompletingRebalance)
	for range 11 {
		b.wantErr(b.heartbeat(leader, "", 1), nil) // sends heartbeats but no SyncGroup
		b.advance(5500 * time.Millisecond)
	}
	b.wantErr(b.heartbeat(leader, "", 1), ErrUnknownMember)
	b.wantState(Empty)
}

func TestPendingMemberIDsExpire(t *testing.T) {
	b := newHarness(t, Limits{})
	a := b.joinResult(b.join("", ""))
	b.step(Discard{})
	b.wantState(Empty) // a member ID is still pending
	b.advance(11 * time.Second)
	late := b.joinResult(b.join(a.Member, ""))
	b.wantErr(late.Err, ErrUnknownMember)
	b.step(Discard{})
	b.wantState(Dead)
	b.wantErr(b.joinResult(b.join("", "")).Err, ErrNotAvailable)
}

func TestProtocolByVotes(t *testing.T) {
	p := func(names ...string) (out []Protocol) {
		for _, n := range names {
			out = append(out, Protocol{n, []byte(n)})
		}
		return out
	}
	b := newHarness(t, Limits{InitialDelay: time.Second})
	_, t1 := b.joinNew(p("sticky", "range")...)
	b.joinNew(p("range", "sticky")...)
	b.joinNew(p("odd", "range", "sticky")...)
	if a := b.joinResult(b.join("", "", p("other")...)); !errors.Is(a.Err, ErrInconsistentProtocol) {
		t.Fatalf("a member without a common protocol: %+v", a)
	}
	b.advance(5 * time.Second)
	a := b.joinResult(t1)
	if a.Protocol != "range" || string(a.Members[1].Metadata) != "range" {
		t.Fatalf("%+v, want range by two votes to one", a)
	}
	other := b.ticket()
	b.step(Join{Ticket: other, ProtocolType: "connect", Protocols: ranged, SessionTimeout: 10 * time.Second})
	b.wantErr(b.joinResult(other).Err, ErrInconsistentProtocol)
}

func TestSessionTimeoutLimits(t *testing.T) {
	b := newHarness(t, Limits{MinSession: time.Second, MaxSession: 2 * time.Second})
	b.wantErr(b.joinResult(b.join("", "")).Err, ErrInvalidSession)
}

func TestMaxSize(t *testing.T) {
	b := newHarness(t, Limits{MaxSize: 1})
	ids, g := b.stable(1)
	b.wantErr(b.joinResult(b.join("", "")).Err, ErrMaxSize)
	b.wantErr(b.heartbeat(ids[0], "", g), nil)
}

func TestLeave(t *testing.T) {
	b := newHarness(t, Limits{InitialDelay: time.Second})
	ids, _ := b.stable(3)
	pending := b.joinResult(b.join("", "")).Member
	leave := b.ticket()
	b.step(Leave{Ticket: leave, Members: []Identity{{ids[1], ""}, {"unknown", ""}, {pending, ""}, {"", "no-instance"}}})
	errs := b.results[leave].(LeaveResult).Errs
	for i, want := range []error{nil, ErrUnknownMember, nil, ErrUnknownMember} {
		b.wantErr(errs[i], want)
	}
	b.wantState(PreparingRebalance)
	t1, t3 := b.join(ids[0], ""), b.join(ids[2], "")
	if a := b.joinResult(t1); len(a.Members) != 2 || b.joinResult(t3).Generation != a.Generation {
		t.Fatalf("%+v", a)
	}
	last := b.ticket()
	b.step(Leave{Ticket: last, Members: []Identity{{ids[0], ""}, {ids[2], ""}}})
	b.wantState(Empty)
}

func TestPendingLeaveDoesNotDisturbAStableGroup(t *testing.T) {
	b := newHarness(t, Limits{})
	ids, g := b.stable(1)
	pending := b.joinResult(b.join("", "")).Member
	b.step(Leave{Ticket: b.ticket(), Members: []Identity{{pending, ""}}})
	b.wantErr(b.heartbeat(ids[0], "", g), nil)
}

func TestStaticMemberRejoinsWithoutRebalance(t *testing.T) {
	b := newHarness(t, Limits{InitialDelay: time.Second})
	t1, t2 := b.join("", "one"), b.join("", "two")
	b.advance(5 * time.Second)
	old1, old2 := b.joinResult(t1).Member, b.joinResult(t2).Member
	b.sync(old2, "two", 1, nil)
	b.sync(old1, "one", 1, map[string][]byte{old1: []byte("1"), old2: []byte("2")})
	b.wantState(Stable)

	a2 := b.joinResult(b.join("", "two")) // a follower restarts
	if a2.Err != nil || a2.Generation != 1 || a2.Leader != old1 || a2.Skip || a2.Members != nil || a2.Member == old2 {
		t.Fatalf("follower: %+v", a2)
	}
	s := b.results[b.sync(a2.Member, "two", 1, nil)].(SyncResult)
	if string(s.Assignment) != "2" {
		t.Fatalf("follower's assignment: %+v", s)
	}
	b.wantErr(b.heartbeat(old2, "two", 1), ErrFencedInstance)
	b.wantErr(b.commit(old2, "two", 1), ErrFencedInstance)

	a1 := b.joinResult(b.join("", "one")) // the leader restarts: it stays leader and skips assignment
	if a1.Generation != 1 || a1.Leader != a1.Member || !a1.Skip || len(a1.Members) != 2 {
		t.Fatalf("leader: %+v", a1)
	}
	b.wantState(Stable)

	v8 := b.ticket() // before v9 it gets the old leader ID, so that it does not assign
	b.step(Join{Ticket: v8, Identity: Identity{"", "one"}, NewID: "v8", ProtocolType: "consumer", Protocols: ranged,
		SessionTimeout: 10 * time.Second, RebalanceTimeout: time.Minute})
	if a := b.joinResult(v8); a.Leader != a1.Member || a.Skip || a.Members != nil {
		t.Fatalf("v8 leader: %+v", a)
	}
}

func TestStaticMemberIsFencedWhileParked(t *testing.T) {
	b := newHarness(t, Limits{InitialDelay: time.Second})
	t1 := b.join("", "one")
	t2 := b.join("", "one")
	b.wantErr(b.joinResult(t1).Err, ErrFencedInstance)
	b.advance(3 * time.Second)
	b.wantErr(b.joinResult(t2).Err, nil)
}

func TestStaticMemberOutlivesARebalance(t *testing.T) {
	b := newHarness(t, Limits{InitialDelay: time.Second})
	t1, t2 := b.join("", "one"), b.join("", "two")
	b.advance(5 * time.Second)
	one, two := b.joinResult(t1).Member, b.joinResult(t2).Member
	b.sync(two, "two", 1, nil)
	b.sync(one, "one", 1, nil)
	again := b.join(one, "one") // the leader starts a rebalance; two is silent until its session expires
	b.advance(9 * time.Second)
	if b.results[again] != nil {
		t.Fatal("the rebalance did not wait for a static member that may be restarting")
	}
	b.advance(2 * time.Second)
	if a := b.joinResult(again); a.Err != nil || len(a.Members) != 1 {
		t.Fatalf("%+v", a)
	}
}

func TestRetryAfterLostResponse(t *testing.T) {
	b := newHarness(t, Limits{InitialDelay: time.Second})
	ids, g := b.stable(2)
	if a := b.joinResult(b.join(ids[1], "")); a.Generation != g || a.Members != nil {
		t.Fatalf("follower rejoins with unchanged metadata: %+v", a)
	}
	if s := b.results[b.sync(ids[1], "", g, nil)].(SyncResult); string(s.Assignment) != "for "+ids[1] {
		t.Fatalf("sync again: %+v", s)
	}
	b.join(ids[0], "") // the leader's rejoin always starts a rebalance
	b.wantState(PreparingRebalance)
}

func TestSupersededJoinIsFailed(t *testing.T) {
	b := newHarness(t, Limits{InitialDelay: time.Second})
	id, t1 := b.joinNew()
	t2 := b.join(id, "")
	b.wantErr(b.joinResult(t1).Err, ErrRebalanceInProgress)
	b.advance(3 * time.Second)
	b.wantErr(b.joinResult(t2).Err, nil)
}

func TestSyncErrors(t *testing.T) {
	b := newHarness(t, Limits{})
	ids, g := b.stable(1)
	try := func(e Sync) error {
		e.Ticket = b.ticket()
		b.step(e)
		return b.results[e.Ticket].(SyncResult).Err
	}
	ident := Identity{ids[0], ""}
	b.wantErr(try(Sync{Identity: ident, Generation: g + 1}), ErrIllegalGeneration)
	b.wantErr(try(Sync{Identity: Identity{"x", ""}, Generation: g}), ErrUnknownMember)
	b.wantErr(try(Sync{Identity: ident, Generation: g, ProtocolType: "connect"}), ErrInconsistentProtocol)
	b.wantErr(try(Sync{Identity: ident, Generation: g, Protocol: "sticky"}), ErrInconsistentProtocol)
	b.wantErr(try(Sync{Identity: ident, Generation: g, Protocol: "range", ProtocolType: "consumer"}), nil)
}

// TestDescribeDuringRebalance checks that members are described with their old assignment until the leader sends a new
// one.
func TestDescribeDuringRebalance(t *testing.T) {
	b := newHarness(t, Limits{})
	id, ticket := b.joinNew(Protocol{"range", []byte("md")})
	b.sync(id, "", b.joinResult(ticket).Generation, map[string][]byte{id: []byte("old")})
	show := func(want State, protocol, metadata, assignment string) {
		t.Helper()
		d := b.g.describe()
		if m := d.Members[0]; d.State != want.String() || d.Protocol != protocol || string(m.Metadata) != metadata ||
			string(m.Assignment) != assignment {
			t.Errorf("%+v, want %v %q %q %q", d, want, protocol, metadata, assignment)
		}
	}
	show(Stable, "range", "md", "old")
	b.joinNew(Protocol{"range", []byte("md")})
	show(PreparingRebalance, "", "", "old")
	g := b.joinResult(b.join(id, "", Protocol{"range", []byte("md")})).Generation
	show(CompletingRebalance, "", "", "old")
	b.sync(id, "", g, nil)
	show(Stable, "range", "md", "")
}
