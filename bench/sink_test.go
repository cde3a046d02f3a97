package bench

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/streambus/streambus/bench/internal/harness"
)

// sinkEnv makes the test binary act as the sink; its value is the data directory. addrEnv is the address to listen at.
// keepEnv makes the sink retain its data.
const (
	sinkEnv = "BENCH_SINK_DIR"
	addrEnv = "BENCH_SINK_ADDR"
	keepEnv = "BENCH_SINK_KEEPS"
)

func TestMain(m *testing.M) {
	if dir := os.Getenv(sinkEnv); dir != "" {
		if err := sink(dir, os.Getenv(addrEnv), os.Getenv(keepEnv) != ""); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	code := m.Run()
	if err := stop(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = max(code, 1)
	}
	os.Exit(code)
}

const (
	sinkFile        = 256 << 20 // overwritten in a cycle, like a commit log
	sinkGroup       = 1 << 20   // maximum bytes per write
	sinkFrames      = 1024      // maximum frames per write (IOV_MAX)
	sinkInFlight    = 256       // queued frames
	readRequestSize = 8         // body of a read request: correlation ID and byte count
)

// sink is the baseline server: it does only the unavoidable work of a durable broker. It reads frames from all
// connections, writes them to a file with one flush per group, and acknowledges each with 8 bytes. It serves read
// requests from a cached file with sendfile. It runs until killed. With keeps, it continues in a new file
// instead of wrapping around.
func sink(dir, addr string, keeps bool) error {
	f, err := newSinkFile(filepath.Join(dir, "sink"))
	if err != nil {
		return err
	}
	ln, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	if keeps {
		return serveSink(ln, f, dir)
	}
	return serveSink(ln, f, "")
}

func newSinkFile(name string) (*os.File, error) {
	f, err := os.Create(name)
	if err != nil {
		return nil, err
	}
	zeros := make([]byte, 1<<20)
	for at := int64(0); at < sinkFile; at += int64(len(zeros)) {
		if _, err := f.WriteAt(zeros, at); err != nil {
			return nil, err
		}
	}
	return f, f.Sync()
}

// keptFile creates and preallocates the next file of a retaining sink.
func keptFile(name string) (*os.File, error) {
	f, err := os.Create(name)
	if err == nil {
		err = unix.Fallocate(int(f.Fd()), 0, 0, sinkFile)
	}
	return f, err
}

// serveSink serves until the listener is closed or the disk fails. If keep is not empty, it retains data in that
// directory.
func serveSink(ln net.Listener, f *os.File, keep string) error {
	frames := make(chan sinkFrame, sinkInFlight)
	failed := make(chan error, 2)
	go func() { failed <- commitSink(f, keep, frames) }()
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				failed <- err
				return
			}
			go readSink(c, f, frames)
		}
	}()
	return <-failed
}

// sinkFrame is a frame queued for the disk.
type sinkFrame struct {
	body []byte
	from *sinkConn
}

// sinkConn is one connection. Only commitSink uses acks.
type sinkConn struct {
	net.Conn
	free chan []byte // reusable buffers
	acks []byte
}

// readSink reads one connection until it ends. On an error it closes the connection, which the client reports.
func readSink(conn net.Conn, f *os.File, frames chan<- sinkFrame) {
	c := &sinkConn{Conn: conn, free: make(chan []byte, sinkInFlight)}
	r := bufio.NewReaderSize(c, 64<<10)
	for {
		var b []byte
		select {
		case b = <-c.free:
		default:
		}
		b, err := harness.ReadFrame(r, b)
		if err == nil && len(b) == readRequestSize {
			err = c.sendFile(f, b)
		}
		if err != nil {
			_ = c.Close()
			return
		}
		if len(b) != readRequestSize {
			frames <- sinkFrame{b, c}
		}
	}
}

