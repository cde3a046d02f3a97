package durability

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/proof/victim"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// unflushedValue is the record whose flush a gatedDisk watches.
const unflushedValue = "not flushed by the leader"

// gatedDisk is an in-memory disk that can hold the first flush after a write of unflushedValue.
type gatedDisk struct {
	mem              *disk.Mem
	written, flushed atomic.Bool
	hold             atomic.Bool
	released         chan struct{}
	release          func()
	broken           atomic.Bool // every write and flush fails
}

func newGatedDisk() *gatedDisk {
	d := &gatedDisk{mem: disk.NewMem(), released: make(chan struct{})}
	d.release = sync.OnceFunc(func() { close(d.released) })
	return d
}

func (d *gatedDisk) around(c *victim.Call, do func() error) error {
	watched := c.Op == "sync" && d.written.Load()
	if watched && d.hold.Load() {
		<-d.released
	}
	if d.broken.Load() && (c.Op == "sync" || c.Op == "write") {
		return harness.ErrInjected
	}
	err := do()
	if slices.ContainsFunc(c.Bufs, func(b []byte) bool { return bytes.Contains(b, []byte(unflushedValue)) }) {
		d.written.Store(true)
	}
	if watched && err == nil {
		d.flushed.Store(true)
	}
	return err
}

// followerAhead is a cluster whose broker 1 leads a partition that broker 2 follows. Offset 0 is committed. The follower
// has flushed offset 1, while the leader's flush of it is held.
type followerAhead struct {
	*harness.Cluster
	gates    [3]*gatedDisk
	producer *harness.RawConn
	pending  int32 // the correlation ID of the produce request for offset 1
}

func startFollowerAhead(t *testing.T) *followerAhead {
	c, disks := new(followerAhead), make([]disk.FS, 3)
	for i := range disks {
		c.gates[i] = newGatedDisk()
		disks[i] = victim.Around(c.gates[i].mem, c.gates[i].around)
	}
	c.Cluster = harness.StartClusterOn(t, disks, harness.LongSession, "controlled.shutdown.enable=false", "auto.leader.rebalance.enable=false",
		"replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector")
	t.Cleanup(c.gates[0].release)
	cl := c.Client()
	testenv.Eventually(t, "three brokers vote", func() bool {
		r := kmsg.NewPtrDescribeQuorumRequest()
		r.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata",
			Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}}
		got, err := r.RequestWith(t.Context(), cl)
		return err == nil && len(got.Topics) == 1 && len(got.Topics[0].Partitions[0].CurrentVoters) == 3
	})
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: "t", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1, 2}}},
	}}
	if got, err := create.RequestWith(t.Context(), cl); err != nil || got.Topics[0].ErrorCode != 0 {
		t.Fatalf("%+v, %v", got, err)
	}
	c.awaitLeader(1, 2)
	c.produce(0, "committed")
	c.awaitValues(1, "committed")

	c.gates[0].hold.Store(true)
	c.producer = harness.Dial(t, c.Brokers[0].Endpoint)
	c.pending = c.producer.Send(9, produceValue(unflushedValue))
	testenv.Eventually(t, "the follower has flushed the record", c.gates[1].flushed.Load)
	for i := range 2 {
		if got := c.values(i); !slices.Equal(got, []string{"committed"}) {
			t.Fatalf("a consumer reads %q from broker %d before the leader's flush", got, i+1)
		}
	}
	return c
}

func produceValue(value string) *wire.ProduceRequest {
	var b batch.Builder
	b.Add(time.Now(), nil, []byte(value))
	r := harness.ProduceRequest("t", 0, b.Batch())
	r.Acks, r.TimeoutMs = -1, int32(harness.Forever.Milliseconds())
	return r
}

// produce writes a value with acks=all through a broker, as soon as that broker knows that it leads a full ISR.
func (c *followerAhead) produce(i int, value string) {
	conn := harness.Dial(c.T, c.Brokers[i].Endpoint)
	testenv.Eventually(c.T, value+" is acknowledged", func() bool {
		var got wire.ProduceResponse
		conn.Call(9, produceValue(value), &got)
		return got.Topics[0].Partitions[0].ErrorCode == wire.CodeNone
	})
}

