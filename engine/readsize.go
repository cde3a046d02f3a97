package engine

import "github.com/streambus/streambus/engine/batch"

// Oversized implements replicalog.Log.
func (r replicaControl) Oversized(from, end batch.Offset, maxBytes int) (size int) {
	size, known := r.l.cachedSize(from, end)
	if !known {
		size = r.l.storedSize(from, end, maxBytes)
	}
	if size <= maxBytes {
		return 0
	}
	return size
}

// cachedSize returns the size of the first batch in [from, end), or 0 if there is none. known is false if only a segment
// can tell.
func (l *Log) cachedSize(from, end batch.Offset) (size int, known bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	end = min(end, l.core.Flushed) // E3
	if from < l.core.Start || from >= end || l.core.Closed() {
		return 0, true
	}
	if i, ok := l.recent.Find(from); ok {
		if b := l.recent.Get(i); b.Next <= end {
			size = int(b.Size)
		}
		return size, true
	}
	s := spanOf(l.recent.Direct, from, end, 1)
	defer s.Release()
	return s.size, s.size > 0
}

// storedSize returns the size in the header of the first batch in [from, end). It returns 0 without I/O if the index shows
// that the batch fits maxBytes, and after an error, which a Read then reports.
func (l *Log) storedSize(from, end batch.Offset, maxBytes int) int {
	w, err := l.segments.window(from, end)
	if err != nil || w.seg == nil {
		return 0
	}
	defer func() { _ = w.seg.Release() }() // read-only

	// The batch is either the indexed one at the ceiling, or lies between the floor and that.
	l.mu.Lock()
	ceiling := w.seg.CeilingOffset(from)
	largest := max(ceiling-w.floor, w.seg.CeilingPosition(ceiling+1)-ceiling)
	l.mu.Unlock()
	if largest <= int64(maxBytes) {
		return 0
	}

	at, ok := w.sums.FindUnverified(from, w.floor, w.limit)
	if !ok || at.Next > w.end {
		return 0
	}
	return int(at.Size)
}
