package consumer

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/group/record"
)

// harness is a group with a manual clock and two topics: t has four partitions and u has one.
type harness struct {
	t     *testing.T
	g     *Group
	now   time.Time
	image *Image
}

func newHarness(t *testing.T) *harness {
	return &harness{t, New(Limits{MaxSize: 3}), time.Unix(100, 0), NewImage(1, map[string]Topic{"t": {ID{1}, 4}, "u": {ID{2}, 1}})}
}

// full returns a heartbeat with all fields set.
func full(id string, epoch int32, owned ...TopicPartition) Heartbeat {
	return Heartbeat{Member: id, Epoch: epoch, RebalanceMs: 60000, Topics: []string{"t"}, HasTopics: true, Owned: owned,
		HasOwned: true, Session: session}
}

// minimal returns a heartbeat with no changes.
func minimal(id string, epoch int32) Heartbeat {
	return Heartbeat{Member: id, Epoch: epoch, RebalanceMs: -1, Session: session}
}

func (b *harness) send(e Heartbeat) (Result, error) {
	a, _, err := b.g.Heartbeat(b.now, b.image, e)
	return a, err
}

func (b *harness) ok(e Heartbeat) Result {
	b.t.Helper()
	a, err := b.send(e)
	if err != nil {
		b.t.Fatalf("%+v: %v", e, err)
	}
	return a
}

func (b *harness) wantErr(e Heartbeat, want error) {
	b.t.Helper()
	before := dump(b.g)
	if _, err := b.send(e); !errors.Is(err, want) {
		b.t.Errorf("%+v: %v, want %v", e, err, want)
	}
	if after := dump(b.g); after != before {
		b.t.Errorf("C3: %v changed %s to %s", want, before, after)
	}
}

func checkFetch(g *Group, id string, epoch int32) error {
	m, err := g.Member(id)
	if err != nil {
		return err
	}
	return m.CheckFetch(epoch)
}

func checkCommit(g *Group, id string, epoch int32, all []TopicPartition) error {
	m, err := g.Member(id)
	if err != nil {
		return err
	}
	return m.CheckCommit(epoch, all)
}

func parts(n ...int32) (out []TopicPartition) {
	for _, p := range n {
		out = append(out, TopicPartition{Topic: ID{1}, Partition: p})
	}
	return out
}

func TestTwoMembersShare(t *testing.T) {
	b := newHarness(t)
	a := b.ok(full("a", 0))
	if a.Epoch != 1 || len(a.Assigned) != 4 || !a.HasAssignment || b.g.State() != Stable {
		t.Fatalf("%+v %v", a, b.g.State())
	}
	if again := b.ok(minimal("a", 1)); again.HasAssignment {
		t.Errorf("an unchanged assignment was sent: %+v", again)
	}
	x := b.ok(full("b", 0))
	if x.Epoch != 2 || len(x.Assigned) != 0 || b.g.members.byID["b"].state != unreleased || b.g.State() != Reconciling {
		t.Fatalf("%+v %v: b got partitions that a has not revoked", x, b.g.members.byID["b"].state)
	}
	a = b.ok(minimal("a", 1))
	if a.Epoch != 1 || !a.HasAssignment || len(a.Assigned) != 2 {
		t.Fatalf("%+v: a must revoke two partitions and keep its epoch", a)
	}
	if x = b.ok(minimal("b", 2)); len(x.Assigned) != 0 {
		t.Fatalf("C1: %+v", x)
	}
	e := minimal("a", 1)
	e.Owned, e.HasOwned = a.Assigned, true
	if a = b.ok(e); a.Epoch != 2 {
		t.Errorf("%+v: a has revoked and should advance", a)
	}
	if x = b.ok(minimal("b", 2)); len(x.Assigned) != 2 || b.g.State() != Stable {
		t.Errorf("%+v %v", x, b.g.State())
	}
	if err := errors.Join(checkFetch(b.g, "a", 2), checkFetch(b.g, "b", 2)); err != nil {
		t.Error(err)
	}
	if err := checkFetch(b.g, "a", 1); !errors.Is(err, ErrStaleEpoch) {
		t.Error(err)
	}
	if err := checkFetch(b.g, "z", 1); !errors.Is(err, ErrUnknownMember) {
		t.Error(err)
	}
	if d := b.g.Describe(); d.Epoch != 2 || d.AssignmentEpoch != 2 || d.Assignor != "uniform" || len(d.Members) != 2 ||
		len(d.Members[1].Target) != 2 {
		t.Errorf("%+v", d)
	}
}

