package listen

import (
	"cmp"
	"fmt"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/bench/support/benchrun"
)

var _ = benchrun.StorageFlags()

// BenchmarkStorage_Send sends responses of 1 MiB from cached files with sendfile. The files exceed the CPU's caches, as a
// backlog does. The baseline is the same sender through memory, as for TLS but without encryption.
func BenchmarkStorage_Send(b *testing.B) {
	const size, files = 1 << 20, 256
	benchrun.Run(b, "cached/response=1MiB", func(s *benchrun.Scope) benchrun.Case {
		dir := s.TempDir()
		file := func(i int64) string { return fmt.Sprint(dir, "/", i%files) }
		for i := range int64(files) {
			benchrun.Check(s, os.WriteFile(file(i), bare.Payload(size), 0o600))
		}
		benchrun.Check(s, bare.Flush(dir))

		return benchrun.Technique(func(zeroCopy bool) benchrun.Case {
			in, client := pair(s)
			out, err := newSender(in.conn, new(Counters), time.Minute)
			benchrun.Check(s, err)
			benchrun.Check(s, useReno(out.raw))
			if !zeroCopy {
				out.raw = nil
			}
			receiver, err := client.(syscall.Conn).SyscallConn()
			benchrun.Check(s, err)
			go func() { _ = receiver.Read(dropReceived) }() // It ends when the case closes the connection.

			return benchrun.Case{Load: func(q *benchrun.Quota) (bare.Run, error) {
				return bare.Round(0, 1, func(_ int, t *bare.Tally, _ *atomic.Bool) (err error) {
					for ; err == nil && q.Take(1, 0); t.Ops, t.Bytes = t.Ops+1, t.Bytes+size {
						var o Out
						o.Splice(0, openSpan(s, file(t.Ops), size))
						err = out.send(&o)
					}
					return err
				})
			}}
		})
	})
}

// useReno gives a socket the congestion control that every kernel has. BBR paces even on the loopback interface, and its
// timers then cost more than the copy.
func useReno(raw syscall.RawConn) (err error) {
	controlErr := raw.Control(func(fd uintptr) {
		err = unix.SetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION, "reno")
	})
	return cmp.Or(controlErr, err)
}

// dropReceived lets the kernel drop what a socket has received, and reports whether the connection has ended. A client on
// another machine would not copy those bytes on this one either.
func dropReceived(fd uintptr) (ended bool) {
	for {
		n, _, errno := unix.Syscall6(unix.SYS_RECVFROM, fd, 0, 1<<30, unix.MSG_TRUNC, 0, 0)
		if n == 0 || errno != 0 {
			return errno != unix.EAGAIN
		}
	}
}
