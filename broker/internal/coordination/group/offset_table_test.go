package group

import (
	"maps"
	"math/rand/v2"
	"testing"
)

// The table behaves like a map while it grows beyond maxScanned and shrinks again.
func TestOffsetTable(t *testing.T) {
	var table offsetTable
	want, r := map[TopicPartition]stored{}, rand.New(rand.NewPCG(1, 2))
	for step := range int64(2000) {
		s := stored{Committed: at([]string{"a", "b"}[r.IntN(2)], r.Int32N(maxScanned), 7), committedMs: step, changedMs: step - 1,
			expireMs: r.Int64N(2), seq: step + 1}
		s.TopicID[0], s.Epoch, s.Metadata = byte(step), 3, []string{"", "m"}[r.IntN(2)]
		if got, _ := table.get(s.TopicPartition); got != want[s.TopicPartition] {
			t.Fatalf("step %d: got %+v, want %+v", step, got, want[s.TopicPartition])
		}
		if growing := step/500%2 == 0; growing == (r.IntN(10) > 0) {
			table.set(s)
			want[s.TopicPartition] = s
		} else {
			table.delete(s.TopicPartition)
			delete(want, s.TopicPartition)
		}
		if table.len() != len(want) || !maps.Equal(maps.Collect(table.all()), want) {
			t.Fatalf("step %d: the table differs", step)
		}
	}
}
