package sockets

import (
	"testing"

	"github.com/streambus/streambus/tools/testenv"
)

func TestSamplingASocketAllocatesNothing(t *testing.T) {
	if testenv.Race || testing.CoverMode() != "" {
		t.Skip("instrumentation changes what the compiler inlines")
	}
	client, _ := rawPair(t)
	var m Memory
	allocs := testing.AllocsPerRun(100, func() { m = MemoryOf(client.TCPConn) })
	if allocs > 0 || m.ReceiveBuffer == 0 {
		t.Errorf("%v allocations for the sample %+v", allocs, m)
	}
}
