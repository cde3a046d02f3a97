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
	var info Info
	allocs := testing.AllocsPerRun(100, func() { m, info = MemoryOf(client.TCPConn), InfoOf(client.TCPConn) })
	if allocs > 0 || m.ReceiveBuffer == 0 || info.RTT == 0 {
		t.Errorf("%v allocations for the sample %+v, %+v", allocs, m, info)
	}
}
