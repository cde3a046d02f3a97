package inflight

import (
	"testing"

	"github.com/streambus/streambus/engine/batch"
)

func TestArrivals(t *testing.T) {
	var x Arrivals
	limit := 2
	add := func(what string, key uint64, sequence batch.Sequence, want bool) *Arrival {
		t.Helper()
		a, oldest := x.Add(Batch{Key: key, Sequence: sequence}, sequence+1, limit)
		if oldest != want {
			t.Errorf("%s: oldest is %v", what, oldest)
		}
		return a
	}
	first := add("the first on its connection", 1, 7, true)
	add("behind an uncommitted batch", 1, 8, false)
	first.Commit()
	add("only an earlier batch is committed", 1, 9, false)
	add("another partition", 2, 10, true)
	add("a retry", 1, 8, true).Commit()
	add("behind a committed batch", 1, 9, true)
	add("back from another leader", 1, 20, true)
	add("over the limit", 3, 0, false).Commit()
	limit++
	add("behind a batch that was over the limit", 3, 1, false)
}
