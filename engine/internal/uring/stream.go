package uring

import (
	"fmt"
	"runtime"
	"slices"
	"syscall"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/lock"
)

// streamEntries is the size of the stream's ring. One entry is for waking its thread.
const streamEntries = 64

// maxRead is the largest read in one request. The kernel's limit is one page below 2 GiB.
const maxRead = 1 << 30

// stream does the reads of StartRead. It has a ring and a thread of its own, which submits, waits and runs the callbacks.
// A callback that starts the next read therefore wakes no other thread, and one system call submits all that are due.
type stream struct {
	q         queue
	onFailure func(error)
	pipe      [2]int // a byte in it ends the thread's wait
	exited    chan struct{}

	mu      lock.Mutex
	pending []streamRead
	asleep  bool // the thread will not look at pending before its next completion
	off     bool // it accepts no more reads: closed or failed

	// Owned by the thread.
	// slots holds the reads in flight by tag, and so the references that U1 requires. Slot 0 is the read of the
	// pipe.
	slots    [streamEntries]streamRead
	inFlight int
	failed   bool
	signal   [8]byte
}

type streamRead struct {
	op   *disk.ReadOp // nil: a free slot
	file *file        // held (U8); nil for the pipe
	done func()
}

// StartRead implements disk.ReadStarter.
func (s *FS) StartRead(op *disk.ReadOp, done func()) {
	op.N, op.Err = 0, nil
	r := streamRead{op: op, done: done}

	// Whatever the stream cannot take, finish reads with a system call.
	f, ok := op.File.(*file)
	if ok && len(op.P) > 0 && len(op.P) <= maxRead && op.Off >= 0 && f.hold() {
		r.file = f
		x := s.openStream()
		queued := x != nil && x.add(r)
		if queued {
			return
		}
	}
	r.finish()
}

// openStream returns the stream, which it starts on first use. It returns nil if there is none.
func (s *FS) openStream() *stream {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stream != nil || s.off {
		return s.stream
	}
	q, err := openQueue(streamEntries)
	if err == nil {
		s.stream, err = newStream(q, s.failStream)
	}
	// Resource exhaustion may pass, so the next read tries again.
	if err != nil && !disk.IsResourceExhausted(err) {
		s.fail(err)
	}
	return s.stream
}

func (s *FS) failStream(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fail(err)
}

// newStream takes over an empty queue of streamEntries.
func newStream(q queue, onFailure func(error)) (*stream, error) {
	x := &stream{q: q, onFailure: onFailure, exited: make(chan struct{})}

	// The stream waits in the kernel. Take its ring out of the runtime's poller, which every completion would wake.
	q.stop()

	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	if err := syscall.Pipe(x.pipe[:]); err != nil {
		q.exit()
		return nil, err
	}
	syscall.CloseOnExec(x.pipe[0])
	syscall.CloseOnExec(x.pipe[1])
	go x.run()
	return x, nil
}

// add queues a read, unless the stream is off.
func (x *stream) add(r streamRead) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.off {
		return false
	}
	x.pending = append(x.pending, r)
	if x.asleep {
		x.asleep = false
		_, _ = syscall.Write(x.pipe[1], []byte{0}) // the pipe is never full, so this neither blocks nor fails
	}
	return true
}

// stop refuses further reads, and ends the read of the pipe. The thread exits when the others have completed.
func (x *stream) stop() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.off {
		x.off = true
		_ = syscall.Close(x.pipe[1]) // nothing is lost with it
	}
}

// run is the stream's goroutine. A read of the pipe is in flight until stop, so the loop ends only after that.
func (x *stream) run() {
	runtime.LockOSThread() // U10
	defer runtime.UnlockOSThread()
	defer close(x.exited)

	var all [streamEntries]completion
	for x.submit(); x.inFlight > 0; x.submit() {
		// After a failed wait the kernel may still use the buffers, so poll until every read has completed.
		if err := x.wait(); err != nil {
			x.fail(fmt.Errorf("wait: %w", err))
			time.Sleep(time.Millisecond)
		}
		x.mu.Lock()
		x.asleep = false
		x.mu.Unlock()
		for _, c := range all[:x.q.reap(all[:])] {
			x.complete(c.tag, c.res)
		}
	}

	x.q.exit()
	_ = syscall.Close(x.pipe[0]) // read-only
}

// wait blocks until a request has completed. The kernel counts a wait in the ring as iowait and as I/O pressure whatever
// the requests are, so the thread waits there only while it reads a file, and not for the pipe alone.
func (x *stream) wait() error {
	if x.inFlight == 1 && x.slots[0].op != nil {
		return x.q.idle()
	}
	return x.q.waitFor(1)
}

// submit submits the pending reads that fit the ring. What a failed ring has not taken goes to system calls (U7).
func (x *stream) submit() {
	var buf [streamEntries]uint64
	for {
		tags, sent := x.take(buf[:0]), 0
		if !x.failed {
			for _, tag := range tags {
				x.q.push(x.request(tag)) // there is an entry for each slot (U3)
			}
			var err error
			sent, err = submitAll(x.q, len(tags))
			if err != nil {
				x.fail(err)
			}
		}
		if sent == len(tags) {
			return
		}
		for _, tag := range tags[sent:] {
			x.complete(tag, -int32(syscall.ECANCELED))
		}
	}
}

// take moves pending reads into free slots, and appends their tags.
func (x *stream) take(tags []uint64) []uint64 {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.slots[0].op == nil && !x.off {
		x.slots[0] = streamRead{op: &disk.ReadOp{P: x.signal[:]}}
		tags = append(tags, 0)
	}
	n := 0
	for tag := 1; tag < streamEntries && n < len(x.pending); tag++ {
		if x.slots[tag].op == nil {
			x.slots[tag] = x.pending[n]
			tags = append(tags, uint64(tag))
			n++
		}
	}
	x.pending = slices.Delete(x.pending, 0, n)
	x.asleep = true
	x.inFlight += len(tags)
	return tags
}

func (x *stream) request(tag uint64) request {
	r := &x.slots[tag]
	if r.file == nil {
		return request{fd: x.pipe[0], buf: r.op.P, tag: tag}
	}
	return request{fd: r.file.fd, buf: r.op.P, off: r.op.Off, tag: tag}
}

// complete frees a slot, whose read has returned res.
func (x *stream) complete(tag uint64, res int32) {
	r := x.slots[tag]
	x.slots[tag] = streamRead{}
	x.inFlight--
	switch errno := syscall.Errno(-res); {
	case tag != 0:
		r.op.N = int(max(res, 0))
		r.finish()
	case res < 0 && errno != syscall.EINTR && errno != syscall.EAGAIN:
		x.fail(fmt.Errorf("read of a pipe: %w", errno))
	}
}

func (x *stream) fail(err error) {
	if !x.failed {
		x.failed = true
		x.stop()
		x.onFailure(err)
	}
}

// finish calls done, after a system call for what the ring has not read (U6).
func (r streamRead) finish() {
	if r.file != nil {
		r.file.release()
	}
	op := r.op
	if op.N > 0 && op.N == len(op.P) {
		r.done()
		return
	}
	go func() {
		n, err := plain(op.File).ReadAt(op.P[op.N:], op.Off+int64(op.N))
		op.N, op.Err = op.N+n, err
		r.done()
	}()
}
