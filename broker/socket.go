package broker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

// SocketName is the unix socket in the data directory. Who can open it could as well read every byte there, so it needs no login and may do
// everything: that is how the first user is made.
const SocketName = "broker.sock"

// socketDoor is the socket's listener by name. Those of the settings are in capitals.
const socketDoor = "unix"

// socketPlaces are kept for it: a flood of clients must not lock the operator out.
const socketPlaces = 16

// longestPath is what fits in a socket's address (sockaddr_un).
const longestPath = 107

// SocketPath gives a path to the socket of a data directory that an address has room for. release is to be called when it has been used.
func SocketPath(dir string) (path string, release func(), err error) {
	path = filepath.Join(dir, SocketName)
	if len(path) <= longestPath {
		return path, func() {}, nil
	}
	d, err := os.Open(dir)
	if err != nil {
		return "", nil, err
	}
	return fmt.Sprintf("/proc/self/fd/%d/%s", d.Fd(), SocketName), func() { _ = d.Close() }, nil // it was only named
}

// socket is an open one. Its listener does not remove it: the path may be one of a descriptor that is closed by then.
type socket struct {
	net.Listener
	path string
}

// openSocket begins to listen on the socket of a data directory that nobody else uses. What a killed broker has left is removed.
func openSocket(ctx context.Context, dir string) (*socket, error) {
	name := filepath.Join(dir, SocketName)
	if old, err := os.Lstat(name); err == nil && old.Mode().Type() == fs.ModeSocket {
		if err := os.Remove(name); err != nil {
			return nil, err
		}
	}
	path, release, err := SocketPath(dir)
	if err != nil {
		return nil, err
	}
	defer release()
	// The socket's mode is the file's, so nobody else can connect for a moment either.
	private := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) (err error) {
		return errors.Join(raw.Control(func(fd uintptr) { err = unix.Fchmod(int(fd), 0o600) }), err)
	}}
	ln, err := private.Listen(ctx, "unix", path)
	if err != nil {
		return nil, err
	}
	ln.(*net.UnixListener).SetUnlinkOnClose(false)
	return &socket{ln, name}, nil
}

// Close implements net.Listener.
func (s *socket) Close() error {
	err := s.Listener.Close()
	if errors.Is(err, net.ErrClosed) {
		return err // it may be another broker's by now
	}
	if left := os.Remove(s.path); !errors.Is(left, fs.ErrNotExist) {
		return errors.Join(err, left)
	}
	return err
}

// bindSocket opens the data directory's socket. There are file systems that have none, and a broker does without.
func (d *doors) bindSocket(ctx context.Context, dir string, log *slog.Logger) {
	s, err := openSocket(ctx, dir)
	if err != nil {
		log.Warn("there is no socket in the data directory: commands on this machine need a listener, and a login where it wants one", "err", err)
		return
	}
	d.socket = s
}
