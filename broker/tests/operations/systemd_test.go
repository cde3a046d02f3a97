//go:build e2e

package operations

import (
	"net"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
)

// A Type=notify unit is notified when the broker is ready, after recovery, and when shutdown begins.
func TestSystemd(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "notify")
	c, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.SetReadDeadline(time.Now().Add(harness.Timeout)); err != nil {
		t.Fatal(err)
	}
	receive := func() string {
		t.Helper()
		b := make([]byte, 100)
		n, err := c.Read(b)
		if err != nil {
			t.Fatal(err)
		}
		return string(b[:n])
	}
	t.Setenv("NOTIFY_SOCKET", socket)
	p := harness.SpawnBroker(t, t.TempDir(), "PLAINTEXT://127.0.0.1:0")
	if s := receive(); s != "READY=1" {
		t.Errorf("first %q", s)
	}
	p.WaitReady()
	p.Signal(syscall.SIGTERM)
	if s := receive(); s != "STOPPING=1" {
		t.Errorf("then %q", s)
	}
	if code := p.WaitExit(); code != 0 {
		t.Errorf("exit code %d:\n%s", code, p.Log)
	}
}
