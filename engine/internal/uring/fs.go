package uring

import (
	"errors"
	"fmt"
	"io"
	"runtime"
	"sync"
	"syscall"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/lock"
)

// MaxEntries is the largest ring size that Open accepts.
const MaxEntries = 4096

// drainTimeout is how long a failed ring may take to complete its requests (U7).
const drainTimeout = 30 * time.Second

// errStopped is returned by wait after stop.
var errStopped = errors.New("stopped")

// errPlain marks an operation that a plain system call must do before its batch returns.
var errPlain = errors.New("not done by the ring")

// request is one operation for the queue: a read into buf, a write of vec, or else a sync of length bytes (0: the whole
// file).
type request struct {
	fd      int
	buf     []byte
	vec     []syscall.Iovec
	off     int64
	length  int64
	durable bool // a write uses RWF_DSYNC
	linked  bool // the next request runs after this one, and only if this one is complete
	async   bool // a kernel worker runs it, so submitting cannot block
	tag     uint64
}

// completion is the result of the request with this tag: res is the system call's result, or -errno.
type completion struct {
	tag uint64
	res int32
}

// queue is the interface to a ring: the kernel's (ring.go), or an in-memory one in tests.
type queue interface {
	// push prepares a request. It returns false if the submission queue is full. FS calls it with FS.mu held.
	push(r request) bool
	// submit submits the pushed requests in order, and returns how many the kernel consumed. FS calls it with FS.mu
	// held.
	submit() (int, error)
	// wait parks the reaper until there is a completion, and may return early. Any error but errStopped, such as an
	// expired deadline, is a failure of the ring.
	wait() error
	// waitFor blocks the thread until there are n completions, and may return early. It ignores deadline and stop.
	waitFor(n int) error
	// idle blocks the thread until there is a completion, and may return early. Unlike waitFor, it does not count as
	// waiting for I/O.
	idle() error
	// submitRaw is submit and a wait of at most maxRawWait for the completions, in a system call that bypasses the Go
	// scheduler. The requests must be async. Error: EINVAL before Linux 5.11.
	submitRaw() (int, error)
	// processTime returns the CPU time that the process has used.
	processTime() time.Duration
	// allowWorkers raises the kernel's limit of workers for each submitting thread to n, since Linux 5.15.
	allowWorkers(n int)
	// hold makes the kernel keep a descriptor's file open until the ring is closed and all its requests have completed.
	hold(fd int) error
	// reap moves completions to c and returns their number. Only one goroutine calls it.
	reap(c []completion) int
	// deadline sets a deadline for wait. Any goroutine may call it.
	deadline(t time.Time)
	// stop makes wait return errStopped from now on. Any goroutine may call it, more than once.
	stop()
	// exit destroys the ring, which must be empty. It is the last call.
	exit()
}

// FS is a disk.FS and disk.BatchSyncer on a ring. It is safe for concurrent use. Files that it created or opened go
// through the ring; a batch may hold others, which are synced by their own Sync.
type FS struct {
	disk.FS // handles the synchronous operations

	mu        lock.Mutex
	slotFree  sync.Cond // a slot is free, or the ring is off
	q         queue
	slots     *table
	unsent    []uint64 // tags pushed and not yet taken by submit, in order
	off       bool     // nothing more is submitted: closed or failed
	err       error    // why the ring failed
	locked    bool     // the reaper has resubmitted a request, and keeps its thread until the ring is empty (U10)
	onFailure func(error)
	fence     disk.Fenced    // the latest lock; may be nil
	reaper    sync.WaitGroup // also counts calls of onFailure
	timeout   time.Duration
	stream    *stream // nil until StartRead needs it
}

var (
	_ disk.FS          = (*FS)(nil)
	_ disk.BatchSyncer = (*FS)(nil)
	_ disk.ReadStarter = (*FS)(nil)
	_ disk.Mapper      = (*FS)(nil)
)

// Open wraps inner with a ring of 1 to MaxEntries entries. The caller must Close it. It fails if the system is not
// Linux, or the kernel refuses a ring (a sandbox, sysctl kernel.io_uring_disabled, no memory).
func Open(inner disk.FS, entries int) (*FS, error) {
	if entries < 1 || entries > MaxEntries {
		return nil, fmt.Errorf("io_uring: %d entries: must be 1 to %d", entries, MaxEntries)
	}
	q, err := openQueue(entries)
	if err != nil {
		return nil, err
	}
	return newFS(inner, q, entries), nil
}

// Probe returns nil if Open would succeed, and the reason otherwise.
func Probe() error {
	q, err := openQueue(2)
	if err != nil {
		return err
	}
	q.stop()
	q.exit()
	return nil
}

