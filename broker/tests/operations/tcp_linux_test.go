package operations

import (
	"errors"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"golang.org/x/sys/unix"
)

// socketsWithBuffer counts the connections of this process, and so of its brokers, whose buffer was set to a size.
func socketsWithBuffer(t *testing.T, option, size int) (n int) {
	open, err := os.ReadDir("/proc/self/fd")
	harness.Must(t, err)
	for _, entry := range open {
		fd, _ := strconv.Atoi(entry.Name())
		_, err := unix.Getpeername(fd)
		// Linux doubles the size, for its own overhead.
		if got, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, option); got == 2*size && err == nil {
			n++
		}
	}
	return n
}

func TestReplicaSocketReceiveBuffer(t *testing.T) {
	t.Parallel()
	testenv.SkipSlowRace(t)
	const size = 77_777
	harness.StartOrders(t, []int32{1, 2, 3}, "replica.socket.receive.buffer.bytes="+strconv.Itoa(size)).Write()
	testenv.Eventually(t, "both followers' sockets have that size", func() bool {
		return socketsWithBuffer(t, unix.SO_RCVBUF, size) >= 2
	})
}

func TestSocketBufferSettings(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t), "socket.send.buffer.bytes=55555", "socket.receive.buffer.bytes=66666")
	harness.Must(t, harness.SendAPIVersions(harness.Dial(t, b.Endpoint)))
	if socketsWithBuffer(t, unix.SO_SNDBUF, 55555) == 0 || socketsWithBuffer(t, unix.SO_RCVBUF, 66666) == 0 ||
		strings.Contains(b.Logs.String(), "the kernel caps") {
		t.Errorf("the sizes are not in effect:\n%s", b.Logs.String())
	}
	b = harness.Start(t, harness.MemDir(t), "socket.send.buffer.bytes=2147483647", "socket.receive.buffer.bytes=2147483647")
	b.WantLog("net.core.wmem_max")
	b.WantLog("net.core.rmem_max")
}

// franz-go fails its records if a connection ends in order after nothing but ApiVersions.
func TestShutdownResetsNewConnections(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	c := harness.Dial(t, b.Endpoint)
	harness.Must(t, harness.SendAPIVersions(c))
	b.Stop()
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("got %v, want a reset", err)
	}
}
