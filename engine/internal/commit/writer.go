package commit

import (
	"time"

	"github.com/streambus/streambus/engine/disk"
)

// writer writes frames and marks. It belongs to the commit goroutine.
type writer struct {
	q       disk.Queue
	staged  *disk.Arena // aligned memory for a direct write; nil: direct I/O is off
	refused func(error)
	ops     [stagedPieces]disk.WriteOp
	pieces  [stagedPieces][1][]byte
	syncs   []disk.SyncOp
}

func newWriter(o Options) *writer {
	w := &writer{q: disk.NewQueue(o.FS), refused: o.DirectRefused}
	if o.Direct {
		w.staged, _ = disk.NewArena(stagedPieces * pieceBytes) // without it the writes are buffered
	}
	if w.staged != nil {
		w.staged.UseHugePages() // the disk then gets one range of memory per write instead of one per page
	}
	return w
}

// overlaps reports whether direct writes run concurrently.
func (w *writer) overlaps() bool {
	_, serial := w.q.(disk.Syscalls)
	return w.staged != nil && !serial
}

// flushObserver is a disk.Queue that chooses how to write by the duration of recent flushes.
type flushObserver interface {
	ObserveFlush(began, ended time.Time)
}

func (w *writer) observe(began, ended time.Time) {
	if q, ok := w.q.(flushObserver); ok {
		q.ObserveFlush(began, ended)
	}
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

// flush writes a frame at pos, and makes it durable together with the batches that it places. Unless it fails, the
// queue's earlier writes have completed too.
func (w *writer) flush(f *file, frame [][]byte, pos int64, placed []disk.SyncOp) error {
	// A small frame that places nothing needs only one direct write, which is durable by itself.
	frameOnly, size := len(placed) == 0, (&disk.WriteOp{Bufs: frame}).Len()
	durable := frameOnly && size <= pieceBytes
	done, err := w.direct(f, frame, pos, durable)
	switch {
	case done && (durable || err != nil):
		return err
	case !done:
		// Write through the page cache. After direct writes the cache may lack the last page, and a partial write
		// would make the kernel read it, so the frame is padded. That also leaves no old bytes between frames (wipe.go).
		frame = append(frame, zeros[:disk.PageUp(size)-size])
		if err := f.WriteVec(frame, pos); err != nil {
			return err
		}
		w.q.Wait()
	}

	// Sync the frame and the segments of the placed batches together, so that they can share the device's flush.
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
	if w.staged == nil || f.direct == nil {
		return false, nil
	}

	// Copy the buffers to aligned memory and write them, stagedPieces at a time. Of several errors, a real failure
	// takes precedence over a refusal of direct I/O.
	for from := (gather{bufs: bufs}); len(from.bufs) > 0 && err == nil; {
		n := 0
		for ; n < stagedPieces && len(from.bufs) > 0; n++ {
			w.pieces[n][0] = from.next(w.staged.Bytes()[n*pieceBytes:][:pieceBytes])
			w.ops[n] = disk.WriteOp{File: f.direct, Off: pos, Bufs: w.pieces[n][:], Durable: durable}
			pos += int64(len(w.pieces[n][0]))
			w.q.Write(&w.ops[n])
		}

		w.q.Wait()
		for i := range n {
			if failed := w.ops[i].Err; failed != nil && (err == nil || disk.DirectRefused(err)) {
				err = failed
			}
		}
	}

	// If the file system refuses direct I/O, this and all later writes go through the page cache.
	if disk.DirectRefused(err) && !disk.SyncFailed(err) {
		w.stopDirect()
		if w.refused != nil {
			w.refused(err)
		}
		return false, nil
	}
	return true, err
}

// gather copies a list of buffers into consecutive pieces.
type gather struct {
	bufs [][]byte // not copied completely yet
	skip int      // bytes of the first one that are copied
}

// next fills as much of dst as it can, and returns that, padded with zeros to whole pages.
func (g *gather) next(dst []byte) []byte {
	n := 0
	for len(g.bufs) > 0 && n < len(dst) {
		copied := copy(dst[n:], g.bufs[0][g.skip:])
		n += copied
		g.skip += copied
		if g.skip == len(g.bufs[0]) {
			g.bufs = g.bufs[1:]
			g.skip = 0
		}
	}
	dst = dst[:disk.PageUp(int64(n))]
	clear(dst[n:])
	return dst
}
