package engine

import (
	"slices"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/pace"
	"github.com/streambus/streambus/engine/internal/tail"
)

// portion is one log's batches in the group that the committer is working on.
type portion struct {
	log     *Log
	entries []int // indexes into the group, in order
	bytes   int64
	borrows bool          // some batches are in the caller's memory or staged, and must be released soon
	extents []tail.Extent // where the caches hold the batches, if they do

	chosen bool         // for placing, which may still fail
	placed bool         // the batches go straight to their segment, and not into the frame
	direct bool         // and bypass the page cache
	write  disk.WriteOp // of a placed portion. Its File is open until the group is finished
}

func (s *portion) setPlaced(group []commit.Entry, placed bool) {
	s.placed = placed
	for _, i := range s.entries {
		group[i].Placed = placed
	}
}

// appends describes the current group to the pacer.
func (t *publisher) appends() pace.Appends {
	a := pace.Appends{Bytes: t.bytes}
	for i := range t.portions {
		switch s := &t.portions[i]; {
		case s.placed:
			a.Placed += s.bytes
		case t.unlogged && s.log.opts().Durability == PageCache && s.log.opts().FlushRecords == 0:
			a.Unsynced += s.bytes
		}
	}
	return a
}

// split divides a group into portions.
func (t *publisher) split(group []commit.Entry) {
	t.bytes = 0
	for i := range group {
		p, ok := group[i].Ref.(*logSegment)
		if !ok {
			continue
		}
		l := p.log
		t.bytes += int64(len(group[i].Batch))
		if l.portion == 0 {
			n := len(t.portions)
			t.portions = slices.Grow(t.portions, 1)[:n+1]
			old := &t.portions[n]
			*old = portion{log: l, entries: old.entries[:0], extents: old.extents[:0], write: disk.WriteOp{Bufs: old.write.Bufs[:0]}}
			l.portion = n + 1
		}
		s := &t.portions[l.portion-1]
		_, cached := group[i].Owner.(*tail.Chunk)
		s.entries, s.bytes, s.borrows = append(s.entries, i), s.bytes+int64(len(group[i].Batch)), s.borrows || !cached
	}
	for i := range t.portions {
		t.portions[i].log.portion = 0
	}
}

// finish resets the publisher after a group, and releases the cache chunks that it pinned.
func (t *publisher) finish() {
	for i := range t.portions {
		s := &t.portions[i]
		if s.write.File != nil {
			_ = s.write.File.Close() // the sync has reported any error
		}
		clear(s.write.Bufs)
		s.log, s.write.File = nil, nil
	}
	for _, chunk := range t.held {
		chunk.Release()
	}
	t.portions, t.held = t.portions[:0], t.held[:0]
}
