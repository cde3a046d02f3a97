package broker

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/base/memory"
)

// Requests forwarded by two other brokers leave the controller memory for inter-broker requests, even under a small
// memory limit.
func TestForwardedRequestsLeaveMemory(t *testing.T) {
	for _, container := range []int64{128 << 20, 512 << 20, 8 << 30} {
		plan := memory.Divide(container, memory.Sizes{Requests: 512 << 20})
		if forwarded, all := 2*forwardBytes(plan), peerBytes(plan); forwarded > all/2 {
			t.Errorf("in %d MiB, clients may have %d bytes of %d", container>>20, forwarded, all)
		}
	}
}
