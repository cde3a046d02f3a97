//go:build iouring && linux && !portable

package uring

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"github.com/pawelgaczynski/giouring"
	"golang.org/x/sys/unix"
)

// Built reports whether the program was built with io_uring.
const Built = true

// ring implements queue with giouring. It uses only setup and exit, the plain enter and register calls, SQE fetch, publish,
// submit, CQ peek and advance, and the preparation of reads, writes and fsyncs. The rest of giouring is unsafe: it keeps
// stale SQE flags, passes 8-byte values where the kernel reads 4, drops errors, and passes addresses of movable stack
// memory.
type ring struct {
	g    *giouring.Ring
	cqes [64]*giouring.CompletionQueueEvent // scratch space for reap

	// poll is a second descriptor of the ring in the runtime's poller: the reaper parks there like on a socket, without
	// a thread.
	poll    *os.File
	raw     syscall.RawConn
	ready   func(uintptr) bool // reports completions; created once, so that wait does not allocate
	stopped atomic.Bool

	rawWait [2]int64 // submitRaw's __kernel_timespec. It is passed by an address in an integer, so it cannot be on a stack.
}

func openQueue(entries int) (queue, error) {
	g := giouring.NewRing()
	err := g.QueueInit(uint32(entries), giouring.SetupCoopTaskrun)
	if errors.Is(err, syscall.EINVAL) { // before Linux 5.19
		err = g.QueueInit(uint32(entries), 0)
	}
	switch {
	case errors.Is(err, syscall.ENOSYS), errors.Is(err, syscall.EPERM):
		return nil, fmt.Errorf("the kernel, a container's seccomp profile or sysctl kernel.io_uring_disabled refuses it: %w", err)
	case err != nil:
		return nil, fmt.Errorf("io_uring_setup: %w", err)
	}
	if _, err := g.Enter(0, 0, 0, nil); err != nil { // a seccomp filter may allow only the setup
		g.QueueExit()
		return nil, fmt.Errorf("io_uring_enter: %w", err)
	}
	r := &ring{g: g, ready: func(uintptr) bool { return g.CQReady() > 0 }}
	if err := r.openPoll(); err != nil {
		g.QueueExit()
		return nil, fmt.Errorf("io_uring in the poller: %w", err)
	}
	return r, nil
}

func (r *ring) allowWorkers(n int) {
	limits := [2]uint32{uint32(max(n, 4*runtime.NumCPU())), 0} // for files; 0 keeps the one for sockets
	_, _ = r.g.Register(r.g.RingFd(), giouring.RegisterIOWQMaxWorkers, unsafe.Pointer(&limits), uint32(len(limits)))
}

// hold registers the file. The kernel releases registered files only when it frees the ring, after its last request.
func (r *ring) hold(fd int) error {
	const sysRegister = 427 // io_uring_register(2) on every architecture; giouring's wrapper passes 8-byte descriptors
	files := [1]int32{int32(fd)}
	_, _, errno := syscall.Syscall6(sysRegister, uintptr(r.g.RingFd()), uintptr(giouring.RegisterFiles),
		uintptr(unsafe.Pointer(&files)), uintptr(len(files)), 0, 0)
	if errno != 0 {
		return os.NewSyscallError("io_uring_register", errno)
	}
	return nil
}

func (r *ring) openPoll() error {
	fd, _, errno := syscall.Syscall(syscall.SYS_FCNTL, uintptr(r.g.RingFd()), syscall.F_DUPFD_CLOEXEC, 0)
	if errno != 0 {
		return errno
	}
	if err := syscall.SetNonblock(int(fd), true); err != nil { // makes os.NewFile register it with the poller
		return errors.Join(err, syscall.Close(int(fd)))
	}
	r.poll = os.NewFile(fd, "io_uring")
	if err := r.poll.SetReadDeadline(time.Time{}); err != nil { // fails if the poller did not accept it
		return errors.Join(err, r.poll.Close())
	}
	raw, err := r.poll.SyscallConn()
	if err != nil {
		return errors.Join(err, r.poll.Close())
	}
	r.raw = raw
	return nil
}

func (r *ring) push(q request) bool {
	sqe := r.g.GetSQE()
	if sqe == nil {
		return false
	}
	prepare(sqe, q)
	return true
}

