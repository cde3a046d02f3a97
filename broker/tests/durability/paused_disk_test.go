package durability

import (
	"encoding/binary"
	"math/rand/v2"
	"path"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/proof/victim"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file has a cluster whose disks can pause, for the tests of the commit rule.

// pausableDisk is an in-memory disk on which every change can be made to wait.
type pausableDisk struct {
	mem *disk.Mem

	mu      sync.Mutex
	resumed chan struct{} // nil unless it is paused
	off     bool          // its power is cut
}

func (d *pausableDisk) around(c *victim.Call, do func() error) error {
	if slices.Contains([]disk.Op{"open", "close", "read", "readdir", "size", "free", "map", "lock"}, c.Op) {
		return do()
	}
	for {
		d.mu.Lock()
		resumed := d.resumed
		if resumed == nil {
			break
		}
		d.mu.Unlock()
		<-resumed
	}

	defer d.mu.Unlock()
	if d.off {
		return harness.ErrInjected
	}
	return do()
}

func (d *pausableDisk) pause() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.resumed = make(chan struct{})
}

func (d *pausableDisk) resume() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.resumed != nil {
		close(d.resumed)
		d.resumed = nil
	}
}

// flushed returns a new disk with what this one has flushed.
func (d *pausableDisk) flushed() *disk.Mem { return d.mem.Crash(rand.New(rand.NewPCG(1, 1)), 0) }

// pausableCluster is a cluster on such disks. No pause fences a broker or takes it out of an ISR, so a request that waits for
// a paused disk fails its test. A segment's first batch does, so tests write to each partition before a pause.
type pausableCluster struct {
	*harness.Cluster
	disks [3]*pausableDisk
	admin *kadm.Client
}

const endlessSession = "broker.session.timeout.ms=600000"

// newPausableCluster configures a cluster, and starts nothing.
func newPausableCluster(t *testing.T, set ...string) *pausableCluster {
	set = append([]string{"controlled.shutdown.enable=false", "auto.leader.rebalance.enable=false", "autopilot.mode=off",
		"replica.lag.time.max.ms=600000", endlessSession}, set...)
	c := &pausableCluster{Cluster: harness.NewCluster(t, harness.MemDir, set...)}
	for i := range c.disks {
		c.disks[i] = &pausableDisk{mem: disk.NewMem()}
		c.Disks[i] = victim.Around(c.disks[i].mem, c.disks[i].around)
	}
	return c
}

func (c *pausableCluster) start() *pausableCluster {
	c.StartAll()
	for _, d := range c.disks {
		c.T.Cleanup(d.resume)
	}
	cl := c.Client()
	harness.AwaitController(c.T, cl)
	c.admin = kadm.NewClient(cl)
	return c
}

// create creates a topic on all brokers, with one partition for each of the given leaders.
func (c *pausableCluster) create(name string, leaders ...int32) {
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1}
	for p, id := range leaders {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment,
			kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(p), Replicas: []int32{id, id%3 + 1, (id+1)%3 + 1}})
	}
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = append(request.Topics, topic)
	got, err := request.RequestWith(c.T.Context(), c.Client())
	if err != nil || got.Topics[0].ErrorCode != 0 {
		c.T.Fatalf("create %s: %+v, %v", name, got, err)
	}
	harness.AwaitFullISR(c.T, c.admin, name)
}

// awaitMarks waits until each broker has marked n logs in checkpoint.hwm. Only then may a commit do without their flushes.
func (c *pausableCluster) awaitMarks(n int) {
	for i, d := range c.disks {
		testenv.Eventually(c.T, "the logs are marked", func() bool {
			b, err := disk.ReadFile(d.flushed(), path.Join(c.Dirs[i], "checkpoint.hwm"), 1<<20)
			return err == nil && holdingMarks(b) == n
		})
	}
}

// holdingMarks counts those marks in the content of checkpoint.hwm (engine/internal/watermark).
func holdingMarks(checkpoint []byte) (n int) {
	const headerSize, entrySize, markBit, holding = 12, 20, 1 << 63, 1
	for at := headerSize; at < len(checkpoint); at += entrySize {
		if binary.LittleEndian.Uint64(checkpoint[at:])&markBit != 0 && binary.LittleEndian.Uint64(checkpoint[at+8:]) == holding {
			n++
		}
	}
	return n
}

// letRun gives the brokers time for something that they must not do. A slow machine can only hide that they would.
func letRun() { <-time.After(time.Second) }

// cutPower fails all disks at one moment, and stops the brokers. Their next starts have the default session timeout.
func (c *pausableCluster) cutPower() {
	for _, d := range c.disks {
		d.mu.Lock()
	}
	for _, d := range c.disks {
		d.off = true
		d.mu.Unlock()
		d.resume()
	}
	for i, b := range c.Brokers {
		b.Stop()
		c.Settings[i] = slices.DeleteFunc(c.Settings[i], func(s string) bool { return s == endlessSession })
	}
}
