package decisions

import (
	"reflect"
	"testing"
	"time"
)

var (
	exhausted = Condition{Report: Report{Exhausted: true}}
	corrupt   = Condition{Report: Report{MoreCorrupt: true}}
)

// report gives some brokers a condition, and makes the others healthy.
func (c *cluster) report(x Condition, brokers ...int32) {
	c.policy.Reported.Brokers = map[int32]Condition{}
	for _, id := range brokers {
		c.policy.Reported.Brokers[id] = x
	}
}

func TestReportsOfBrokers(t *testing.T) {
	i, now := newCluster(t, 2).image, time.Unix(1e9, 0)
	r := NewReports(time.Second, now)
	want := func(what string, broker int32, x Condition) {
		t.Helper()
		if got := r.At(i, now).Brokers[broker]; !reflect.DeepEqual(got, x) {
			t.Errorf("%s: %+v, want %+v", what, got, x)
		}
	}
	now = now.Add(time.Second)
	bad := Report{Exhausted: true, Stalled: true, Overflow: 7, Corrupt: map[Partition]bool{{Index: 3}: true}}
	for _, news := range []bool{true, false} {
		if exhausted, corrupt := r.Add(i, 1, bad, now); exhausted != news || corrupt != news {
			t.Errorf("the news are %t and %t, want %t", exhausted, corrupt, news)
		}
	}
	want("a report", 1, Condition{Report: bad})
	want("a broker that the new controller has not heard", 2, Condition{Unreported: true})
	r.Add(i, 1, Report{}, now)
	want("only the exhaustion outlasts a later report", 1, exhausted)
	r.Add(i, 1, bad, now)
	now = now.Add(ReportLifetime)
	want("an expired report", 1, Condition{})
	want("a broker with nothing to report", 2, Condition{})
}

func TestReportsOfPartitions(t *testing.T) {
	i, now := newCluster(t, 2).image, time.Unix(1e9, 0)
	r, term := NewReports(time.Second, now), Leadership{Epoch: 4}
	r.AddVerified(term, []int32{1, 2}, now)
	r.AddConflicts(2, []Objection{{Leadership: term}}, now)
	for _, x := range []struct {
		age                time.Duration
		verified, conflict bool
	}{{0, true, true}, {ReportLifetime, false, true}, {conflictLifetime, false, false}} {
		c := r.At(i, now.Add(x.age))
		if c.verified(term, []int32{1, 2}) != x.verified || c.verified(term, []int32{1}) || c.Conflicts[Replica{Broker: 2}] != x.conflict {
			t.Errorf("after %v: %+v", x.age, c)
		}
	}
}
