package cluster

import (
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
)

// A topic setting changes while one broker's disk is too full to apply it. The broker retries and applies it once there
// is space.
func TestConfigChangeIsRetried(t *testing.T) {
	t.Parallel()
	var full atomic.Bool
	var refused atomic.Int64
	disks := make([]disk.FS, 3)
	for i := range disks {
		disks[i] = disk.NewMem()
	}
	disks[1] = disk.Inject(disks[1], func(op disk.Op, name string) error {
		if full.Load() && op == "write" && strings.Contains(name, "checkpoint") {
			refused.Add(1)
			return syscall.ENOSPC
		}
		return nil
	})
	c := harness.StartClusterOn(t, disks)
	adm := kadm.NewClient(c.Client())
	harness.CreateReplicated(t, adm, 1, "orders")
	full.Store(true)
	some := "1000"
	set := wire.IncrementalAlterConfigsRequest{Resources: []wire.IncrementalAlterConfigsRequestResource{
		{ResourceType: 2, ResourceName: "orders",
			Configs: []wire.IncrementalAlterConfigsRequestConfig{{Name: "flush.messages", Value: &some}}}}}
	var done wire.IncrementalAlterConfigsResponse
	// the broker with the full disk responds after it has tried to apply the change
	harness.Dial(t, c.Brokers[0].Endpoint).Call(1, &set, &done)
	if code := done.Responses[0].ErrorCode; code != wire.CodeNone {
		t.Fatal(code)
	}
	testenv.Eventually(t, "the change is retried", func() bool { return refused.Load() >= 2 })
	full.Store(false)
	harness.Dial(t, c.Brokers[1].Endpoint).Call(1, &set, &done) // repeating the value changes nothing
	if code := done.Responses[0].ErrorCode; code != wire.CodeNone {
		t.Error(code)
	}
}
