package freeport

import (
	"errors"
	"fmt"
	"net"
	"syscall"
	"testing"
)

// TestPortsStayReserved checks that between a broker's runs its port stays reserved and refuses connections.
func TestPortsStayReserved(t *testing.T) {
	port := Find(t, 1)[0]
	address := fmt.Sprint("127.0.0.1:", port)
	for run := range 3 {
		if _, err := reserve(port); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("before run %d the port was not reserved: %v", run, err)
		}
		if _, err := net.ListenPacket("udp", address); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("before run %d loadscript could take the port: %v", run, err)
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