// acknowledged waits for the response to the held record.
func (c *followerAhead) acknowledged() bool {
	var got wire.ProduceResponse
	c.producer.Recv(9, c.pending, &got)
	return got.Topics[0].Partitions[0].ErrorCode == wire.CodeNone
}

// values returns what a consumer in a broker's rack reads from that broker.
func (c *followerAhead) values(i int) (all []string) {
	conn := harness.Dial(c.T, c.Brokers[i].Endpoint)
	defer conn.Close()
	for offset := int64(0); ; {
		r := harness.FetchRequest("t", 0, offset)
		r.MaxWaitMs, r.RackID = 0, []byte{'r', 'a', 'c', 'k', '-', byte('1' + i)}
		var got wire.FetchResponse
		conn.Call(12, r, &got)
		run := got.Topics[0].Partitions[0].Records
		if len(run) == 0 {
			return all
		}
		for len(run) > 0 {
			b, err := batch.First(run)
			if err != nil {
				c.T.Fatal(err)
			}
			b.Each(func(r batch.Record) bool { all = append(all, string(r.Value)); return true })
			run, offset = run[len(b):], int64(b.NextOffset())
		}
	}
}

// awaitValues waits until a broker shows as many records as wanted, and compares them.
func (c *followerAhead) awaitValues(i int, want ...string) {
	c.T.Helper()
	testenv.Eventually(c.T, "the records are committed", func() bool { return len(c.values(i)) >= len(want) })
	if got := c.values(i); !slices.Equal(got, want) {
		c.T.Fatalf("broker %d has %q, want %q", i+1, got, want)
	}
}

// awaitLeader waits until broker 3 knows of a leader and of an ISR of the given size.
func (c *followerAhead) awaitLeader(leader int32, isr int) {
	adm := kadm.NewClient(c.Brokers[2].Client())
	testenv.Eventually(c.T, "the partition has the wanted leader and ISR", func() bool {
		m, err := adm.Metadata(c.T.Context(), "t")
		p, ok := m.Topics["t"].Partitions[0]
		return err == nil && ok && p.Leader == leader && len(p.ISR) == isr
	})
}

// cutPower stops a broker, and leaves only what it had flushed for its next start.
func (c *followerAhead) cutPower(i int) {
	d := c.gates[i]
	c.Disks[i] = d.mem.Crash(rand.New(rand.NewPCG(1, 1)), 0) // with 0, no seed keeps an unflushed sector
	d.broken.Store(true)
	d.release()
	c.Brokers[i].Stop()
}

// TestReplicationDuringLeaderFlush lets a follower flush a record before its leader, and then ends the leader's flush in
// each possible way.
func TestReplicationDuringLeaderFlush(t *testing.T) {
	t.Parallel()
	t.Run("the flush completes", func(t *testing.T) {
		t.Parallel()
		c := startFollowerAhead(t)
		c.gates[0].release()
		if !c.acknowledged() {
			t.Fatal("the record is not acknowledged")
		}
		c.awaitValues(0, "committed", unflushedValue)
		c.awaitValues(1, "committed", unflushedValue)
	})
	t.Run("the flush fails", func(t *testing.T) {
		t.Parallel()
		c := startFollowerAhead(t)
		c.gates[0].broken.Store(true)
		c.gates[0].release()
		if c.acknowledged() {
			t.Fatal("the leader acknowledges a record that it could not flush")
		}
		c.cutPower(0)
		c.awaitLeader(2, 1)
		c.Start(0)
		c.produce(1, "next")
		// The new leader may have kept the record, which was never acknowledged, but both replicas must agree.
		want := c.values(1)
		if want[0] != "committed" || want[len(want)-1] != "next" {
			t.Fatalf("the new leader has %q", want)
		}
		c.awaitValues(0, want...)
	})
	t.Run("the leader loses power and leads again", func(t *testing.T) {
		t.Parallel()
		c := startFollowerAhead(t)
		c.cutPower(1)
		c.cutPower(0)
		c.Start(0)
		c.awaitLeader(1, 1)
		c.Start(1)
		c.produce(0, "next")
		c.awaitValues(0, "committed", "next")
		c.awaitValues(1, "committed", "next")
	})
}
