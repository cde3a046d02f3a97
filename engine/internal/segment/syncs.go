package segment

import (
	"cmp"
	"sync"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/lock"
)

// syncs remembers the first failed sync or write-back of a file. The kernel reports a lost write to only one call on a
// descriptor (disk.D3), so a checkpoint's sync succeeds if a concurrent one has received the error.
type syncs struct {
	mu      lock.Mutex
	running *sync.WaitGroup // the calls since the last SyncError; may be nil
	err     error
}

// do runs a sync or write-back, and records its error for SyncError.
func (s *syncs) do(call func() error) error {
	s.mu.Lock()
	if s.running == nil {
		s.running = new(sync.WaitGroup)
	}
	running := s.running
	running.Add(1)
	s.mu.Unlock()
	defer running.Done()

	err := call()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = cmp.Or(s.err, err)
	return err
}

// Sync makes everything written durable.
func (s *stored) Sync() error { return s.syncs.do(s.file.Sync) }

// WriteBack writes a range to the disk and waits for it (disk.WriteBacker).
func (s *stored) WriteBack(off, n int64) error {
	return s.syncs.do(func() error { return disk.WriteBack(s.file, off, n) })
}

// SyncError waits for the calls of Sync and WriteBack in progress, and returns the first error that any has had. A caller
// that syncs File directly must check it afterwards. Calls must not overlap.
func (s *stored) SyncError() error {
	s.syncs.mu.Lock()
	running := s.syncs.running
	s.syncs.running = nil
	s.syncs.mu.Unlock()
	if running != nil {
		running.Wait()
	}
	s.syncs.mu.Lock()
	defer s.syncs.mu.Unlock()
	return s.syncs.err
}
