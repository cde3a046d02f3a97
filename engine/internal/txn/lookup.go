package txn

import (
	"cmp"
	"slices"

	"github.com/streambus/streambus/engine/batch"
)

// Lookup returns a function that reports whether a transactional batch belongs to one of the aborted transactions.
// It sorts the slice in place, and retains it.
func Lookup(all []Aborted) func(batch.Batch) bool {
	order := func(a, b Aborted) int {
		return cmp.Or(cmp.Compare(a.ProducerID, b.ProducerID), cmp.Compare(a.First, b.First))
	}
	slices.SortFunc(all, order)
	return func(b batch.Batch) bool {
		i, begins := slices.BinarySearchFunc(all, Aborted{ProducerID: b.ProducerID(), First: b.BaseOffset()}, order)
		return begins || i > 0 && all[i-1].ProducerID == b.ProducerID() && b.BaseOffset() < all[i-1].Last
	}
}
