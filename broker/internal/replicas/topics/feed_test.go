package topics

import (
	"maps"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/engine/disk"
)

// A standalone broker's Feed reports each change once, and none that may still be rolled back.
func TestStandaloneFeed(t *testing.T) {
	r := open(t, disk.NewMem())
	feed, last := r.NewFeed(), int64(0)
	expect := func(err error, want map[string]int) {
		t.Helper()
		got := map[string]int{}
		feed(func(version int64, name string, topic *meta.Topic) {
			if version <= last {
				t.Errorf("version %d follows %d", version, last)
			}
			last, got[name] = version, 0
			if topic != nil {
				got[name] = topic.Partitions
			}
		})
		if err != nil || !maps.Equal(got, want) {
			t.Fatalf("%v, %v; want %v", got, err, want)
		}
	}
	a, err := r.Create(t.Context(), Spec{Name: "a", Partitions: 1})
	expect(err, map[string]int{"a": 1})
	_, err = r.AddPartitions(t.Context(), "a", 2, nil)
	expect(err, map[string]int{"a": 2})
	expect(r.Delete(t.Context(), a.ID), map[string]int{"a": 0})
	_, err = r.Store().Topics().Create(t.Context(), "without-logs", 1, nil)
	expect(err, nil)
}
