package reply

import (
	"strconv"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestOutcomes(t *testing.T) {
	m := NewMatcher("out", 2, 100, 10)
	m.Probe(Request{ID: []byte("answered"), Want: 1}) // both have the ID of a later request
	m.Probe(Request{ID: []byte("slow probe"), Want: 1})
	m.Reply(Reply{Topic: "out", ID: []byte("answered")}, 0)
	if m.PendingProbes() != 1 {
		t.Errorf("%d pending probes, want 1", m.PendingProbes())
	}
	m.Start()
	for _, id := range []string{"answered", "dropped", "late", "answered", "", "slow probe"} {
		m.Request(Request{ID: []byte(id), Want: 1, Slot: 1, Intended: 10}, 15)
	}
	m.Cancel(m.Request(Request{ID: []byte("rejected"), Want: 1, Slot: 1, Intended: 10}, 15), false)
	m.Request(Request{ID: []byte("warm-up"), Want: 1, Slot: 0, Intended: 50}, 50)
	if slot, latency, first := m.Reply(Reply{Topic: "out", ID: []byte("answered")}, 110); slot != 1 || latency != 100 || !first {
		t.Errorf("slot %d, latency %d, first %t; want the time since the intended send", slot, latency, first)
	}
	for id, now := range map[string]int64{"answered": 110, "late": 111, "foreign": 20, "slow probe": 20, "": 20} {
		if _, _, first := m.Reply(Reply{Topic: "out", ID: []byte(id)}, now); first {
			t.Errorf("reply %q was measured", id)
		}
	}
	if tracked := m.Expire(111); tracked != 1 {
		t.Errorf("%d requests are tracked, want 1", tracked)
	}
	want := Result{Slots: []Counts{{}, {Answered: 1, Missing: 2, Late: 1, Received: 3, Repeated: 1}},
		ByTopic: map[string]int64{"out": 3}, Pending: 1, Unmatched: 2, Anonymous: 1,
		Skipped: 1, NoID: 1, ReusedID: 1, Examples: Examples{
			Missing: []string{`the request "late", due at 00:00:00.000 UTC, got no reply within 100ns in out`,
				`the request "dropped", due at 00:00:00.000 UTC, got no reply within 100ns in out`},
			Repeated: []string{`the reply to "answered" in out at partition 0, offset 0 is a duplicate`},
		}}
	if diff := cmp.Diff(want, m.Result()); diff != "" {
		t.Error(diff)
	}
}

func TestFilteredRequestsNeedNoUniqueID(t *testing.T) {
	for replies, counts := range []Counts{{Missing: 1}, {Answered: 1, Received: 1}, {Answered: 1, Received: 2, Repeated: 1}} {
		m, id := NewMatcher("out", 1, 100, 10), []byte("order")
		m.Start()
		for _, r := range []Request{
			{Filtered: true}, {ID: id, Filtered: true}, {ID: id, Want: 1, Intended: 50}, {ID: id, Intended: 60, Filtered: true},
		} {
			m.Request(r, r.Intended)
		}
		m.Expire(120)
		for range replies {
			m.Reply(Reply{Topic: "out", ID: id}, 120)
		}
		if tracked := m.Expire(200); tracked != 0 {
			t.Errorf("%d requests are still tracked", tracked)
		}
		if got := m.Result(); got.Slots[0] != counts || got.Filtered != 3 || got.NoID+got.ReusedID+got.Unmatched+got.Pending > 0 {
			t.Errorf("%d replies: %+v", replies, got)
		}
	}
}

func TestMemoryIsBounded(t *testing.T) {
	const n, limit = 100_000, 50
	for name, c := range map[string]struct {
		timeout int64
		answer  bool
		want    Result
	}{
		"by the timeout":      {10, false, Result{Slots: []Counts{{Missing: n - 11}}, Pending: 11}},
		"answered ones leave": {n, true, Result{Slots: []Counts{{Answered: n, Received: n}}, ByTopic: map[string]int64{"out": n}}},
		"by the limit":        {n, false, Result{Slots: []Counts{{}}, Pending: limit, Overflow: n - limit}},
	} {
		m := NewMatcher("out", 1, 0, limit)
		m.timeout, m.history.maxRequests = c.timeout, limit
		m.Start()
		for i := range int64(n) {
			id := strconv.AppendInt(nil, i, 10)
			m.Request(Request{ID: id, Want: 1, Slot: 0, Intended: i}, i)
			if c.answer {
				m.Reply(Reply{Topic: "out", ID: id}, i)
			}
			if len(m.requests) > 2*limit || cap(m.active) > 4*limit || m.saved > 5*limit {
				t.Fatalf("%s: %d requests, queue capacity %d", name, len(m.requests), cap(m.active))
			}
		}
		if diff := cmp.Diff(c.want, m.Result()); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}
