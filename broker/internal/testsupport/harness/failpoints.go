package harness

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/tools/testenv"
)

// FaultInjector is the test's end of a broker's failpoint connection.
type FaultInjector struct {
	t         *testing.T
	conn      net.Conn
	Responses *bufio.Reader
}

// NewFailpoints returns both ends of a failpoint connection, with the first command already sent.
func NewFailpoints(t *testing.T, fault string) (*FaultInjector, net.Conn) {
	t.Helper()
	syscall.ForkLock.RLock() // no child process may inherit the pair
	defer syscall.ForkLock.RUnlock()
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	var ends [2]net.Conn
	for i, fd := range pair {
		f := os.NewFile(uintptr(fd), "failpoints")
		if ends[i], err = net.FileConn(f); err != nil {
			t.Fatal(err)
		}
		_ = f.Close() // the descriptor was duplicated
	}
	b := &FaultInjector{t, ends[0], bufio.NewReader(ends[0])}
	t.Cleanup(func() { _ = b.conn.Close() })
	b.Send(fault)
	return b, ends[1]
}

// Send sends a fault, and does not wait for it to take effect.
func (b *FaultInjector) Send(fault string) {
	b.t.Helper()
	if _, err := fmt.Fprintf(b.conn, "1 %s\n", fault); err != nil {
		b.t.Fatal(err)
	}
}

// Recv returns the response, which arrives once the fault is in effect.
func (b *FaultInjector) Recv() string {
	b.t.Helper()
	_ = b.conn.SetReadDeadline(time.Now().Add(Timeout)) // the read reports any error
	line, err := b.Responses.ReadString('\n')
	if err != nil {
		b.t.Fatal(err)
	}
	return strings.TrimSpace(line)
}

// NoFault is the failpoint command that ends all faults.
const NoFault = "delay=0s full=false skew=0s"

// Skew moves the broker's clock and waits until the broker has read it many times, so that retention and offset expiry
// have run at the new time.
func (b *FaultInjector) Skew(d time.Duration) {
	b.t.Helper()
	misled := func() (n int) {
		b.t.Helper()
		b.Send(fmt.Sprintf("delay=0s full=false skew=%s", d))
		resp := b.Recv()
		if _, err := fmt.Sscanf(resp, "1 ok slowed=0 refused=0 misled=%d", &n); err != nil {
			b.t.Fatalf("%q: %v", resp, err)
		}
		return n
	}
	begin := misled()
	testenv.Eventually(b.t, "the broker has read its clock", func() bool { return d == 0 || misled() >= begin+20 })
}