func TestInvalidHeartbeats(t *testing.T) {
	b := newHarness(t)
	with := func(e Heartbeat, f func(*Heartbeat)) Heartbeat { f(&e); return e }
	name := func(s string) *string { return &s }
	for name, e := range map[string]Heartbeat{
		"no rebalance timeout":                   with(full("a", 0), func(e *Heartbeat) { e.RebalanceMs = -1 }),
		"owns when joining":                      full("a", 0, parts(1)...),
		"no subscription":                        with(full("a", 0), func(e *Heartbeat) { e.Topics, e.HasTopics = nil, false }),
		"no member ID in version 1":              with(full("", 0), func(e *Heartbeat) { e.RequireMemberID = true }),
		"no member ID":                           minimal("", 4),
		"temporary leave without an instance ID": minimal("a", LeaveStaticEpoch),
		"invalid epoch":                          minimal("a", -3),
	} {
		t.Run(name, func(*testing.T) { b.wantErr(e, ErrInvalidRequest) })
	}
	b.wantErr(minimal("a", 1), ErrUnknownMember)
	b.wantErr(minimal("a", LeaveEpoch), ErrUnknownMember)
	b.wantErr(with(full("a", 0), func(e *Heartbeat) { e.Assignor = name("sticky") }), ErrUnsupportedAssignor)
	for _, bad := range []string{"(", "a)(b", strings.Repeat("x", 10_000), `(?=x)`, "(?:.......){1000}"} {
		b.wantErr(with(full("a", 0), func(e *Heartbeat) { e.Regex = name(bad) }), ErrInvalidRegex)
	}
	first := b.ok(with(full("", 0), func(e *Heartbeat) { e.NewID = "made" }))
	if first.Member != "made" || first.Epoch != 1 {
		t.Errorf("%+v", first)
	}
	b.ok(full("b", 0))
	b.ok(full("c", 0))
	b.wantErr(full("d", 0), ErrMaxSize)
	b.wantErr(minimal("made", 2), ErrFencedEpoch)
	if a := b.ok(full("made", 0)); a.Epoch < 1 || !a.HasAssignment { // its first response was lost
		t.Errorf("%+v", a)
	}
	b.wantErr(full("made", 0, parts(0)...), ErrInvalidRequest)
}

// A consumer that matches topic names on the client side joins with an empty subscription until a topic matches.
func TestJoinWithEmptySubscription(t *testing.T) {
	for name, change := range map[string]func(*Heartbeat){
		"no topic":      func(e *Heartbeat) { e.Topics = nil },
		"no expression": func(e *Heartbeat) { e.Topics, e.HasTopics, e.Regex = nil, false, new(string) },
		"neither":       func(e *Heartbeat) { e.Topics, e.Regex = nil, new(string) },
		"deleted topic": func(e *Heartbeat) { e.Topics = []string{"gone"} },
	} {
		b := newHarness(t)
		e := full("a", 0)
		change(&e)
		if a := b.ok(e); a.Epoch != 1 || !a.HasAssignment || len(a.Assigned) != 0 || b.g.State() != Stable {
			t.Errorf("%s: %+v %v", name, a, b.g.State())
		}
		if a := b.ok(full("a", 1)); a.Epoch != 2 || len(a.Assigned) != 4 {
			t.Errorf("%s, then a topic: %+v", name, a)
		}
	}
}

func TestPreviousEpochAfterLostResponse(t *testing.T) {
	b := newHarness(t)
	b.ok(full("a", 0))
	e := full("a", 1, parts(0, 1, 2, 3)...)
	e.Topics = []string{"t", "u"}
	if a := b.ok(e); a.Epoch != 2 {
		t.Fatalf("%+v", a)
	}
	if a := b.ok(e); a.Epoch != 2 || len(a.Assigned) != 5 {
		t.Errorf("%+v: epoch 1 must be accepted after a lost response", a)
	}
	e.Owned = append(parts(0), TopicPartition{Topic: ID{9}})
	b.wantErr(e, ErrFencedEpoch)
	b.wantErr(minimal("a", 3), ErrFencedEpoch)
}

// Kafka's Admin client removes members of both protocols with LeaveGroup. Only an operator knows that a static member
// will not return.
func TestAdminRemovesMembers(t *testing.T) {
	b := newHarness(t)
	for _, id := range []string{"a", "b", "c"} {
		e := full(id, 0)
		e.Instance = "instance of " + id
		b.ok(e)
	}
	e := minimal("b", LeaveStaticEpoch)
	e.Instance = "instance of b"
	b.ok(e) // its assignment is kept
	for who, want := range map[[2]string]error{
		{"d", ""}: ErrUnknownMember, {"", "instance of d"}: ErrUnknownMember, {"", ""}: ErrUnknownMember,
		{"a", "instance of b"}: ErrFencedInstance,
	} {
		if _, err := b.g.Leave(b.now, who[0], who[1], ""); !errors.Is(err, want) || len(b.g.members.byID) != 3 {
			t.Errorf("%q: %v", who, err)
		}
	}
	for _, who := range [][2]string{{"", "instance of b"}, {"a", "instance of a"}, {"c", ""}} {
		if records, err := b.g.Leave(b.now, who[0], who[1], ""); err != nil || len(records) == 0 {
			t.Errorf("%s: %v, %v", who, records, err)
		}
	}
	if b.g.State() != Empty || len(b.g.assignments.owners) != 0 {
		t.Errorf("%v, owners %v", b.g.State(), b.g.assignments.owners)
	}
}