func newFS(inner disk.FS, q queue, entries int) *FS {
	s := &FS{FS: inner, q: q, slots: newTable(entries), unsent: make([]uint64, 0, entries), timeout: drainTimeout}
	s.slotFree.L = &s.mu
	s.reaper.Go(s.reap)
	return s
}

// Lock implements disk.FS. The queues that NewQueue returns from then on hold the lock's fence, so the lock must be open
// at that time.
func (s *FS) Lock(name string) (io.Closer, error) {
	l, err := s.FS.Lock(name)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fence, _ = l.(disk.Fenced)
	return l, nil
}

// PageCacheID asks the wrapped FS.
func (s *FS) PageCacheID(name string) string { return disk.PageCacheID(s.FS, name) }

// IsMountPoint asks the wrapped FS.
func (s *FS) IsMountPoint(dir string) bool { return disk.IsMountPoint(s.FS, dir) }

// Map implements disk.Mapper if the wrapped FS does.
func (s *FS) Map(name string) (*disk.Mapping, error) { return disk.Map(s.FS, name) }

// OnFailure sets a callback that runs once, in its own goroutine, when the ring fails, or at once if it already has.
// Batches then fall back to system calls. Call it before the first batch. Close waits for the callback, which therefore
// must not call Close.
func (s *FS) OnFailure(onFailure func(error)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.onFailure = onFailure
	if s.err != nil {
		s.reaper.Go(func() { onFailure(s.err) })
	}
}

// Err returns the reason why the ring failed, or nil.
func (s *FS) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// Close waits for requests in flight and destroys the ring. Files stay open, and later batches use system calls. It
// returns the ring's failure, if any. Closing twice is harmless.
func (s *FS) Close() error {
	s.mu.Lock()
	s.off = true
	s.stopIfIdle()
	s.slotFree.Broadcast()
	stream := s.stream
	s.mu.Unlock()
	if stream != nil {
		stream.stop()
		<-stream.exited
	}
	s.reaper.Wait()
	return s.Err()
}

var jobs = sync.Pool{New: func() any { return &job{done: make(chan struct{}, 1)} }}

