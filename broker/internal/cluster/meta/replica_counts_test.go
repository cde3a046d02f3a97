package meta

import (
	"maps"
	"testing"

	"pgregory.net/rapid"
)

// TestReplicaCountsFollowTopics checks that after any placements and deletions ReplicaCounts equals a count over all
// partitions, and that the ReplicaCounts of earlier images are unchanged.
func TestReplicaCountsFollowTopics(t *testing.T) {
	brokers := rapid.SliceOfNDistinct(rapid.Int32Range(1, 4), 1, 3, rapid.ID)
	rapid.Check(t, func(t *rapid.T) {
		images := []*Image{{clustered: true}}
		for range rapid.IntRange(1, 30).Draw(t, "changes") {
			i, id := images[len(images)-1], UUID{rapid.ByteRange(1, 3).Draw(t, "topic")}
			recs := placedRecords(id,
				[]Placement{{rapid.Int32Range(0, 1).Draw(t, "partition"), Replicas{Brokers: brokers.Draw(t, "brokers")}}})
			if i.ByID.Get(id) == nil {
				recs = append([]record{{kind: topicCreated, id: id, name: id.String(), partitions: 2}}, recs...)
			} else if rapid.IntRange(0, 3).Draw(t, "delete") == 0 {
				recs = []record{{kind: topicDeleted, id: id}}
			}
			next, err := i.applyAll(recs)
			if err != nil {
				t.Fatal(err)
			}
			images = append(images, next)
		}
		for n, i := range images {
			want := map[int32]ReplicaCount{}
			for topic := range i.Topics.Values() {
				for _, at := range topic.Replicas.All() {
					for rank, id := range at.Brokers {
						count := want[id]
						count.Replicas++
						if rank == 0 {
							count.Preferred++
						}
						want[id] = count
					}
				}
			}
			if !maps.Equal(i.ReplicaCounts, want) {
				t.Fatalf("image %d has %v, want %v", n, i.ReplicaCounts, want)
			}
		}
	})
}
