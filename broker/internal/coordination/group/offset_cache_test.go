package group

import (
	"fmt"
	"maps"
	"testing"

	"github.com/streambus/streambus/engine/batch"
	"pgregory.net/rapid"
)

// TestOffsetCacheTopicIndex checks that byTopic holds exactly the groups with offsets for a topic, so that deleting the
// topic visits no others.
func TestOffsetCacheTopicIndex(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a := newOffsetCache()
		for range 40 {
			group, producer := rapid.SampledFrom([]string{"g", "h"}).Draw(t, "group"),
				batch.ProducerID(rapid.IntRange(1, 2).Draw(t, "producer"))
			s := stored{Committed: at(rapid.SampledFrom([]string{"t", "u"}).Draw(t, "topic"), 0, 1)}
			s.Partition = rapid.Int32Range(0, 1).Draw(t, "partition")
			switch rapid.IntRange(0, 4).Draw(t, "operation") {
			case 0:
				a.put(group, s)
			case 1:
				a.putPending(group, producer, s)
			case 2:
				a.completeTxn(producer, rapid.Bool().Draw(t, "commit"))
			default:
				a.remove(group, s.TopicPartition)
			}
			want := map[string]map[string]bool{}
			for id, g := range a.byGroup {
				for _, tp := range g.all() {
					if want[tp.Topic] == nil {
						want[tp.Topic] = map[string]bool{}
					}
					want[tp.Topic][id] = true
				}
			}
			if !maps.EqualFunc(a.byTopic, want, maps.Equal) {
				t.Fatalf("indexed %v, want %v", a.byTopic, want)
			}
		}
	})
}

// Each deleted topic makes a group look for obsolete offsets, which must not copy or sort those of its other topics.
func TestObsoleteAmongManyOffsets(t *testing.T) {
	a := newOffsetCache()
	for i := range 1000 {
		a.put("g", stored{Committed: at(fmt.Sprint("t", i), 0, 1)})
	}
	var due []TopicPartition
	allocs := testing.AllocsPerRun(5, func() { due = a.get("g").obsolete(func(c Committed) bool { return c.Topic == "t7" }) })
	if len(due) != 1 || due[0].Topic != "t7" || allocs > 15 {
		t.Errorf("got %v with %v allocations", due, allocs)
	}
}
