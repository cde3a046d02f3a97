package meta

import (
	"maps"
	"testing"

	"pgregory.net/rapid"
)

// TestSharesFollowTopics checks that after any placements and deletions Shares equals a count over all partitions, and
// that the Shares of earlier images are unchanged.
func TestSharesFollowTopics(t *testing.T) {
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
			want := map[int32]Share{}
			for topic := range i.Topics.Values() {
				for _, at := range topic.Replicas {
					for rank, id := range at.Brokers {
						share := want[id]
						if share.Replicas++; rank == 0 {
							share.Preferred++
						}
						want[id] = share
					}
				}
			}
			if !maps.Equal(i.Shares, want) {
				t.Fatalf("image %d has %v, want %v", n, i.Shares, want)
			}
		}
	})
}
