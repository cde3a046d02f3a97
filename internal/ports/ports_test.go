package ports

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"syscall"
	"testing"
)

func reserved(t *testing.T, n int) []int {
	t.Helper()
	r, err := Reserve(n)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Release)
	return r.Numbers
}

// The largest cluster of loadscript needs 300 ports. Random choices alone would collide within it and with another cluster.
func TestPortsAreDifferent(t *testing.T) {
	all := slices.Concat(reserved(t, 300), reserved(t, 300))
	slices.Sort(all)
	if n := len(slices.Compact(all)); n != 600 {
		t.Errorf("%d of 600 ports are different", n)
	}
}

// TestPortsStayReserved checks that between a broker's runs its port stays reserved and refuses connections.
func TestPortsStayReserved(t *testing.T) {
	port := reserved(t, 1)[0]
	address := fmt.Sprint("127.0.0.1:", port)
	for run := range 3 {
		if _, err := reserve(port); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("before run %d the port was not reserved: %v", run, err)
		}
		if _, err := net.ListenPacket("udp", address); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("before run %d the lock was free: %v", run, err)
		}
		if c, err := net.Dial("tcp", address); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("before run %d the port accepted a connection: %v, %v", run, c, err)
		}
		ln, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatalf("run %d: %v", run, err)
		}
		c, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		ln.Close()
		c.Close()
	}
}
