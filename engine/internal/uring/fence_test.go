//go:build linux && !portable

package uring

import (
	"context"
	"errors"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/streambus/streambus/engine/disk"
)

// TestLockWaitsForTheRingOfAKilledProcess checks U9. The kernel frees a killed process's ring only after its last write,
// so an open ring stands for a write in flight.
func TestLockWaitsForTheRingOfAKilledProcess(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	s, err := Open(disk.OS{}, 8)
	if err != nil {
		t.Skip(err)
	}
	defer func() { check(s.Close()) }()
	name := filepath.Join(t.TempDir(), ".lock")
	lock, err := s.Lock(name)
	check(err)
	q := s.NewQueue()

	// A kill closes the descriptors, and does not unlock. The fence's number must stay valid for Close, so it is replaced.
	fence, err := lock.(disk.Fenced).Fence()
	check(err)
	other, err := syscall.Open(t.TempDir(), syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	check(err)
	check(errors.Join(syscall.Dup3(other, fence, syscall.O_CLOEXEC), syscall.Close(other), lock.Close()))

	waited := false
	next, err := disk.AwaitLock(context.Background(), disk.OS{}, name, func(error) {
		waited = true
		q.Close()
	})
	check(err)
	check(next.Close())
	if !waited {
		q.Close()
		t.Fatal("the lock was free while the ring could still write")
	}
}
