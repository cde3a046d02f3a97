//go:build linux && !portable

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

	"golang.org/x/sys/unix"
)

// The constants of <linux/io_uring.h>, which x/sys lacks.
const (
	setupCoopTaskrun = 1 << 8

	opWritev = 2
	opFsync  = 3
	opRead   = 22

	sqeLink       = 1 << 2
	sqeAsync      = 1 << 4
	fsyncDatasync = 1

	enterGetEvents = 1 << 0
	enterExtArg    = 1 << 3

	registerFiles      = 2
	registerMaxWorkers = 19
)

// ring implements queue with the kernel's io_uring.
type ring struct {
	*sharedQueues

	// poll is a second descriptor of the ring in the runtime's poller: the reaper parks there like on a socket, without
	// a thread.
	poll    *os.File
	raw     syscall.RawConn
	hasWork func(uintptr) bool // reports completions; created once, so that wait does not allocate
	stopped atomic.Bool

	rawWait [2]int64 // submitRaw's __kernel_timespec. It is passed by an address in an integer, so it cannot be on a stack.
}

func openQueue(entries int) (queue, error) {
	s, err := setUp(uint32(entries), setupCoopTaskrun)
	if errors.Is(err, syscall.EINVAL) { // before Linux 5.19
		s, err = setUp(uint32(entries), 0)
	}
	if err != nil {
		return nil, explainSetup(err)
	}

	r := &ring{sharedQueues: s, hasWork: func(uintptr) bool { return s.ready() > 0 }}
	if _, err := r.enter(0, 0, 0); err != nil { // a seccomp filter may allow only the setup
		s.exit()
		return nil, fmt.Errorf("io_uring_enter: %w", err)
	}
	if err := r.openPoll(); err != nil {
		s.exit()
		return nil, fmt.Errorf("io_uring in the poller: %w", err)
	}
	return r, nil
}

// explainSetup names the usual causes of an error of io_uring_setup(2).
func explainSetup(err error) error {
	switch {
	case errors.Is(err, syscall.ENOSYS), errors.Is(err, syscall.EPERM):
		return fmt.Errorf("the kernel, a container's seccomp profile or sysctl kernel.io_uring_disabled refuses it: %w", err)
	case errors.Is(err, syscall.ENOMEM):
		return fmt.Errorf("io_uring_setup: %w; all rings of a user may count as locked memory, so raise ulimit -l", err)
	}
	return fmt.Errorf("io_uring_setup: %w", err)
}

// enter is io_uring_enter(2). It returns how many SQEs the kernel has consumed.
func (r *ring) enter(submit, complete, flags uint32) (int, error) {
	n, _, errno := unix.Syscall6(unix.SYS_IO_URING_ENTER, uintptr(r.fd), uintptr(submit), uintptr(complete), uintptr(flags), 0, 0)
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}

// register is io_uring_register(2), for the operations that take 32-bit values.
func (r *ring) register(op uintptr, values ...int32) error {
	_, _, errno := unix.Syscall6(unix.SYS_IO_URING_REGISTER, uintptr(r.fd), op, uintptr(unsafe.Pointer(&values[0])),
		uintptr(len(values)), 0, 0)
	if errno != 0 {
		return os.NewSyscallError("io_uring_register", errno)
	}
	return nil
}

func (r *ring) allowWorkers(n int) {
	// The first limit is for files, and 0 keeps the one for sockets. An older kernel refuses, and keeps its default.
	_ = r.register(registerMaxWorkers, int32(max(n, 4*runtime.NumCPU())), 0)
}

// hold registers the file. The kernel releases registered files only when it frees the ring, after its last request.
func (r *ring) hold(fd int) error { return r.register(registerFiles, int32(fd)) }

func (r *ring) openPoll() error {
	fd, _, errno := syscall.Syscall(syscall.SYS_FCNTL, uintptr(r.fd), syscall.F_DUPFD_CLOEXEC, 0)
	if errno != 0 {
		return errno
	}
	// os.NewFile registers a descriptor with the poller only if it is non-blocking.
	if err := syscall.SetNonblock(int(fd), true); err != nil {
		return errors.Join(err, syscall.Close(int(fd)))
	}
	r.poll = os.NewFile(fd, "io_uring")

	// Setting a deadline fails if the poller has not accepted the descriptor.
	if err := r.poll.SetReadDeadline(time.Time{}); err != nil {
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
	e := r.next()
	if e == nil {
		return false
	}
	prepare(e, q)
	return true
}

const rwfDsync = 2 // RWF_DSYNC

// prepare fills an SQE. The caller keeps q.buf referenced (U1), because the collector does not see the address in an
// SQE.
func prepare(e *sqe, q request) {
	*e = sqe{Fd: int32(q.fd), Off: uint64(q.off), UserData: q.tag} // U5
	switch {
	case q.buf != nil:
		e.OpCode, e.Addr, e.Len = opRead, address(q.buf), uint32(len(q.buf))
	case q.vec != nil:
		e.OpCode, e.Addr, e.Len = opWritev, address(q.vec), uint32(len(q.vec))
		if q.durable {
			e.OpcodeFlags = rwfDsync
		}
	default:
		e.OpCode, e.OpcodeFlags, e.Len = opFsync, fsyncDatasync, uint32(q.length)
	}
	if q.linked {
		e.Flags = sqeLink
	}
	if q.async {
		e.Flags |= sqeAsync
	}
}

func address[T any](s []T) uint64 { return uint64(uintptr(unsafe.Pointer(unsafe.SliceData(s)))) }

func (r *ring) submit() (int, error) { return r.enter(r.publish(), 0, 0) }

func (r *ring) submitRaw() (int, error) {
	r.rawWait = [2]int64{0, int64(maxRawWait)}
	arg := [3]uint64{2: uint64(uintptr(unsafe.Pointer(&r.rawWait)))} // io_uring_getevents_arg without a signal mask
	pending := uintptr(r.publish())
	n, _, errno := unix.RawSyscall6(unix.SYS_IO_URING_ENTER, uintptr(r.fd), pending, pending,
		enterGetEvents|enterExtArg, uintptr(unsafe.Pointer(&arg)), unsafe.Sizeof(arg))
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
	err := r.raw.Read(r.hasWork)
	if err != nil && r.stopped.Load() {
		return errStopped
	}
	return err
}

func (r *ring) waitFor(n int) error {
	if _, err := r.enter(0, uint32(n), enterGetEvents); !errors.Is(err, syscall.EINTR) {
		return err
	}
	return nil
}

func (r *ring) idle() error {
	if _, err := unix.Poll([]unix.PollFd{{Fd: int32(r.fd), Events: unix.POLLIN}}, -1); !errors.Is(err, syscall.EINTR) {
		return err
	}
	return nil
}

func (r *ring) deadline(t time.Time) { _ = r.poll.SetReadDeadline(t) } // fails only after stop, when there is no waiter

func (r *ring) stop() {
	if !r.stopped.Swap(true) {
		_ = r.poll.Close() // wakes the reaper
	}
}
