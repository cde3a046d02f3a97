package consumer

import "testing"

// onlyTopic is a TopicFilter that allows one topic.
type onlyTopic string

func (o onlyTopic) Allows(topic string) bool { return topic == string(o) }

// TestRegexUsesFirstSubscribersFilter checks that a regular expression resolves with its first subscriber's filter
// until that member leaves. Heartbeats of a member with another filter must not flip the result.
func TestRegexUsesFirstSubscribersFilter(t *testing.T) {
	b := newHarness(t)
	re := ".*"
	joining := func(id string, s TopicFilter) Heartbeat {
		e := full(id, 0)
		e.Topics, e.Regex, e.Filter = nil, &re, s
		return e
	}
	if a := b.ok(joining("a", onlyTopic("u"))); len(a.Assigned) != 1 || a.Assigned[0].Topic != (ID{2}) {
		t.Fatalf("%+v", a)
	}
	b.ok(joining("b", onlyTopic("t")))
	epoch := b.g.Epoch()
	heartbeat := func(id string, s TopicFilter) {
		e := minimal(id, b.g.members.byID[id].epoch)
		e.Filter = s
		b.ok(e)
	}
	for range 3 {
		heartbeat("a", onlyTopic("u"))
		heartbeat("b", onlyTopic("t"))
	}
	if b.g.Epoch() != epoch || b.g.IsSubscribed("t") {
		t.Errorf("epoch %d after %d, reads t: %t", b.g.Epoch(), epoch, b.g.IsSubscribed("t"))
	}
	heartbeat("a", onlyTopic("t")) // the ACLs changed
	if b.g.Epoch() == epoch || !b.g.IsSubscribed("t") || b.g.IsSubscribed("u") {
		t.Errorf("epoch %d, reads t: %t, u: %t", b.g.Epoch(), b.g.IsSubscribed("t"), b.g.IsSubscribed("u"))
	}
	b.ok(minimal("a", LeaveEpoch))
	heartbeat("b", onlyTopic("u"))
	if b.g.IsSubscribed("t") || !b.g.IsSubscribed("u") {
		t.Errorf("after a has left: reads t: %t, u: %t", b.g.IsSubscribed("t"), b.g.IsSubscribed("u"))
	}
}