func TestStaticMembers(t *testing.T) {
	b := newHarness(t)
	static := func(id string, epoch int32) Heartbeat {
		e := full(id, epoch)
		if epoch != 0 {
			e = minimal(id, epoch)
		}
		e.Instance = "i"
		return e
	}
	b.ok(static("a", 0))
	b.ok(full("other", 0))
	b.wantErr(static("b", 0), ErrUnreleasedInstance)
	b.wantErr(static("b", 1), ErrFencedInstance)
	b.wantErr(static("b", LeaveEpoch), ErrFencedInstance)
	b.ok(static("a", LeaveStaticEpoch))
	b.wantErr(static("a", 1), ErrFencedEpoch)
	had, epoch := slices.Clone(b.g.members.byID["a"].assigned), b.g.epoch
	b.wantErr(static("other", 0), ErrUnreleasedInstance)
	back := b.ok(static("b", 0))
	kept, _ := split(had, b.g.assignments.target["b"])
	if b.g.epoch != epoch || back.Epoch != b.g.assignments.targetEpoch || !slices.Equal(back.Assigned, kept) || b.g.members.byID["a"] != nil {
		t.Errorf("%+v at group epoch %d; had %v at %d", back, b.g.epoch, had, epoch)
	}
	b.ok(static("b", LeaveStaticEpoch))
	b.now = b.now.Add(session)
	b.g.Tick(b.now)
	if b.g.Len() != 0 || b.g.State() != Empty {
		t.Errorf("%d members after the session timeout", b.g.Len())
	}
	b.wantErr(static("b", 3), ErrUnknownMember)
}

func TestRevocationTimeout(t *testing.T) {
	b := newHarness(t)
	b.ok(full("a", 0))
	b.ok(full("b", 0))
	b.ok(minimal("a", 1)) // must revoke within 60 s
	for range 3 {
		b.now = b.now.Add(25 * time.Second)
		b.g.Tick(b.now)
		if b.g.members.byID["a"] != nil {
			b.ok(minimal("a", 1))
		}
		b.ok(minimal("b", b.g.members.byID["b"].epoch))
	}
	if b.g.members.byID["a"] != nil || len(b.g.members.byID["b"].assigned) != 4 {
		t.Errorf("a: %v, b has %v", b.g.members.byID["a"], b.g.members.byID["b"].assigned)
	}
}

func TestOnlyConfiguredAssignors(t *testing.T) {
	b := newHarness(t)
	b.g = New(Limits{Assignors: []string{"range"}})
	e := full("a", 0)
	uniform := "uniform"
	e.Assignor = &uniform
	b.wantErr(e, ErrUnsupportedAssignor)
	b.ok(full("a", 0))
	b.g.members.byID["a"].assignor = uniform // named before a restart
	if got := b.g.members.assignor(b.g.assignors); got != "range" {
		t.Errorf("assignor %s, want range", got)
	}
}

func TestTopicsChange(t *testing.T) {
	b := newHarness(t)
	re := "u|w.*"
	e := full("a", 0)
	e.Regex = &re
	if a := b.ok(e); len(a.Assigned) != 5 || !b.g.IsSubscribed("u") || b.g.IsSubscribed("w1") {
		t.Fatalf("%+v", a)
	}
	b.image = NewImage(2, map[string]Topic{"t": {ID{1}, 6}, "u": {ID{2}, 1}, "w1": {ID{3}, 2}, "uu": {ID{4}, 1}})
	if a := b.ok(minimal("a", 1)); len(a.Assigned) != 9 || a.Epoch != 2 {
		t.Errorf("more partitions and a new topic: %+v", a)
	}
	b.image = NewImage(3, map[string]Topic{"t": {ID{1}, 6}, "u": {ID{2}, 1}, "other": {ID{5}, 1}, "w1": {ID{3}, 2}})
	if a := b.ok(minimal("a", 2)); a.HasAssignment || a.Epoch != 2 {
		t.Errorf("an unsubscribed topic changed: %+v", a)
	}
	b.image = NewImage(4, map[string]Topic{"t": {ID{7}, 1}}) // recreated
	a := b.ok(minimal("a", 2))
	if len(a.Assigned) != 0 || a.Epoch != 2 {
		t.Errorf("%+v", a)
	}
	hasOwned := minimal("a", 2)
	hasOwned.HasOwned = true
	if a = b.ok(hasOwned); a.Epoch != 3 || len(a.Assigned) != 1 || a.Assigned[0].Topic != (ID{7}) {
		t.Errorf("%+v", a)
	}
}

