package broker_test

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
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/internal/launch"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
)

// corruptMetadata flips a bit in the metadata log of a stopped broker.
func (c *orders) corruptMetadata(i int) {
	flip(c.t, diskOf(c.dirs[i]), logFiles(c.t, c.dirs[i], "__cluster_metadata-0", ".log")[0], 200)
}

// A broker with a corrupt metadata log keeps its only replica of one topic, but not its log of a topic that was deleted.
func TestCorruptMetadataIsReplaced(t *testing.T) {
	t.Parallel()
	c := startOrders(t, []int32{1})
	c.write()
	adm := c.brokers[2].admin()
	createReplicated(t, adm, 1, "deleted")
	c.brokers[0].stop()
	testenv.Eventually(t, "the topic is deleted", func() bool {
		_, _ = adm.DeleteTopic(within(t, testTimeout), "deleted") // the controller may be changing
		all, err := adm.ListTopics(within(t, testTimeout))
		return err == nil && !all.Has("deleted")
	})
	c.corruptMetadata(0)
	c.start(0)
	c.await(1)
	c.verify()
	fs := diskOf(c.dirs[0])
	if _, err := fs.ReadDir(path.Join(c.dirs[0], "deleted-0")); err == nil {
		t.Error("it still has the deleted topic's log")
	}
	kept := logFiles(t, c.dirs[0], "set-aside", "")
	if len(kept) != 1 || len(logFiles(t, c.dirs[0], path.Join("set-aside", path.Base(kept[0])), ".log")) == 0 {
		t.Errorf("it has kept %v, want the corrupt metadata log", kept)
	}
	c.brokers[0].stop()
	c.start(0)
	if c.await(1); strings.Contains(c.brokers[0].logs.String(), "set a log aside") {
		t.Error("the next start replaces the metadata log again")
	}
}

// Without a controller, nothing shows that the other brokers have the metadata.
func TestCorruptMetadataStaysWithoutAQuorum(t *testing.T) {
	t.Parallel()
	c := startOrders(t, []int32{1})
	c.replaceDisks(nil, nil, nil)
	c.corruptMetadata(0)
	settings, err := config.Load(config.Sources{DataDir: c.dirs[0], Set: slices.Concat(small, c.sets[0])})
	if err != nil {
		t.Fatal(err)
	}
	fs, logs := diskOf(c.dirs[0]), &launch.Log{}
	o := broker.Options{Config: settings, FS: fs, Logger: slog.New(slog.NewTextHandler(logs, nil))}
	ctx, cancel := context.WithCancel(t.Context())
	failed := make(chan error)
	go func() { _, err := broker.New(ctx, o); failed <- err }()
	testenv.Eventually(t, "it waits", func() bool { return strings.Contains(logs.String(), "the metadata log is damaged") })
	cancel()
	if err := <-failed; err == nil || !strings.Contains(err.Error(), "wait for a controller") {
		t.Errorf("without a quorum: %v", err)
	}
	flip(t, fs, path.Join(c.dirs[0], "member"), 20)
	if _, err := broker.New(t.Context(), o); !errors.Is(err, engine.ErrCorrupt) || !strings.Contains(err.Error(), "empty data directory") {
		t.Errorf("with a corrupt member file: %v", err)
	}
	if _, err := fs.ReadDir(path.Join(c.dirs[0], "set-aside")); err == nil {
		t.Error("it has replaced its metadata log")
	}
}

// The controller notices a member that returns from an old snapshot. That member rejoins, and catches up.
func TestRolledBackMemberRejoins(t *testing.T) {
	t.Parallel()
	c := startOrders(t, []int32{1, 2, 3})
	c.write()
	i := int(awaitController(t, c.client())) % 3 // not the controller, which must remember what it had
	old := c.snapshot(i)
	createReplicated(t, kadm.NewClient(c.client()), 1, "later")
	c.write()
	c.brokers[i].stop()
	memDisks.Store(c.dirs[i], old)
	c.start(i)
	c.brokers[i].wantLog("set a log aside", "__cluster_metadata-0")
	awaitFullISR(t, kadm.NewClient(c.client()), "later")
	c.await(3)
	c.verify()
}

// A broker that starts a year ahead leads a partition, and expires only what the others would.
func TestWrongClockExpiresNothingEarly(t *testing.T) {
	t.Parallel()
	c := startOrders(t, []int32{1}, "log.retention.check.interval.ms=10", "offsets.retention.check.interval.ms=10")
	c.write()
	c.brokers[0].stop()
	faults, own := failpoints(t, fmt.Sprintf("delay=0s full=false skew=%s", year))
	c.failpoints[0] = own
	c.start(0)
	faults.recv()
	c.brokers[0].wantLog("clock is ahead of the other brokers'")
	c.await(1)
	faults.skew(year)
	c.verify()
	faults.skew(0)
	c.brokers[0].wantLog("clock is no longer ahead")
	c.verify()
}

// A running leader's clock jumps by less than an hour.
func TestSmallClockJumpExpiresNothing(t *testing.T) {
	t.Parallel()
	c := startOrders(t, []int32{1}, "log.retention.check.interval.ms=10", "log.retention.ms=1800000")
	c.brokers[0].stop()
	faults, own := failpoints(t, healthy)
	c.failpoints[0] = own
	c.start(0)
	faults.recv()
	c.await(1)
	c.write()
	faults.skew(50 * time.Minute)
	c.brokers[0].wantLog("clock is ahead of the other brokers'")
	c.verify()
}
