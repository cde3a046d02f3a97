//go:build !linux || portable

package listen

import (
	"github.com/streambus/streambus/broker/internal/base/sockets"
	"golang.org/x/sys/unix"
)

const msgMore = 0

// sendfile sends up to n bytes of a file to a socket, and advances pos. It copies them, because the system call of that
// name differs between systems.
func sendfile(socket, file int, pos *int64, n int) (int, error) {
	buf := plainChunks.Get().(*[chunkBytes]byte)
	defer plainChunks.Put(buf)
	n, err := unix.Pread(file, buf[:min(n, len(buf))], *pos)
	if n <= 0 {
		return 0, err
	}
	n, err = sockets.Send(socket, buf[:n], 0)
	*pos += int64(n)
	return n, err
}

// splice sends nothing, so the caller copies all of bufs.
func (*sender) splice(bufs [][]byte) (rest [][]byte, err error) { return bufs, nil }

// queuedBytes reports an empty queue, because splice has put no pages in it.
func (*sender) queuedBytes() (n int, ok bool) { return 0, true }
