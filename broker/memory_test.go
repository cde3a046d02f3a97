package broker

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/memory"
)

// TestClientsElsewhereLeaveRoom: whatever clients of the two others ask a controller for, it has memory left for what brokers say to each other, also if all
// have little.
func TestClientsElsewhereLeaveRoom(t *testing.T) {
	for _, container := range []int64{128 << 20, 512 << 20, 8 << 30} {
		plan := memory.Divide(container, memory.Sizes{Requests: 512 << 20})
		if theirs, all := 2*forwardBytes(plan), peerBytes(plan); theirs > all/2 {
			t.Errorf("in %d MiB, clients may have %d bytes of %d", container>>20, theirs, all)
		}
	}
}
