package group

import (
	"slices"
	"testing"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine/batch"
)

// TestCompactionChangesNoOffset checks that a coordinator that loads a compacted log serves the same offsets as its
// predecessor, whatever order the transactions ended in.
func TestCompactionChangesNoOffset(t *testing.T) {
	one, two := Producer{7, 0}, Producer{8, 0}
	for name, by := range map[string][2]*Producer{
		"transactional, then plain":             {&one, nil},
		"plain, then transactional":             {nil, &one},
		"two transactions, the first ends last": {&one, &two},
	} {
		t.Run(name, func(t *testing.T) {
			s := &memLog{}
			c := startOn(t, Limits{}, s)
			for i, p := range by {
				done := partition.NewFuture()
				r := CommitRequest{Group: "g", Generation: NoGeneration, Producer: p, Offsets: []Committed{at("t", 0, batch.Offset(10+i))}}
				if err := c.CommitOffsets(r, done); err != nil || done.Wait(t.Context()) != nil {
					t.Fatal(err)
				}
			}
			for _, p := range slices.Backward(by[:]) {
				if p == nil {
					continue
				}
				done := partition.NewFuture()
				if err := c.Offsets.Marker(*p, 0, 0, true, done); err != nil || done.Wait(t.Context()) != nil {
					t.Fatal(err)
				}
			}
			before := c.Offsets.All("g")
			c.Close()
			s.batches = s.batches[1:] // compact away the older record
			c = startOn(t, Limits{}, s)
			defer c.Close()
			if found := c.Offsets.All("g"); !slices.Equal(found, before) {
				t.Errorf("%+v before compaction, %+v after", before, found)
			}
		})
	}
}