// sendFile serves a read request.
func (c *sinkConn) sendFile(f *os.File, request []byte) error {
	n := int64(binary.BigEndian.Uint32(request[4:]))
	head := binary.BigEndian.AppendUint32(nil, uint32(4+n))
	if _, err := c.Write(append(head, request[:4]...)); err != nil {
		return err
	}
	in := int(f.Fd())
	raw, err := c.Conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	for at := int64(0); at < n && failed == nil && err == nil; {
		err = raw.Write(func(out uintptr) bool {
			var sent int
			sent, failed = unix.Sendfile(int(out), in, &at, int(min(n-at, sinkFile-at)))
			if failed == unix.EAGAIN || failed == unix.EINTR {
				again := failed == unix.EINTR
				failed = nil
				return again
			}
			if sent == 0 && failed == nil {
				failed = io.ErrUnexpectedEOF
			}
			return true
		})
	}
	return errors.Join(failed, err)
}

// commitSink is the group commit loop: it writes the frames that arrived during the previous flush.
func commitSink(f *os.File, keep string, frames <-chan sinkFrame) error {
	at, files := int64(0), 0
	var group []sinkFrame
	var bodies [][]byte
	for first := range frames {
		group, bodies = append(group[:0], first), append(bodies[:0], first.body)
		size := len(first.body)
	gather:
		for size < sinkGroup && len(group) < sinkFrames {
			select {
			case b := <-frames:
				group, bodies, size = append(group, b), append(bodies, b.body), size+len(b.body)
			default:
				break gather
			}
		}
		if at+int64(size) > sinkFile {
			at = 0
			if files++; keep != "" {
				next, err := keptFile(filepath.Join(keep, fmt.Sprint("kept-", files)))
				if err != nil {
					return err
				}
				if files > 1 { // the first file serves read requests
					_ = f.Close()
				}
				f = next
			}
		}
		if n, err := unix.Pwritev(int(f.Fd()), bodies, at); err != nil || n < size {
			return fmt.Errorf("wrote %d of %d bytes: %w", n, size, err)
		}
		if err := unix.Fdatasync(int(f.Fd())); err != nil {
			return err
		}
		at += int64(size)
		ackSink(group)
	}
	return nil
}

// ackSink acknowledges a group with one write per connection.
func ackSink(group []sinkFrame) {
	for _, b := range group {
		b.from.acks = append(append(b.from.acks, 0, 0, 0, 4), b.body[4:8]...) // the correlation id
		select {
		case b.from.free <- b.body:
		default:
		}
	}
	for _, b := range group {
		if len(b.from.acks) > 0 {
			_, _ = b.from.Write(b.from.acks) // the client reports a broken connection
			b.from.acks = b.from.acks[:0]
		}
	}
}

// readRequest returns a frame that requests n bytes from the sink.
func readRequest(n int) []byte {
	f := binary.BigEndian.AppendUint32(nil, readRequestSize)
	return binary.BigEndian.AppendUint32(append(f, 0, 0, 0, 7), uint32(n))
}

func TestSinkStoresAndServes(t *testing.T) {
	name := filepath.Join(t.TempDir(), "sink")
	f, err := os.Create(name)
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Truncate(1 << 20); err != nil {
		t.Fatal(err)
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- serveSink(ln, f, "") }()
	var conns []net.Conn
	var want []byte
	for i := range 2 {
		c, err := net.Dial("tcp", ln.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		conns = append(conns, c)
		body := bytes.Repeat([]byte{byte('a' + i)}, 100)
		if _, err := c.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...)); err != nil {
			t.Fatal(err)
		}
		response, err := harness.ReadFrame(c, nil)
		if err != nil || !bytes.Equal(response, body[4:8]) {
			t.Fatalf("connection %d got response %q: %v", i, response, err)
		}
		want = append(want, body...)
	}
	const size = 300 << 10
	if _, err := conns[1].Write(readRequest(size)); err != nil {
		t.Fatal(err)
	}
	got, err := harness.ReadFrame(conns[1], nil)
	if err != nil || len(got) != 4+size || !bytes.Equal(got[4:4+len(want)], want) {
		t.Errorf("requested %d bytes, got %d starting with %.8q: %v", size, len(got), got, err)
	}
	for _, c := range conns {
		_ = c.Close()
	}
	_ = ln.Close()
	if err := <-ended; !errors.Is(err, net.ErrClosed) {
		t.Error(err)
	}
}
