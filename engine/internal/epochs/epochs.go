// Package epochs records the start offset of each leader epoch in a log, so that a follower or consumer can find where
// it diverges from the log (KIP-101, KIP-320). It is pure: the log's lock guards it, and it is rebuilt from batch
// headers.
//
// # Invariants
//
//	H1  Epochs and their start offsets both increase strictly.
//	H2  At most Max epochs are kept; the oldest are dropped.
package epochs

import (
	"slices"
	"sort"

	"github.com/streambus/streambus/engine/batch"
)

// Max bounds the memory of a History to 64 KiB.
const Max = 4096

// Entry says that the epoch's first record is, or would be, at Start.
type Entry struct {
	Epoch batch.Epoch
	Start batch.Offset
}

// History is the epochs of one log, the oldest first. The zero value is empty.
type History struct {
	entries []Entry
}

// Before returns the epochs that begin below end, in order. The slice is read-only, and later changes do not affect it.
func (h *History) Before(end batch.Offset) []Entry {
	n := len(h.entries)
	for n > 0 && h.entries[n-1].Start >= end {
		n--
	}
	return h.entries[:n:n]
}

// Restore replaces the history. It returns false and changes nothing if entries violates H1 or H2.
func (h *History) Restore(entries []Entry) (ok bool) {
	for i := 1; i < len(entries); i++ {
		if entries[i].Epoch <= entries[i-1].Epoch || entries[i].Start <= entries[i-1].Start {
			return false
		}
	}
	if len(entries) > Max {
		return false
	}
	h.entries = entries
	return true
}

// Add records a batch's epoch and offset. Batches must arrive in offset order. A missing epoch, or one that is not
// newer than the last, is ignored.
func (h *History) Add(e batch.Epoch, at batch.Offset) {
	n := len(h.entries)
	if e < 0 || (n > 0 && e <= h.entries[n-1].Epoch) {
		return
	}
	for n > 0 && h.entries[n-1].Start >= at { // that epoch has no records left
		n--
		h.entries = slices.Clone(h.entries[:n])
	}
	if n >= Max {
		h.entries = slices.Clone(h.entries[n-Max/2:])
	}
	h.entries = append(h.entries, Entry{e, at})
}

// Truncate removes the epochs that begin at or after end.
func (h *History) Truncate(end batch.Offset) {
	n := sort.Search(len(h.entries), func(i int) bool { return h.entries[i].Start >= end })
	h.entries = slices.Clone(h.entries[:n]) // the old slice may be shared
}

// TrimTo removes the epochs that end at or before start, and makes the one that contains start begin there.
func (h *History) TrimTo(start batch.Offset) {
	n := sort.Search(len(h.entries), func(i int) bool { return h.entries[i].Start > start })
	if n == 0 {
		return
	}
	h.entries = slices.Clone(h.entries[n-1:])
	h.entries[0].Start = max(h.entries[0].Start, start)
}

// Last is the newest epoch; ok is false when there is none.
func (h *History) Last() (e Entry, ok bool) {
	if len(h.entries) == 0 {
		return e, false
	}
	return h.entries[len(h.entries)-1], true
}

// EndOf returns the largest known epoch that is at most e, and the offset at which the next epoch begins, or end if
// there is none. If e is older than all known epochs, it returns e itself and the start of the oldest entry (or end),
// so that a client that had read all of e continues there, as with Kafka's LeaderEpochFileCache. ok is false only for
// NoEpoch.
func (h *History) EndOf(e batch.Epoch, end batch.Offset) (epoch batch.Epoch, at batch.Offset, ok bool) {
	if e <= batch.NoEpoch {
		return batch.NoEpoch, batch.NoOffset, false
	}
	n := sort.Search(len(h.entries), func(i int) bool { return h.entries[i].Epoch > e })
	if n < len(h.entries) {
		end = h.entries[n].Start
	}
	if n > 0 {
		e = h.entries[n-1].Epoch
	}
	return e, end, true
}
