package durability

import (
	"errors"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// crashWithUnreplicatedRecord returns a cluster whose broker 1 is down, and has a record from its leadership that no
// follower has.
func crashWithUnreplicatedRecord(t *testing.T) *harness.OrdersCluster {
	c := harness.StartOrders(t, []int32{1, 2, 3}, "log.retention.check.interval.ms=20")
	testenv.Eventually(t, "broker 1 leads", func() bool {
		_, _ = harness.Connect(t, c.Brokers[0].Endpoint).ElectLeaders(harness.Context(t), false, "orders")
		return c.AwaitISR(3).Leader == 1
	})
	c.Write()
	epoch := c.AwaitISR(3).LeaderEpoch
	c.Brokers[0].Stop()
	e, err := engine.Open(harness.Context(t), engine.Options{FS: harness.DiskOf(c.Dirs[0]), Dir: c.Dirs[0], CommitFileBytes: 4 << 20})
	harness.Must(t, err)
	log, err := e.OpenLog("orders-0", engine.LogOptions{Replicated: true})
	harness.Must(t, err)
	_, err = log.Append(harness.Batch(-1, -1, -1, "unreplicated"), batch.Epoch(epoch), nil)
	harness.Must(t, err)
	harness.Must(t, e.Close())
	c.Write()
	return c
}

func oldCopies(c *harness.OrdersCluster) []admin.OldCopy {
	all, err := harness.Connect(c.T, c.Brokers[0].Endpoint).OldCopies(harness.Context(c.T), 1)
	harness.Must(c.T, err)
	return all
}

func TestCrashLeavesNoCopy(t *testing.T) {
	t.Parallel()
	c := crashWithUnreplicatedRecord(t)
	c.Start(0)
	c.Brokers[0].WantLog("the ISR has all committed records of an old copy", "partition=orders-0")
	testenv.Eventually(t, "set-aside/ is empty", func() bool { return len(harness.LogFiles(t, c.Dirs[0], "set-aside", "")) == 0 })
	c.Verify()
}

// A second broker has restarted, so only one witness remains.
func TestUnconfirmedCopyFollowsItsTopic(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*harness.OrdersCluster) error{
		"retention": func(c *harness.OrdersCluster) error {
			return harness.AlterTopic(c.T, c.Brokers[0].Admin(), "orders", "retention.ms=1", "segment.ms=1000")
		},
		"deletion": func(c *harness.OrdersCluster) error {
			_, err := c.Brokers[0].Admin().DeleteTopic(harness.Context(c.T), "orders")
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := crashWithUnreplicatedRecord(t)
			c.Brokers[2].Disconnect()
			c.Brokers[2].Stop()
			c.Start(0, 2)
			c.AwaitISR(3)
			copies := oldCopies(c)
			if len(copies) != 1 || copies[0].State != "unconfirmed" || copies[0].Expires <= copies[0].Since {
				t.Fatalf("the old copies are %+v", copies)
			}
			got, err := harness.Connect(t, c.Brokers[1].Endpoint).InspectOldCopy(harness.Context(t), 1, copies[0].Name)
			if err != nil || got.StartOffset != 3 || got.Records != 1 {
				t.Errorf("the copy has %+v, %v", got, err)
			}
			harness.Must(t, end(c))
			testenv.Eventually(t, "the copy is deleted", func() bool { return len(oldCopies(c)) == 0 })
		})
	}
}

func TestDeletingACopyNeedsAlter(t *testing.T) {
	t.Parallel()
	b, ctx := harness.Start(t, harness.MemDir(t), harness.EnforceACLs, "allow.everyone.if.no.acl.found=true"), harness.Context(t)
	operator := harness.Connect(t, b.Endpoint)
	harness.Must(t, operator.DeleteOldCopy(ctx, 1, "orders-0.1"))
	_, err := b.Admin().CreateACLs(ctx, kadm.NewACLs().Clusters().Operations(kadm.OpDescribe, kadm.OpDescribeConfigs).
		ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:ANONYMOUS").AllowHosts())
	harness.Must(t, err)
	_, err = operator.OldCopies(ctx)
	harness.Must(t, err)
	if err := operator.DeleteOldCopy(ctx, 1, "orders-0.1"); !errors.Is(err, kerr.ClusterAuthorizationFailed) {
		t.Errorf("without Alter: %v", err)
	}
}
