//go:build !portable

package listen

import "golang.org/x/sys/unix"

// msgMore makes the kernel hold bytes back for those that follow.
const msgMore = unix.MSG_MORE

// sendfile sends up to n bytes of a file to a socket, and advances pos.
func sendfile(socket, file int, pos *int64, n int) (int, error) {
	return unix.Sendfile(socket, file, pos, n)
}
