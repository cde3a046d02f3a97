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
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// SocketName is the Unix socket in the data directory. A user who can open it can already read all the data, so it
// requires no authentication and bypasses ACLs. Operators use it to create the first user.
const SocketName = "broker.sock"

// socketListener is the socket's listener name. Configured listeners have upper-case names, so it cannot collide.
const socketListener = "unix"

// socketConns connections are reserved for the socket, so that a flood of clients cannot lock the operator out.
const socketConns = 16

// maxSocketPath is the longest path that fits in sockaddr_un.
const maxSocketPath = len(unix.RawSockaddrUnix{}.Path) - 1

// SocketPath returns a path to a data directory's socket that fits in a socket address. The caller must call release
// after using the path.
func SocketPath(dir string) (path string, release func(), err error) {
	path = filepath.Join(dir, SocketName)
	if len(path) <= maxSocketPath || runtime.GOOS != "linux" {
		return path, func() {}, nil
	}
	d, err := os.Open(dir)
	if err != nil {
		return "", nil, err
	}
	return fmt.Sprintf("/proc/self/fd/%d/%s", d.Fd(), SocketName), func() { _ = d.Close() }, nil // nothing was written
}

// socket is the listening Unix socket. It unlinks the file itself, because the bound path may go through a descriptor
// that is closed by then.
type socket struct {
	net.Listener
	path string
}

// openSocket listens on the socket of a data directory that this broker has locked. It removes a stale socket file
// first.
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
	// The file inherits the socket's mode, so there is no moment at which other users can connect.
	private := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) (err error) {
		if runtime.GOOS != "linux" {
			return nil // the data directory's mode protects it until the Chmod below
		}
		return errors.Join(raw.Control(func(fd uintptr) { err = unix.Fchmod(int(fd), 0o600) }), err)
	}}
	ln, err := private.Listen(ctx, "unix", path)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(name, 0o600); err != nil {
		return nil, errors.Join(err, ln.Close())
	}
	ln.(*net.UnixListener).SetUnlinkOnClose(false)
	return &socket{ln, name}, nil
}

// Close implements net.Listener.
func (s *socket) Close() error {
	err := s.Listener.Close()
	if errors.Is(err, net.ErrClosed) {
		return err // the file may belong to another broker by now
	}
	if left := os.Remove(s.path); !errors.Is(left, fs.ErrNotExist) {
		return errors.Join(err, left)
	}
	return err
}

// bindSocket opens the data directory's socket. Some file systems do not support sockets; the broker then runs without
// one.
func (d *listeners) bindSocket(ctx context.Context, dir string, log *slog.Logger) {
	s, err := openSocket(ctx, dir)
	if err != nil {
		log.Warn("cannot create the Unix socket in the data directory; local commands must connect to a listener and authenticate as it requires", "err", err)
		return
	}
	d.socket = s
}