// TestFencedMemberRejoins checks that a fenced member can rejoin with the same ID and gets its target (KAFKA-19233).
func TestFencedMemberRejoins(t *testing.T) {
	b := newHarness(t)
	b.ok(full("a", 0))
	b.ok(full("b", 0))
	e := minimal("a", 1)
	e.Owned, e.HasOwned = parts(), true
	if a := b.ok(e); a.Epoch != 2 || len(a.Assigned) != 2 {
		t.Fatalf("%+v", a)
	}
	b.wantErr(minimal("a", 1), ErrFencedEpoch) // the previous epoch, without owned partitions
	b.wantErr(full("a", 3), ErrFencedEpoch)
	if a := b.ok(full("a", 0)); a.Epoch != 2 || len(a.Assigned) != 2 || !a.HasAssignment {
		t.Errorf("%+v", a)
	}
	if a := b.ok(full("b", 0)); a.Epoch != 2 || len(a.Assigned) != 2 || b.g.State() != Stable {
		t.Errorf("%+v %v", a, b.g.State())
	}
}

// TestCommitWithOlderEpoch checks that an older epoch may commit only partitions owned since that epoch (KAFKA-20066).
func TestCommitWithOlderEpoch(t *testing.T) {
	b := newHarness(t)
	var log Stored
	send := func(e Heartbeat) Result {
		t.Helper()
		a, records, err := b.g.Heartbeat(b.now, b.image, e)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range records {
			var b []byte
			if r.Value != nil {
				if b, err = record.Append(nil, r.Value); err != nil {
					t.Fatal(err)
				}
			}
			if err := log.Apply(r.Key, b); err != nil {
				t.Fatal(err)
			}
		}
		return a
	}
	had := send(full("a", 0)).Assigned
	send(full("b", 0))
	kept := send(minimal("a", 1)).Assigned // the rest must be revoked
	lost := slices.DeleteFunc(slices.Clone(had), func(tp TopicPartition) bool { return slices.Contains(kept, tp) })
	if err := checkCommit(b.g, "a", 1, had); err != nil {
		t.Errorf("before the revocation: %v", err)
	}
	send(full("a", 1, kept...))
	if got := send(minimal("b", 2)).Assigned; !slices.Equal(got, lost) {
		t.Fatalf("b has %v, want %v", got, lost)
	}
	for _, g := range []*Group{b.g, log.Restore(Limits{}, b.now, session)} {
		for name, c := range map[string]struct {
			member string
			epoch  int32
			parts  []TopicPartition
			want   error
		}{
			"the current epoch":           {"a", 2, had, nil},
			"kept partitions":             {"a", 1, kept, nil},
			"revoked partitions":          {"a", 1, lost, ErrStaleEpoch},
			"some of both":                {"a", 1, had, ErrStaleEpoch},
			"epoch before the join":       {"a", 0, kept, ErrStaleEpoch},
			"future epoch":                {"a", 3, kept, ErrStaleEpoch},
			"epoch before the assignment": {"b", 1, lost, ErrStaleEpoch},
			"unknown member":              {"z", 2, kept, ErrUnknownMember},
		} {
			if err := checkCommit(g, c.member, c.epoch, c.parts); !errors.Is(err, c.want) {
				t.Errorf("%s: %v, want %v", name, err, c.want)
			}
		}
	}
}

// Older releases limited only the text of a regular expression.
func TestStoredRegexIsLoadedWhateverItsSize(t *testing.T) {
	const text = "t|(?:.......){1000}"
	s := Stored{consumer: &record.ConsumerValue{}, regexes: map[string]*record.RegexValue{text: {}}}
	if g := s.Restore(Limits{}, time.Unix(0, 0), session); g.subscriptions.regexes[text] == nil || g.Bytes() < 1<<20 {
		t.Errorf("it is not loaded, or is counted as %d bytes", g.Bytes())
	}
}

// librdkafka joins all patterns of a subscription into one expression.
func TestSubscriptionOfManyPatterns(t *testing.T) {
	var patterns []string
	for i := range 150 {
		patterns = append(patterns, fmt.Sprintf(`(^prod\.team%03d\.orders\..*)`, i))
	}
	text := strings.Join(patterns, "|")
	re, err := new(subscriptions).compile(Heartbeat{Regex: &text})
	if err != nil {
		t.Fatal(err)
	}
	if !re.re.MatchString("prod.team149.orders.eu") || re.re.MatchString("prod.team150.orders.eu") {
		t.Error("the expression matches the wrong topics")
	}
}