// SyncBatch syncs all files concurrently and returns the error of the first that failed. The state of every file is
// then unknown, and no sync may be retried (disk.D3).
func (s *FS) SyncBatch(files []disk.File) error {
	errs := make([]error, len(files))
	runtime.LockOSThread() // U10
	defer runtime.UnlockOSThread()

	// The job counts the caller as well as its syncs. admit may release the lock, and the syncs that complete
	// meanwhile must not end the job.
	j := jobs.Get().(*job)
	s.mu.Lock()
	j.left = 1
	for i := range files {
		errs[i] = errPlain
		if f := s.admit(files[i]); f != nil {
			errs[i] = nil
			j.left++
			s.push(s.slots.take(task{job: j, file: f, err: &errs[i]}))
		}
	}
	s.finishSending(j)
	jobs.Put(j)

	// Sync the files that the ring has not handled with system calls.
	for i := range files {
		if errs[i] == errPlain {
			errs[i] = files[i].Sync()
		}
	}
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

// admit holds a file for the ring and waits for a free slot, during which it releases s.mu. It returns nil if the
// operation must use a system call.
func (s *FS) admit(any disk.File) *file {
	f, ok := any.(*file)
	if !ok {
		return nil
	}
	for !s.off && s.slots.full() {
		s.submit() // pushed requests must be submitted before waiting for their slots
		if !s.off && s.slots.full() {
			s.slotFree.Wait()
		}
	}
	if s.off || !f.hold() {
		return nil
	}
	return f
}

// finishSending submits, unlocks s.mu, and waits until the job is done.
func (s *FS) finishSending(j *job) {
	s.submit()
	j.left--
	idle := j.left == 0
	s.mu.Unlock()
	if !idle {
		<-j.done
	}
}

// push prepares the request of a slot. It and the functions below require s.mu.
func (s *FS) push(tag uint64) {
	t, err := s.slots.find(tag)
	if err != nil {
		panic("uring: " + err.Error())
	}
	s.unsent = append(s.unsent, tag)
	if s.off { // the ring failed meanwhile, and submit will not run again
		s.dropUnsent()
		return
	}
	if !s.q.push(request{fd: t.file.fd, tag: tag}) {
		s.fail(fmt.Errorf("the submission queue is full with %d of %d slots in use", s.slots.live(), len(s.slots.slots)))
	}
}

// submit submits the pushed requests without waiting for completions.
func (s *FS) submit() {
	if s.err != nil {
		return
	}
	n, err := submitAll(s.q, len(s.unsent))
	s.unsent = s.unsent[:copy(s.unsent, s.unsent[n:])]
	if err != nil {
		s.fail(err)
	}
}

// submitAll submits q's pushed requests, retrying transient errors, and returns how many the kernel consumed. An error
// means that the ring has failed.
func submitAll(q queue, pushed int) (consumed int, err error) {
	for tries := 0; consumed < pushed; tries++ {
		n, err := q.submit()
		n = min(max(n, 0), pushed-consumed)
		consumed += n
		if n > 0 || err == syscall.EINTR {
			tries = 0
		}
		switch {
		case err == nil && n > 0, err == syscall.EINTR:
		case err != nil && err != syscall.EAGAIN && err != syscall.EBUSY, tries >= maxTries:
			return consumed, fmt.Errorf("submit: %d of %d requests consumed: %w", consumed, pushed, err)
		default:
			runtime.Gosched()
		}
	}
	return consumed, nil
}

// fail stops using the ring (U7).
func (s *FS) fail(err error) {
	if s.err != nil {
		return
	}
	s.off = true
	s.err = fmt.Errorf("io_uring: %w", err)
	s.dropUnsent()
	s.q.deadline(time.Now().Add(s.timeout))
	if onFailure := s.onFailure; onFailure != nil {
		s.reaper.Go(func() { onFailure(s.err) })
	}
	s.stopIfIdle()
	s.slotFree.Broadcast()
}

// dropUnsent hands the requests that the kernel will never consume to system calls.
func (s *FS) dropUnsent() {
	for _, tag := range s.unsent {
		s.finish(tag, stepPlain)
	}
	s.unsent = s.unsent[:0]
}

// stopIfIdle stops the reaper if the ring is off and empty.
func (s *FS) stopIfIdle() {
	if s.off && s.slots.live() == 0 {
		s.q.stop()
	}
}

// finish releases a slot.
func (s *FS) finish(tag uint64, how step) {
	t, err := s.slots.find(tag)
	if err != nil {
		panic("uring: " + err.Error())
	}
	if how == stepPlain {
		*t.err = errPlain
	}
	t.file.release()
	j := t.job
	s.slots.drop(tag)
	j.left--
	if j.left == 0 {
		j.done <- struct{}{}
	}
}

// reap is the goroutine that takes completions, until the ring is off and empty.
func (s *FS) reap() {
	defer s.q.exit()
	var buf [64]completion
	for {
		switch err := s.q.wait(); {
		case err == nil:
			s.complete(buf[:s.q.reap(buf[:])])
		case errors.Is(err, errStopped):
			return
		default:
			s.waitFailed(err)
		}
	}
}

// waitFailed fails the ring. If it has already failed and still holds buffers, it ends the process (U7).
func (s *FS) waitFailed(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil && s.slots.live() == 0 { // everything completed just as the timeout expired
		s.stopIfIdle()
		return
	}
	if s.err != nil {
		panic(fmt.Sprintf("U7: %d requests did not complete (%v, timeout %v) after: %v", s.slots.live(), err, s.timeout, s.err))
	}
	s.fail(fmt.Errorf("wait: %w", err))
}

// complete passes completions to their tasks, and resubmits the syncs that were interrupted.
func (s *FS) complete(list []completion) {
	s.mu.Lock()
	defer s.mu.Unlock()
	full := s.slots.full()
	for _, c := range list {
		t, err := s.slots.find(c.tag)
		if err != nil {
			s.fail(err)
			continue
		}
		how := t.complete(c.res)
		if how == stepAgain {
			s.lockReaper(true)
			s.push(s.slots.renew(c.tag))
		} else {
			s.finish(c.tag, how)
		}
	}
	s.submit()

	if full {
		s.slotFree.Broadcast()
	}
	if s.slots.live() == 0 {
		s.lockReaper(false)
	}
	s.stopIfIdle()
}

// lockReaper locks the reaper to its thread, or unlocks it. Only the reaper calls it.
func (s *FS) lockReaper(locked bool) {
	switch {
	case locked && !s.locked:
		runtime.LockOSThread()
	case !locked && s.locked:
		runtime.UnlockOSThread()
	}
	s.locked = locked
}

// Create implements disk.FS.
func (s *FS) Create(name string) (disk.File, error) { return s.wrap(name)(s.FS.Create(name)) }

// Open implements disk.FS.
func (s *FS) Open(name string) (disk.File, error) { return s.wrap(name)(s.FS.Open(name)) }

// OpenDirect implements disk.DirectOpener if the wrapped FS does.
func (s *FS) OpenDirect(name string) (disk.File, error) {
	return s.wrap(name)(disk.OpenDirect(s.FS, name))
}
