package durability

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/internal/testsupport/launch"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
)

// corruptMetadata flips a bit in the metadata log of a stopped broker.
func corruptMetadata(c *harness.OrdersCluster, i int) {
	harness.FlipBit(c.T, harness.DiskOf(c.Dirs[i]), harness.LogFiles(c.T, c.Dirs[i], "__cluster_metadata-0", ".log")[0], 200)
}

// A broker with a corrupt metadata log keeps its only replica of one topic, but not its log of a topic that was deleted.
func TestCorruptMetadataIsReplaced(t *testing.T) {
	t.Parallel()
	c := harness.StartOrders(t, []int32{1})
	c.Write()
	adm := c.Brokers[2].Admin()
	harness.CreateReplicated(t, adm, 1, "deleted")
	c.Brokers[0].Stop()
	testenv.Eventually(t, "the topic is deleted", func() bool {
		_, _ = adm.DeleteTopic(harness.Context(t), "deleted") // the controller may be changing
		all, err := adm.ListTopics(harness.Context(t))
		return err == nil && !all.Has("deleted")
	})
	corruptMetadata(c, 0)
	c.Start(0)
	c.AwaitISR(1)
	c.Verify()
	fs := harness.DiskOf(c.Dirs[0])
	if _, err := fs.ReadDir(path.Join(c.Dirs[0], "deleted-0")); err == nil {
		t.Error("it still has the deleted topic's log")
	}
	kept := harness.LogFiles(t, c.Dirs[0], "set-aside", "")
	if len(kept) != 1 || len(harness.LogFiles(t, c.Dirs[0], path.Join("set-aside", path.Base(kept[0])), ".log")) == 0 {
		t.Errorf("it has kept %v, want the corrupt metadata log", kept)
	}
	c.Brokers[0].Stop()
	c.Start(0)
	c.AwaitISR(1)
	if strings.Contains(c.Brokers[0].Logs.String(), "set a log aside") {
		t.Error("the next start replaces the metadata log again")
	}
}

// Without a controller, nothing shows that the other brokers have the metadata.
func TestCorruptMetadataStaysWithoutAQuorum(t *testing.T) {
	t.Parallel()
	c := harness.StartOrders(t, []int32{1})
	c.ReplaceDisks(nil, nil, nil)
	corruptMetadata(c, 0)
	settings, err := config.Load(config.Sources{DataDir: c.Dirs[0], Set: slices.Concat(harness.SmallDisk, c.Settings[0])})
	if err != nil {
		t.Fatal(err)
	}
	fs, logs := harness.DiskOf(c.Dirs[0]), &launch.Log{}
	o := broker.Options{Config: settings, FS: fs, Logger: slog.New(slog.NewTextHandler(logs, nil))}
	ctx, cancel := context.WithCancel(t.Context())
	failed := make(chan error)
	go func() { _, err := broker.New(ctx, o); failed <- err }()
	testenv.Eventually(t, "it waits", func() bool { return strings.Contains(logs.String(), "the metadata log is damaged") })
	cancel()
	if err := <-failed; err == nil || !strings.Contains(err.Error(), "wait for a controller") {
		t.Errorf("without a quorum: %v", err)
	}
	harness.FlipBit(t, fs, path.Join(c.Dirs[0], "member"), 20)
	if _, err := broker.New(t.Context(), o); !errors.Is(err, engine.ErrCorrupt) || !strings.Contains(err.Error(), "empty data directory") {
		t.Errorf("with a corrupt member file: %v", err)
	}
	if _, err := fs.ReadDir(path.Join(c.Dirs[0], "set-aside")); err == nil {
		t.Error("it has replaced its metadata log")
	}
}

// The controller notices a member that returns from an old snapshot. That member rejoins, and catches up.
func TestRolledBackMemberRejoins(t *testing.T) {
	t.Parallel()
	c := harness.StartOrders(t, []int32{1, 2, 3})
	c.Write()
	i := int(harness.AwaitController(t, c.Client())) % 3 // not the controller, which must remember what it had
	old := c.Snapshot(i)
	harness.CreateReplicated(t, kadm.NewClient(c.Client()), 1, "later")
	c.Write()
	c.Brokers[i].Stop()
	harness.MemDisks.Store(c.Dirs[i], old)
	c.Start(i)
	c.Brokers[i].WantLog("set a log aside", "__cluster_metadata-0")
	harness.AwaitFullISR(t, kadm.NewClient(c.Client()), "later")
	c.AwaitISR(3)
	c.Verify()
}

// A broker that starts a year ahead leads a partition, and expires only what the others would.
func TestWrongClockExpiresNothingEarly(t *testing.T) {
	t.Parallel()
	c := harness.StartOrders(t, []int32{1}, "log.retention.check.interval.ms=10", "offsets.retention.check.interval.ms=10")
	c.Write()
	c.Brokers[0].Stop()
	faults, own := harness.NewFailpoints(t, fmt.Sprintf("delay=0s full=false skew=%s", year))
	c.Failpoints[0] = own
	c.Start(0)
	faults.Recv()
	c.Brokers[0].WantLog("clock is ahead of the other brokers'")
	c.AwaitISR(1)
	faults.Skew(year)
	c.Verify()
	faults.Skew(0)
	c.Brokers[0].WantLog("clock is no longer ahead")
	c.Verify()
}

// A running leader's clock jumps by less than an hour.
func TestSmallClockJumpExpiresNothing(t *testing.T) {
	t.Parallel()
	c := harness.StartOrders(t, []int32{1}, "log.retention.check.interval.ms=10", "log.retention.ms=1800000")
	c.Brokers[0].Stop()
	faults, own := harness.NewFailpoints(t, harness.NoFault)
	c.Failpoints[0] = own
	c.Start(0)
	faults.Recv()
	c.AwaitISR(1)
	c.Write()
	faults.Skew(50 * time.Minute)
	c.Brokers[0].WantLog("clock is ahead of the other brokers'")
	c.Verify()
}
