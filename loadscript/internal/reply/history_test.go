package reply

import "testing"

func TestADuplicateAfterTheTimeoutIsRepeated(t *testing.T) {
	m, id := NewMatcher(2, 10, 100), []byte("order-1")
	m.Start()
	m.Request(Request{ID: id, Slot: 1}, 0)
	m.Reply(Reply{ID: id}, 1)
	m.Expire(50)
	m.Reply(Reply{ID: id}, 50)
	// The late reply to a later request with the same ID is no duplicate.
	m.Request(Request{ID: id, Slot: 1, Intended: 60}, 60)
	m.Expire(100)
	m.Reply(Reply{ID: id}, 100)
	if got := m.Result(); got.Slots[1] != (Counts{Answered: 1, Missing: 1, Repeated: 1}) || got.Unmatched != 1 {
		t.Errorf("%+v", got)
	}
}

func TestTheHistoryIsBounded(t *testing.T) {
	var h history
	for key := range ID(2*minHistory + 1) {
		h.add(key, 1)
	}
	_, old := h.find(minHistory - 1)
	if _, recent := h.find(minHistory); old || !recent {
		t.Errorf("it has the old ID: %v, and the recent one: %v", old, recent)
	}
}
