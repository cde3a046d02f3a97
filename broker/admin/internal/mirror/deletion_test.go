package mirror

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestDeletedCopyExpires(t *testing.T) {
	hour := func(n int64) time.Time { return time.Unix(n*3600, 0) }
	const week = "604800000"
	for name, c := range map[string]struct {
		brokers           int
		policy, retention string
		keep, reported    time.Duration
		now               int64
		want              bool
	}{
		"both clocks agree":            {2, "compact", "-1", 10, 11, 111, true},
		"the date jumps":               {2, "compact", "-1", 10, 1, 999, false},
		"the monotonic clock jumps":    {2, "compact", "-1", 10, 999, 101, false},
		"the time is extended":         {2, "compact", "-1", 20, 11, 111, false},
		"another mirror keeps less":    {2, "compact", "-1", 1, 5, 105, false},
		"one broker, within retention": {1, "delete", week, 10, 167, 267, false},
		"one broker, after retention":  {1, "compact,delete", week, 10, 169, 269, true},
		"one broker, short retention":  {1, "delete", "1", 1, 5, 105, false},
		"one broker, no retention":     {1, "delete", "-1", 10, 999, 999, false},
		"one broker, huge retention":   {1, "delete", unlimitedMillis, 10, 999, 999, false},
		"one broker, compacted":        {1, "compact", week, 10, 999, 999, false},
	} {
		d := newDeletion(hour(100), 10*time.Hour, c.brokers, settings{"cleanup.policy": {value: c.policy}, "retention.ms": {value: c.retention}})
		if got := d.expired(c.keep*time.Hour, hour(c.now), c.reported*time.Hour); got != c.want {
			t.Errorf("%s: expired is %t", name, got)
		}
	}
	if (deletion{}).expired(time.Hour, hour(999), 999*time.Hour) {
		t.Error("the old copy of a rebuild expires")
	}
}

func TestDeletionNeedsEveryBroker(t *testing.T) {
	old, next := &side{id: topicID{1}}, &side{id: topicID{2}}
	for name, c := range map[string]struct {
		listed, named *side
		confirmed     bool
	}{
		"deleted":                  {nil, nil, true},
		"re-created":               {next, next, true},
		"hidden":                   {nil, &side{err: kerr.TopicAuthorizationFailed}, false},
		"the listing is stale":     {nil, old, false},
		"a broker has the old one": {next, old, false},
	} {
		if err := (&topic{source: c.listed}).doubtDeletion(c.named); (err == nil) != c.confirmed {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Without topic IDs, only the recorded deletion shows that a topic is a new one.
func TestRecreatedWithoutTopicIDs(t *testing.T) {
	x := &topic{source: &side{}, record: &topicRecord{}}
	if x.sourceDeleted() {
		t.Error("a topic without an ID counts as deleted")
	}
	x.record.Deleted = deletion{At: time.Now()}
	if p, _ := x.deletedPhase(); !x.sourceDeleted() || p != phaseRecreated {
		t.Errorf("its phase is %s", phaseNames[p])
	}
}

func TestSiblingIsNotExposed(t *testing.T) {
	for acls, want := range map[string]string{
		"false; allow app all t-1":              "[]",
		"true; allow app all t-":                "[ALLOW User:app ALL on TOPIC old]",
		"true; allow * all *; deny bob read t-": "[DENY User:bob READ on TOPIC old]",
		"true; allow * all *; deny bob read *":  "[]",
		"none":                                  "[]",
	} {
		if got := fmt.Sprint(policyOf(t, acls).siblingACLs("t-1", "old")); got != want {
			t.Errorf("%s: %s, want %s", acls, got, want)
		}
	}
}
