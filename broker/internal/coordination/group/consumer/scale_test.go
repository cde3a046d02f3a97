package consumer

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/group/record"
)

// checkTotals compares the totals with a scan of the members.
func checkTotals(t fatal, g *Group) {
	t.Helper()
	want, targeted := newTotals(), 0
	var first time.Time
	for id, m := range g.members.byID {
		fresh := *m
		fresh.counted = contribution{}
		want.recount(&fresh)
		if !fresh.counted.due.Equal(m.counted.due) {
			t.Fatalf("%q is queued for %v, want %v", id, m.counted.due, fresh.counted.due)
		}
		for _, at := range m.deadlines() {
			if !at.IsZero() && (first.IsZero() || at.Before(first)) {
				first = at
			}
		}
		targeted += len(g.assignments.target[id])
	}
	got := &g.members.totals
	if due, _ := g.Deadline(); !due.Equal(first) || len(got.due) != len(want.due) || got.bytes != want.bytes || targeted != g.assignments.targeted ||
		!maps.Equal(got.topics, want.topics) || !maps.Equal(got.regexes, want.regexes) || !maps.Equal(got.stable, want.stable) {
		t.Fatalf("totals %+v, want %+v; deadline %v, want %v; %d partitions, want %d", got, want, due, first, g.assignments.targeted, targeted)
	}
}

// starting is a group that members join at one moment, with two partitions for each.
type starting struct {
	*Group
	image       *Image
	now         time.Time
	assignments int
}

func (s *starting) heartbeat(tb testing.TB, e Heartbeat) {
	e.Session, e.AssignmentInterval = time.Minute, time.Second
	_, records, err := s.Heartbeat(s.now, s.image, e)
	if err != nil {
		tb.Fatal(err)
	}
	if slices.ContainsFunc(records, func(r Record) bool { return r.Key.Kind == record.Target }) {
		s.assignments++
	}
	_, _ = s.Deadline() // as the coordinator does
	_, _ = s.Bytes(), s.State()
}

func start(tb testing.TB, members int) *starting {
	s := &starting{Group: New(Limits{}), image: NewImage(1, map[string]Topic{"t": {ID{1}, int32(2 * members)}}), now: time.Unix(1, 0)}
	for n := range members {
		s.heartbeat(tb, full(fmt.Sprint("m", n), JoinEpoch))
	}
	return s
}

func TestLargeGroupBatchesJoins(t *testing.T) {
	if s := start(t, 31); s.assignments != 31 {
		t.Errorf("%d assignments for 31 members", s.assignments)
	}
	small, s := start(t, 100), start(t, 1000)
	if s.assignments > 2*small.assignments || s.State() != Assigning {
		t.Fatalf("%d assignments for 100 members, and %d for 1,000, which are %s", small.assignments, s.assignments, s.State())
	}
	s.now = s.now.Add(time.Second)
	for range 3 {
		for _, m := range s.members.sorted() {
			s.heartbeat(t, full(m.id, m.epoch, m.assigned...))
		}
	}
	checkTotals(t, s.Group)
	if s.State() != Stable || slices.ContainsFunc(s.members.sorted(), func(m *Member) bool { return len(m.assigned) != 2 }) {
		t.Errorf("after the interval the group is %s, or unbalanced", s.State())
	}
	s.heartbeat(t, full("late", JoinEpoch))
	before := s.assignments
	s.image = s.image.With(2, "t", Topic{ID{1}, 3000})
	s.heartbeat(t, minimal("m0", s.members.byID["m0"].epoch))
	if s.assignments != before+1 {
		t.Error("new partitions wait for the interval")
	}
}

// countingFilter allows every topic.
type countingFilter struct{ calls int }

func (f *countingFilter) Allows(string) bool { f.calls++; return true }

// subscribed returns a group whose pattern matches one of many topics.
func subscribed(tb testing.TB, topics int, filter TopicFilter) *starting {
	s := &starting{Group: New(Limits{}), image: NewImage(1, nil), now: time.Unix(1, 0)}
	for n := range topics {
		s.addTopic(fmt.Sprintf("team-%05d.orders", n))
	}
	e := full("m", JoinEpoch)
	e.Topics, e.Regex, e.Filter = nil, new(`.*-00007\..*`), filter
	s.heartbeat(tb, e)
	return s
}

func (s *starting) addTopic(name string) {
	v := s.image.version + 1
	s.image = s.image.With(v, name, Topic{ID{byte(v), byte(v >> 8), byte(v >> 16), byte(v >> 24)}, 1})
}

func (s *starting) notice(tb testing.TB, filter TopicFilter) {
	e := minimal("m", s.members.byID["m"].epoch)
	e.Filter = filter
	s.heartbeat(tb, e)
}

// A pattern is matched against new topics only, and new ACLs are applied to its matches only.
func TestPatternVisitsOnlyChanges(t *testing.T) {
	filter := &countingFilter{}
	s := subscribed(t, 100, filter)
	for _, re := range s.subscriptions.regexes {
		all, err := compileRegex(".*", 1<<20) // would subscribe to each topic that is visited
		if err != nil {
			t.Fatal(err)
		}
		re.re = all.re
	}
	s.addTopic("new")
	s.notice(t, filter)
	changed := &countingFilter{}
	s.notice(t, changed)
	if got := s.subscriptions.topicsOf(s.members.byID["m"]); !slices.Equal(got, []string{"new", "team-00007.orders"}) || changed.calls != 2 {
		t.Errorf("subscribed to %v after %d calls of the new filter", got, changed.calls)
	}
	s.image = s.image.Without(s.image.version+1, "new")
	s.notice(t, changed)
	if s.IsSubscribed("new") {
		t.Error("subscribed to a deleted topic")
	}
}

// BenchmarkScale_NewTopic creates and deletes a topic that a group's pattern does not match.
func BenchmarkScale_NewTopic(b *testing.B) {
	for _, n := range []int{1000, 10_000} {
		b.Run(fmt.Sprint("topics=", n), func(b *testing.B) {
			s := subscribed(b, n, nil)
			for b.Loop() {
				s.addTopic("unrelated")
				s.notice(b, nil)
				s.image = s.image.Without(s.image.version+1, "unrelated")
				s.notice(b, nil)
			}
		})
	}
}

// BenchmarkScale_GroupStart lets all members of a group join.
func BenchmarkScale_GroupStart(b *testing.B) {
	for _, n := range []int{100, 1000} {
		b.Run(fmt.Sprint("members=", n), func(b *testing.B) {
			for b.Loop() {
				start(b, n)
			}
		})
	}
}
