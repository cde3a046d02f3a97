package commit

import (
	"github.com/streambus/streambus/engine/disk"
)

// maxDirectFrame is the size up to which a frame bypasses the page cache. Direct I/O saves the most CPU on small
// frames. Large ones are most of what a start after a crash of the process replays, which is faster from the page
// cache.
const maxDirectFrame = 256 << 10

// writer writes frames and marks. It belongs to the commit goroutine.
type writer struct {
	q       disk.Queue
	staged  *disk.Arena // aligned memory for a direct write; nil: direct I/O is off
	refused func(error)
	op      disk.WriteOp
	one     [1][]byte
	syncs   []disk.SyncOp
}

func newWriter(o Options) *writer {
	w := &writer{q: disk.NewQueue(o.FS), refused: o.DirectRefused}
	if o.Direct {
		w.staged, _ = disk.NewArena(maxDirectFrame) // without it the writes are buffered
	}
	return w
}

func (w *writer) close() {
	w.q.Close()
	w.stopDirect()
}

func (w *writer) stopDirect() {
	if w.staged != nil {
		_ = w.staged.Free() // unmapping a mapping does not fail
		w.staged = nil
	}
}

// flush writes a frame at pos, and makes it durable together with the batches that it places.
func (w *writer) flush(f *file, frame [][]byte, pos int64, placed []disk.SyncOp) error {
	frameOnly := len(placed) == 0
	done, err := w.direct(f, frame, pos, frameOnly)
	switch {
	case done && (frameOnly || err != nil):
		return err
	case !done:
		if f.direct != nil { // the page cache may lack the last page, and would read it for a partial write
			size := (&disk.WriteOp{Bufs: frame}).Len()
			frame = append(frame, zeros[:disk.PageUp(size)-size])
		}
		if err := f.WriteVec(frame, pos); err != nil {
			return err
		}
	}
	if frameOnly {
		return f.Sync()
	}
	w.syncs = append(append(w.syncs[:0], disk.SyncOp{File: f.File}), placed...)
	defer clear(w.syncs)
	return w.q.Sync(w.syncs)
}

// write writes a mark at pos, unsynced.
func (w *writer) write(f *file, mark [][]byte, pos int64) error {
	if done, err := w.direct(f, mark, pos, false); done {
		return err
	}
	return f.WriteVec(mark, pos)
}

// direct writes bufs by direct I/O, padded with zeros. done is false if they must go through the page cache instead.
func (w *writer) direct(f *file, bufs [][]byte, pos int64, durable bool) (done bool, err error) {
	w.op = disk.WriteOp{File: f.direct, Off: pos, Bufs: bufs, Durable: durable}
	size := w.op.Len()
	if w.staged == nil || f.direct == nil || size > maxDirectFrame {
		w.op.Bufs = nil
		return false, nil
	}
	b, n := w.staged.Bytes()[:disk.PageUp(size)], 0
	for _, buf := range bufs {
		n += copy(b[n:], buf)
	}
	clear(b[n:])
	w.one[0], w.op.Bufs = b, w.one[:]
	w.q.Write(&w.op)
	w.q.Wait()
	if disk.DirectRefused(w.op.Err) && !disk.SyncFailed(w.op.Err) {
		if w.stopDirect(); w.refused != nil {
			w.refused(w.op.Err)
		}
		return false, nil
	}
	return true, w.op.Err
}
