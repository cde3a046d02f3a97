package operations

import (
	"os"
	"strconv"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"golang.org/x/sys/unix"
)

// The brokers run in this process, so the test can ask the kernel about their sockets.
func TestReplicaSocketReceiveBuffer(t *testing.T) {
	t.Parallel()
	testenv.SkipSlowRace(t)
	const size = 77_777
	harness.StartOrders(t, []int32{1, 2, 3}, "replica.socket.receive.buffer.bytes="+strconv.Itoa(size)).Write()
	testenv.Eventually(t, "both followers' sockets have that size", func() bool {
		open, err := os.ReadDir("/proc/self/fd")
		harness.Must(t, err)
		sized := 0
		for _, entry := range open {
			fd, _ := strconv.Atoi(entry.Name())
			// Linux doubles the size, for its own overhead.
			if got, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF); got == 2*size {
				sized++
			}
		}
		return sized >= 2
	})
}