const rwfDsync = 2 // RWF_DSYNC

// prepare fills an SQE. The caller keeps q.buf referenced (U1), because the collector does not see the address in an
// SQE.
func prepare(sqe *giouring.SubmissionQueueEntry, q request) {
	*sqe = giouring.SubmissionQueueEntry{} // U5
	switch {
	case q.buf != nil:
		sqe.PrepareRead(q.fd, uintptr(unsafe.Pointer(unsafe.SliceData(q.buf))), uint32(len(q.buf)), uint64(q.off))
	case q.vec != nil:
		sqe.PrepareWritev(q.fd, uintptr(unsafe.Pointer(unsafe.SliceData(q.vec))), uint32(len(q.vec)), uint64(q.off))
		if q.durable {
			sqe.OpcodeFlags = rwfDsync
		}
	default:
		sqe.PrepareFsync(q.fd, giouring.FsyncDatasync)
		sqe.Off, sqe.Len = uint64(q.off), uint32(q.length)
	}
	if q.linked {
		sqe.Flags = giouring.SqeIOLink
	}
	if q.async {
		sqe.Flags |= giouring.SqeAsync
	}
	sqe.UserData = q.tag
}

func (r *ring) submit() (int, error) {
	n, err := r.g.Submit()
	return int(n), err
}

// publish makes the prepared SQEs visible to the kernel, and returns how many it has yet to consume. giouring exports
// this only together with an ordinary system call.
//
//go:linkname publish github.com/pawelgaczynski/giouring.(*Ring).internalFlushSQ
func publish(*giouring.Ring) uint32

func (r *ring) submitRaw() (int, error) {
	r.rawWait = [2]int64{0, int64(maxRawWait)}
	arg := [3]uint64{2: uint64(uintptr(unsafe.Pointer(&r.rawWait)))} // io_uring_getevents_arg without a signal mask
	pending := uintptr(publish(r.g))
	n, _, errno := unix.RawSyscall6(unix.SYS_IO_URING_ENTER, uintptr(r.g.RingFd()), pending, pending,
		uintptr(giouring.EnterGetEvents|giouring.EnterExtArg), uintptr(unsafe.Pointer(&arg)), unsafe.Sizeof(arg))
	if errno != 0 { // Once a request is consumed, the kernel reports neither a timeout nor a signal.
		return 0, errno
	}
	return int(n), nil
}

func (*ring) processTime() time.Duration {
	var t unix.Timespec
	_, _, _ = unix.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_PROCESS_CPUTIME_ID, uintptr(unsafe.Pointer(&t)), 0)
	return time.Duration(t.Nano())
}

func (r *ring) wait() error {
	err := r.raw.Read(r.ready)
	if err != nil && r.stopped.Load() {
		return errStopped
	}
	return err
}

func (r *ring) waitFor(n int) error {
	if _, err := r.g.Enter(0, uint32(n), giouring.EnterGetEvents, nil); !errors.Is(err, syscall.EINTR) {
		return err
	}
	return nil
}

func (*ring) writeNow(q request) int32 {
	n, _, errno := unix.Syscall6(unix.SYS_PWRITEV2, uintptr(q.fd), uintptr(unsafe.Pointer(unsafe.SliceData(q.vec))),
		uintptr(len(q.vec)), uintptr(q.off), uintptr(q.off>>32), rwfDsync) // a 64-bit kernel ignores the high half
	switch errno {
	case 0:
		return int32(n)
	case unix.ENOSYS, unix.EPERM: // a seccomp filter
		return notRun
	}
	return -int32(errno)
}

func (r *ring) reap(c []completion) int {
	n := r.g.PeekBatchCQE(r.cqes[:min(len(c), len(r.cqes))])
	for i := range n {
		c[i] = completion{tag: r.cqes[i].UserData, res: r.cqes[i].Res}
	}
	r.g.CQAdvance(n) // only now may the kernel write there again
	return int(n)
}

func (r *ring) deadline(t time.Time) { _ = r.poll.SetReadDeadline(t) } // fails only after stop, when there is no waiter

func (r *ring) stop() {
	if !r.stopped.Swap(true) {
		_ = r.poll.Close() // wakes the reaper
	}
}

func (r *ring) exit() { r.g.QueueExit() }
