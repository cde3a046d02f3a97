package mirror

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestDeletedCopyExpires(t *testing.T) {
	hour := func(n int64) time.Time { return time.Unix(n*3600, 0) }
	d := newDeletion(10*time.Hour, hour(1), hour(100))
	for name, c := range map[string]struct {
		keep           time.Duration
		mirror, target int64
		want           bool
	}{
		"both clocks agree":         {10, 111, 111, true},
		"a clock was slow":          {10, 101, 101, false},
		"the mirror's clock jumps":  {10, 999, 101, false},
		"the target's clock jumps":  {10, 101, 999, false},
		"the time is extended":      {20, 111, 111, false},
		"another mirror keeps less": {1, 105, 105, false},
	} {
		if got := d.expired(c.keep*time.Hour, hour(c.mirror), hour(c.target)); got != c.want {
			t.Errorf("%s: expired is %t", name, got)
		}
	}
	if (deletion{}).expired(time.Hour, hour(999)) {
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
	x.record.Deleted = newDeletion(time.Hour, time.Now())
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
