//go:build e2e

package cluster

import (
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A leader cannot create segments. Its partitions, including an idle one, move to healthy replicas and return only when
// the broker has recovered.
func TestExhaustedLeaderHandsOver(t *testing.T) {
	t.Parallel()
	for name, errno := range map[string]syscall.Errno{"disk full": syscall.ENOSPC, "out of descriptors": syscall.EMFILE} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var exhausted atomic.Bool
			disks := []disk.FS{disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
				// The engine probes with "free" and "readdir" whether the exhaustion is over.
				if exhausted.Load() && (op == "create" && strings.Contains(name, "/busy-0/") || op == "free" || op == "readdir") {
					return errno
				}
				return nil
			}), disk.NewMem(), disk.NewMem()}
			c := harness.StartClusterOn(t, disks, "leader.imbalance.check.interval.seconds=1", "log.segment.bytes=1048576")
			ctx := harness.Context(t)
			cl := c.Client(kgo.DefaultProduceTopic("busy"), kgo.ProducerBatchCompression(kgo.NoCompression()))
			adm := kadm.NewClient(cl)
			ledByFirst := func(what string, want bool) {
				t.Helper()
				testenv.Eventually(t, what, func() bool {
					m, err := adm.Metadata(ctx, "busy", "idle")
					return err == nil && (m.Topics["busy"].Partitions[0].Leader == 1) == want &&
						(m.Topics["idle"].Partitions[0].Leader == 1) == want
				})
			}
			for _, topic := range []string{"busy", "idle"} {
				harness.CreateReplicated(t, adm, 1, topic)
				harness.Reassign(t, adm, topic, 1, 2, 3)
			}
			ledByFirst("broker 1 leads", true)

			exhausted.Store(true)
			for range 3 { // each needs a segment of its own
				if err := cl.ProduceSync(ctx, kgo.SliceRecord(make([]byte, 600_000))).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
			ledByFirst("healthy brokers lead", false)
			var idle kadm.TopicsSet
			idle.Add("idle", 0)
			if elected, err := adm.ElectLeaders(ctx, kadm.ElectPreferredReplica, idle); err != nil ||
				elected["idle"][0].Err != kerr.PreferredLeaderNotAvailable {
				t.Errorf("preferred election of the exhausted broker: %+v, %v", elected, err)
			}

			exhausted.Store(false)
			ledByFirst("broker 1 leads again", true)
		})
	}
}
