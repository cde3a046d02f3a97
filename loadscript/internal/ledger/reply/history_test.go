package reply

import (
	"strconv"
	"strings"
	"testing"
)

func TestADuplicateAfterTheTimeoutIsRepeated(t *testing.T) {
	m, id := NewMatcher("out", 2, 10, 100), []byte("order-1")
	m.Start()
	m.Request(Request{ID: id, Want: 1, Slot: 1}, 0)
	m.Reply(Reply{ID: id}, 1)
	m.Expire(50)
	m.Reply(Reply{ID: id}, 50)
	// The late reply to a later request with the same ID is no duplicate.
	m.Request(Request{ID: id, Want: 1, Slot: 1, Intended: 60}, 60)
	m.Expire(100)
	m.Reply(Reply{ID: id}, 100)
	if got := m.Result(); got.Slots[1] != (Counts{Answered: 1, Missing: 1, Late: 1, Received: 3, Repeated: 1}) || got.Unmatched != 1 {
		t.Errorf("%+v", got)
	}
}

// Each letter of a history is an event: a reply for item a or b, a wrong reply (x), an abort (A) or a rejection (R). The
// timeout passes at every possible point, which must not change how the replies are judged.
func TestEveryReplyIsJudgedWheneverItArrives(t *testing.T) {
	for _, c := range []struct {
		want            int32
		history         string
		repeated, wrong int64
		lacksReplies    bool
	}{
		{0, "", 0, 0, false}, {0, "aa", 0, 2, false},
		{1, "a", 0, 0, false}, {1, "x", 0, 1, false}, {1, "ax", 1, 1, false}, {1, "xax", 2, 2, false},
		{1, "A", 0, 0, false}, {1, "Aa", 0, 1, false}, {1, "aA", 0, 1, false}, {1, "xaAa", 1, 3, false},
		{1, "R", 0, 0, false}, {1, "Ra", 0, 0, false}, {1, "Rx", 0, 1, false},
		{2, "ab", 0, 0, false}, {2, "a", 0, 0, true}, {2, "aa", 1, 0, true}, {2, "aabb", 2, 0, false}, {2, "aAb", 0, 2, false},
	} {
		for at := range len(c.history) + 1 {
			m, id, now := NewMatcher("out", 1, 10, 100), []byte("order"), int64(0)
			m.Start()
			tracked := m.Request(Request{ID: id, Want: c.want, Saved: []byte("total")}, now)
			events := c.history[:at] + "T" + c.history[at:]
			for _, event := range []byte(events) {
				switch event {
				case 'T':
					now = 50
					m.Expire(now)
				case 'A', 'R':
					m.Cancel(tracked, event == 'A')
				default:
					m.Reply(Reply{ID: id, Item: []byte{event}, Check: func(saved []byte) string {
						if event == 'x' || string(saved) != "total" {
							return "wrong"
						}
						return ""
					}}, now)
				}
			}
			got := m.Result().Slots[0]
			if got.Repeated != c.repeated || got.Wrong != c.wrong || (at == len(c.history) && (got.Missing > 0) != c.lacksReplies) {
				t.Errorf("%d expected, %s: %+v", c.want, events, got)
			}
		}
	}
}

func TestAnAbortDuringTheCheckCountsOnce(t *testing.T) {
	m, id := NewMatcher("out", 1, 10, 100), []byte("order")
	tracked := m.Request(Request{ID: id, Want: 1}, 0)
	m.Reply(Reply{ID: id, Check: func([]byte) string {
		m.Cancel(tracked, true)
		return "wrong"
	}}, 0)
	if got := m.Result().Slots[0]; got.Wrong != 1 {
		t.Errorf("%+v", got)
	}
}

func TestRepliesBeyondTheHistoryAreUnchecked(t *testing.T) {
	m := NewMatcher("out", 1, 0, 100)
	m.history = history{maxRequests: 5, maxBytes: 2500}
	m.Start()
	for i := range int64(8) {
		id := strconv.AppendInt(nil, i, 10)
		m.Request(Request{ID: id, Want: 1, Intended: i, Saved: make([]byte, 1000)}, i)
		m.Reply(Reply{ID: id}, i)
	}
	m.Expire(9)
	for i := range int64(8) {
		m.Reply(Reply{ID: strconv.AppendInt(nil, i, 10), Check: func([]byte) string { return "wrong" }}, 9)
	}
	if got := m.Result(); got.Slots[0].Repeated != 5 || got.Slots[0].Wrong != 2 || got.Unchecked != 6 {
		t.Errorf("%+v", got)
	}
}

func TestAbortAfterTheTimeoutNamesTheRequestByItsTime(t *testing.T) {
	m, id := NewMatcher("out", 1, 10, 100), []byte("order")
	r := m.Request(Request{ID: id, Want: 1}, 0)
	m.Reply(Reply{ID: id}, 1)
	m.Expire(20)
	m.Cancel(r, true)
	if got := m.Result().Examples.Wrong; r.id != "" || len(got) != 1 || !strings.Contains(got[0], "due at 00:00:00.000") {
		t.Errorf("the history keeps the ID %q, and the examples are %q", r.id, got)
	}
}
