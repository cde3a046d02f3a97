package uring

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/streambus/streambus/engine/disk"
)

// writeAndSync writes two pages to each of n files through q, syncs them, and checks their content.
func writeAndSync(t *testing.T, s *FS, q disk.Queue, n int) (writeErr, syncErr error) {
	t.Helper()
	arena, err := disk.NewArena(2 * disk.PageSize)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = arena.Free() }()
	pages, dir := arena.Bytes(), t.TempDir()
	copy(pages[disk.PageSize-3:], "border")
	writes, syncs := make([]disk.WriteOp, n), make([]disk.SyncOp, n)
	for i := range writes {
		f, err := s.Create(filepath.Join(dir, fmt.Sprint(i)))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = f.Close() }()
		writes[i] = disk.WriteOp{File: f, Off: disk.PageSize, Bufs: [][]byte{pages[:disk.PageSize], nil, pages[disk.PageSize:]}}
		writes[i].Durable, writes[i].Extends = i > 0, true // an odd number of requests fills the ring
		syncs[i] = disk.SyncOp{File: f, Off: disk.PageSize, Len: int64(len(pages))}
		q.Write(&writes[i])
	}
	q.Wait()
	for i, w := range writes {
		got, _ := os.ReadFile(filepath.Join(dir, fmt.Sprint(i)))
		writeErr = errors.Join(writeErr, w.Err)
		if w.Err == nil && !bytes.Equal(got, append(make([]byte, disk.PageSize), pages...)) {
			t.Errorf("file %d has the wrong content", i)
		}
	}
	return writeErr, q.Sync(syncs)
}

func TestCommitQueueOnARing(t *testing.T) {
	s, err := Open(disk.OS{}, 2)
	if err != nil {
		t.Skip(err)
	}
	defer func() { _ = s.Close() }()
	q := s.NewQueue()
	defer q.Close()
	if werr, serr := writeAndSync(t, s, q, commitEntries+3); werr != nil || serr != nil || q.(*commitQueue).off {
		t.Error(werr, serr)
	}
}

// TestCommitQueueResults gives every request one result. What did not run is repeated by system calls; an error is final.
func TestCommitQueueResults(t *testing.T) {
	for name, c := range map[string]struct {
		res       int32
		submitErr error
		want      error
	}{
		"short write": {res: 512},
		"cancelled":   {res: -int32(syscall.ECANCELED)},
		"interrupted": {res: -int32(syscall.EINTR)},
		"I/O error":   {res: -int32(syscall.EIO), want: syscall.EIO},
		"ring fails":  {submitErr: syscall.EBADF},
	} {
		t.Run(name, func(t *testing.T) {
			s := newFS(disk.OS{}, newMemQueue(1, 1), 1)
			defer func() { _ = s.Close() }()
			ring := newMemQueue(1, commitEntries)
			ring.odd, ring.submitErr, ring.syncResult = 3, c.submitErr, func(request) int32 { return c.res }
			var reported error
			q := &commitQueue{q: ring, onFailure: func(err error) { reported = err }}
			defer q.Close()
			werr, serr := writeAndSync(t, s, q, 3)
			if !errors.Is(werr, c.want) || !errors.Is(serr, c.want) || !errors.Is(reported, c.submitErr) ||
				c.want != nil && !disk.SyncFailed(serr) {
				t.Errorf("write: %v, sync: %v, ring: %v", werr, serr, reported)
			}
		})
	}
}

// oneByOne is a ring that takes one request per submission, which breaks every link.
type oneByOne struct{ *memQueue }

func (q oneByOne) submit() (int, error) {
	q.held, q.pushed = append(q.held, q.pushed[0]), q.pushed[1:]
	return 1, nil
}

// TestDurableWriteThatExtends checks that such a write succeeds only after a sync that began when it was complete.
func TestDurableWriteThatExtends(t *testing.T) {
	const whole, full, broken = 5, -int32(syscall.ENOSPC), -int32(syscall.EIO)
	for name, c := range map[string]struct {
		write, sync int32
		unlinked    bool
		want        error
		final       bool // the error is that of a sync
		resynced    bool // by a system call
	}{
		"complete":         {write: whole},
		"short write":      {write: 2, sync: notRun, resynced: true},
		"write refused":    {write: full, sync: notRun, want: syscall.ENOSPC},
		"sync fails":       {write: whole, sync: full, want: syscall.ENOSPC, final: true},
		"sync cancelled":   {write: whole, sync: notRun, resynced: true},
		"unlinked":         {write: whole, unlinked: true, resynced: true},
		"unlinked, failed": {write: full, sync: broken, unlinked: true, want: syscall.EIO, final: true},
	} {
		t.Run(name, func(t *testing.T) {
			resynced := false
			s := newFS(disk.Inject(disk.OS{}, func(op disk.Op, _ string) error {
				resynced = resynced || op == "sync"
				return nil
			}), newMemQueue(1, 1), 1)
			defer func() { _ = s.Close() }()
			f, err := s.Create(filepath.Join(t.TempDir(), "f"))
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = f.Close() }()
			ring, syncs := newMemQueue(1, commitEntries), 0
			ring.syncResult = func(r request) int32 {
				if r.vec == nil {
					syncs++
					return c.sync
				}
				if !r.linked {
					t.Error("the sync is not linked to the write")
				}
				return c.write
			}
			q := &commitQueue{q: ring}
			if c.unlinked {
				q.q = oneByOne{ring}
			}
			op := disk.WriteOp{File: f, Bufs: [][]byte{make([]byte, whole)}, Durable: true, Extends: true}
			q.Write(&op)
			q.Wait()
			if !errors.Is(op.Err, c.want) || disk.SyncFailed(op.Err) != c.final || resynced != c.resynced || syncs != 1 {
				t.Errorf("error %v, %d syncs on the ring, one by a system call: %t", op.Err, syncs, resynced)
			}
		})
	}
}
