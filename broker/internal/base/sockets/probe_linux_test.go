package sockets

import (
	"net"
	"testing"
)

// A copy of the descriptor stands for a child process that has not yet executed its program.
func TestAProbeFreesItsPortWhileAChildSharesIt(t *testing.T) {
	probe, err := Buffers{}.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	inherited, err := probe.(*net.TCPListener).File()
	if err != nil {
		t.Fatal(err)
	}
	defer inherited.Close()

	CloseProbe(probe)
	ln, err := Buffers{}.Listen(probe.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	ln.Close()
}
