package meta

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// ChangedPartitions and Reassigning agree with a scan of all partitions, and a change leaves earlier images alone (M5).
func TestChangesAgreeWithScan(t *testing.T) {
	const partitions = 8
	r, id := rand.New(rand.NewPCG(1, 1)), NewUUID()
	with := func(i *Image, changes ...Change) *Image {
		next, err := i.With(i.Index()+1, changes...)
		if err != nil {
			t.Fatal(err)
		}
		return next
	}
	placed := make([]Placement, partitions)
	for n := range placed {
		placed[n] = Placement{int32(n), Replicas{Brokers: []int32{1}}}
	}
	image := with(&Image{}, NewTopic(id, "t", nil, placed...)...)
	if got := slices.Collect(image.ByID.Get(id).ChangedPartitions(&Image{})); len(got) != partitions {
		t.Fatalf("changed partitions of a new topic: %v", got)
	}
	for range 200 {
		before, old := image, maps.Collect(image.ByID.Get(id).Replicas.All())
		var changes []Change
		for range 1 + r.IntN(3) {
			at := Replicas{Brokers: []int32{1, 2}, Adding: []int32{2}[:r.IntN(2)], Removing: []int32{1}[:r.IntN(2)]}
			changes = append(changes, Place(id, Placement{r.Int32N(partitions), at})...)
		}
		image = with(before, changes...)
		var changed []int
		var reassigning []PartitionID
		for n, at := range image.ByID.Get(id).Replicas.All() {
			if len(at.Brokers) != len(old[n].Brokers) || len(at.Adding) != len(old[n].Adding) || len(at.Removing) != len(old[n].Removing) {
				changed = append(changed, n)
			}
			if len(at.Adding)+len(at.Removing) > 0 {
				reassigning = append(reassigning, PartitionID{id, int32(n)})
			}
		}
		if got := slices.Collect(image.ByID.Get(id).ChangedPartitions(before)); !slices.Equal(got, changed) {
			t.Fatalf("changed partitions %v, want %v", got, changed)
		}
		if got := image.Reassigning(); !slices.Equal(got, reassigning) {
			t.Fatalf("reassigning %v, want %v", got, reassigning)
		}
	}
	if got := with(image, RemoveTopic(id)).Reassigning(); len(got) > 0 {
		t.Errorf("reassigning %v of a deleted topic", got)
	}
}
