package uring

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/hang"
	"github.com/streambus/streambus/tools/testenv"
)

// TestSyncBatch syncs ring files, foreign files and closed files.
func TestSyncBatch(t *testing.T) {
	everywhere(t, 4, func(t *testing.T, s *FS, rng *rand.Rand) {
		var files []disk.File
		for range 10 {
			f, _ := create(t, s, rng, 5000)
			files = append(files, f)
		}
		foreign, _ := create(t, disk.NewMem(), rng, 10)
		if err := s.SyncBatch(append(files, foreign)); err != nil {
			t.Error(err)
		}
		if err := s.SyncBatch(nil); err != nil {
			t.Error(err)
		}
		if err := files[3].Close(); err != nil {
			t.Fatal(err)
		}
		if err := s.SyncBatch(files); err == nil {
			t.Error("a closed file was synced")
		}
	})
}

func TestFailedSyncIsFinal(t *testing.T) {
	for errno, want := range map[syscall.Errno]struct{ requests, plain int }{
		0: {1, 0}, syscall.EIO: {1, 0}, syscall.ENOSPC: {1, 0}, syscall.ECANCELED: {1, 1}, syscall.EINTR: {maxTries + 1, 0},
	} {
		requests := 0
		q := newMemQueue(1, 4)
		q.syncResult = func(request) int32 { requests++; return -int32(errno) }
		plain := 0
		s := newFS(disk.Inject(disk.OS{}, func(op disk.Op, _ string) error {
			if op == "sync" {
				plain++
			}
			return nil
		}), q, 4)
		f, _ := create(t, s, rand.New(rand.NewPCG(1, 1)), 10)
		err := s.SyncBatch([]disk.File{f})
		if cerr := s.Close(); cerr != nil {
			t.Error(cerr)
		}
		if requests != want.requests || plain != want.plain {
			t.Errorf("%v: %d ring requests and %d system calls, want %+v", errno, requests, plain, want)
		}
		wantErr := errno != 0 && errno != syscall.ECANCELED
		if wantErr != (err != nil) || wantErr && (!errors.Is(err, errno) || !strings.Contains(err.Error(), f.(*file).name)) {
			t.Errorf("%v: %v", errno, err)
		}
	}
}

// The error of an interrupted sync is cleared when its retry succeeds.
func TestInterruptedSyncIsRetried(t *testing.T) {
	q := newMemQueue(1, 4)
	results := []int32{-int32(syscall.EINTR), -int32(syscall.EAGAIN), 0}
	q.syncResult = func(request) (res int32) { res, results = results[0], results[1:]; return res }
	s := newFS(disk.OS{}, q, 4)
	f, _ := create(t, s, rand.New(rand.NewPCG(1, 1)), 10)
	if err := errors.Join(s.SyncBatch([]disk.File{f}), s.Close()); err != nil || len(results) != 0 {
		t.Errorf("%v, %d results left", err, len(results))
	}
}

// TestFailureFallsBackToSystemCalls breaks the ring in each way while batches run. All syncs must succeed, and the
// failure is reported once.
func TestFailureFallsBackToSystemCalls(t *testing.T) {
	for name, inject := range map[string]func(q *memQueue){
		"submit error":     func(q *memQueue) { q.set(func() { q.submitErr = syscall.EBADF }) },
		"endless EAGAIN":   func(q *memQueue) { q.set(func() { q.submitErr = syscall.EAGAIN }) },
		"stale completion": func(q *memQueue) { q.inject(completion{tag: 7 << 50, res: 1}) },
		"invalid slot":     func(q *memQueue) { q.inject(completion{tag: 1 << 20, res: 1}) },
	} {
		t.Run(name, func(t *testing.T) {
			rng, seed := testenv.RandAndSeed(t)
			q := newMemQueue(seed, 8)
			s := newFS(disk.OS{}, q, 8)
			reported := make(chan error, 10)
			s.OnFailure(func(err error) { reported <- err })
			f, _ := create(t, s, rng, 100_000)
			var wg sync.WaitGroup
			for i := range 6 {
				wg.Go(func() {
					for k := range 8 {
						if i == 0 && k == 2 {
							inject(q)
						}
						syncTimes(t, s, f, 4)
					}
				})
			}
			wg.Wait()
			if err := s.SyncBatch([]disk.File{f}); err != nil {
				t.Error(err)
			}
			err := s.Close()
			if err == nil || err != s.Err() || len(reported) != 1 || <-reported != err || !q.exited {
				t.Errorf("%v, %v, %d more callbacks, ring exited: %t", err, s.Err(), len(reported), q.exited)
			}
			late := make(chan error, 1)
			s.OnFailure(func(err error) { late <- err })
			if <-late != err {
				t.Error("a late OnFailure got a different error")
			}
		})
	}
}

// TestLostCompletionEndsTheProcess checks the last clause of U7 in a child process.
func TestLostCompletionEndsTheProcess(t *testing.T) {
	if os.Getenv("URING_LOSE_A_COMPLETION") != "" {
		q := newMemQueue(1, 8)
		q.withhold = func(request) bool { return true }
		s := newFS(disk.OS{}, q, 8)
		f, _ := create(t, s, rand.New(rand.NewPCG(1, 1)), 1000)
		go func() { // the request must be in flight when the ring fails, or it would fall back to a system call
			hang.Until(func() bool { q.mu.Lock(); defer q.mu.Unlock(); return slices.ContainsFunc(q.held, q.withhold) })
			q.inject(completion{tag: 1 << 40})
		}()
		syncTimes(t, s, f, 1)
		t.Fatal("the batch returned although its request has not completed")
	}
	// #nosec: this very program
	cmd := exec.Command(os.Args[0], "-test.run=^TestLostCompletionEndsTheProcess$")
	cmd.Env = append(os.Environ(), "URING_LOSE_A_COMPLETION=1", "TMPDIR="+t.TempDir()) // the child exits without cleaning up
	out, err := cmd.CombinedOutput()
	if err == nil || !bytes.Contains(out, []byte("panic: U7: 1 requests did not complete")) {
		t.Errorf("%v\n%s", err, out)
	}
}
