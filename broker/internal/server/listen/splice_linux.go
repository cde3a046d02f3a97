//go:build !portable

package listen

import (
	"sync"

	"golang.org/x/sys/unix"
)

// splice hands the pages of bufs to the socket without a copy. It returns the bytes that the caller must copy instead,
// because no pipe is free or the kernel refuses vmsplice, as some seccomp profiles do.
func (s *sender) splice(bufs [][]byte) (rest [][]byte, err error) {
	p, ok := splicePipes.get()
	if !ok {
		return bufs, nil
	}

	// Each round puts as many pages into the pipe as fit, and then moves them all to the socket.
	var vec [16]unix.Iovec
	for len(bufs) > 0 {
		n := min(len(bufs), len(vec))
		for i, b := range bufs[:n] {
			vec[i].Base = &b[0]
			vec[i].SetLen(len(b))
		}
		left, err := unix.Vmsplice(p[1], vec[:n], unix.SPLICE_F_NONBLOCK)
		if err != nil {
			break
		}
		bufs = skip(bufs, left)
		if err := s.retry(func(socket int) (bool, error) {
			n, err := unix.Splice(p[0], nil, socket, nil, left, unix.SPLICE_F_NONBLOCK)
			left -= int(max(n, 0))
			return left == 0, err
		}); err != nil {
			// The pipe still holds pages of this response, so it cannot be reused.
			splicePipes.discard(p)
			return nil, err
		}
	}
	splicePipes.put(p)
	return bufs, nil
}

// queuedBytes returns how many of the bytes that were sent the peer has not acknowledged.
func (s *sender) queuedBytes() (n int, ok bool) {
	var err error
	closed := s.raw.Control(func(fd uintptr) { n, err = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ) })
	return n, closed == nil && err == nil
}

// maxPipes bounds the file descriptors of splice. A slow reader holds a pipe while it is waited for.
const maxPipes = 8

// pipePool keeps empty pipes for reuse.
type pipePool struct {
	mu   sync.Mutex
	idle [][2]int
	open int
}

var splicePipes pipePool

func (x *pipePool) get() (p [2]int, ok bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if n := len(x.idle); n > 0 {
		p, x.idle = x.idle[n-1], x.idle[:n-1]
		return p, true
	}
	if x.open == maxPipes || unix.Pipe2(p[:], unix.O_NONBLOCK|unix.O_CLOEXEC) != nil {
		return p, false
	}
	x.open++
	_, _ = unix.FcntlInt(uintptr(p[1]), unix.F_SETPIPE_SZ, maxSendfile) // A smaller pipe only takes more calls.
	return p, true
}

func (x *pipePool) put(p [2]int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.idle = append(x.idle, p)
}

func (x *pipePool) discard(p [2]int) {
	_, _ = unix.Close(p[0]), unix.Close(p[1])
	x.mu.Lock()
	defer x.mu.Unlock()
	x.open--
}
