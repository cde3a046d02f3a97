package recovery

import (
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/segment"
)

// replayWriter writes replayed batches to a segment. It holds back each batch's last partial page until the next batch
// completes it. The segment has been evicted, so the kernel would otherwise read a page from the disk for every batch.
type replayWriter struct {
	seg  *segment.Segment
	held []byte
	pos  int64 // position of held in the segment
}

func (w *replayWriter) write(b []byte, pos int64) error {
	if pos != w.pos+int64(len(w.held)) {
		if err := w.flush(); err != nil {
			return err
		}
		w.pos = pos
	}
	if boundary := (pos + int64(len(b))) &^ (disk.PageSize - 1); boundary > pos {
		if err := w.seg.Write([][]byte{w.held, b[:boundary-pos]}, w.pos); err != nil {
			return err
		}
		b = b[boundary-pos:]
		w.held = w.held[:0]
		w.pos = boundary
	}
	w.held = append(w.held, b...)
	return nil
}

// flush writes what is held back.
func (w *replayWriter) flush() error {
	if len(w.held) == 0 {
		return nil
	}
	held := w.held
	w.held = nil
	return w.seg.Write([][]byte{held}, w.pos)
}
