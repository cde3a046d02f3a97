//go:build e2e

package operations

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/internal/release"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// binaryVariable returns the environment variable that may name a release's streambus binary, such as TEST_BINARY_0_9.
func binaryVariable(version string) string {
	return "TEST_BINARY_" + strings.ReplaceAll(version, ".", "_")
}

// releasedProgram returns the streambus binary of a release: the one in its binaryVariable, or in a nightly run one built
// from the git history. Otherwise it skips the test.
func releasedProgram(t *testing.T, version string) string {
	t.Helper()
	if program := os.Getenv(binaryVariable(version)); program != "" {
		return program
	}
	if !testenv.Nightly() {
		t.Skipf("set TEST_NIGHTLY=1 to build %s, or %s to a binary of it", version, binaryVariable(version))
	}
	dir := t.TempDir()
	archive, program := filepath.Join(dir, "source.tar"), filepath.Join(dir, "streambus")
	for _, args := range [][]string{
		{"git", "-C", testenv.Root(), "archive", "-o", archive, release.Commit(version)},
		{"tar", "-C", dir, "-xf", archive},
		{"go", "build", "-C", dir, "-buildvcs=false", "-tags=iouring", "-ldflags=-checklinkname=0", "-o", program, "./broker/cmd/streambus"},
	} {
		if out, err := exec.CommandContext(t.Context(), args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
	return program
}

// TestMixedVersions upgrades three brokers one at a time under acks=all load. In each mixed state every broker leads a
// partition that the others follow, takes admin requests and coordinates a transaction. The first mixed state has an old
// controller, the second a new one.
func TestMixedVersions(t *testing.T) {
	old, current := releasedProgram(t, lastRelease()), testenv.Program(t, "streambus")
	c := startMixed(t, old)
	if _, err := c.admin.CreateTopics(c.ctx, 3, 3, nil, "load", "transactions"); err != nil {
		t.Fatal(err)
	}
	load := startLoad(c)
	c.exercise("old", load)
	for i, controller := range []string{old, current, current} {
		c.restart(i, current, func(p *harness.Process) {
			p.Signal(os.Interrupt)
			if p.WaitExit() != 0 {
				t.Fatalf("broker %d did not shut down cleanly:\n%s", i+1, p.Log)
			}
		})
		c.electController(controller)
		c.exercise(fmt.Sprint("upgraded-", i+1), load)
		if next := i + 1; next < 3 { // an old leader crashes, and a new one
			c.restart(next, old, (*harness.Process).Kill)
			c.restart(i, current, (*harness.Process).Kill)
		}
	}
	load.verify(c)
	c.verifyTransactions()
}

// mixedCluster is three broker processes, each of its own program.
type mixedCluster struct {
	*harness.ProcessCluster
	ctx       context.Context
	programs  [3]string
	admin     *kadm.Client
	committed []string // the values of committed transactions
}

func startMixed(t *testing.T, program string) *mixedCluster {
	c := &mixedCluster{ProcessCluster: harness.NewProcessCluster(t, "commit.log.file.bytes=16777216"), ctx: harness.Within(t, harness.Forever)}
	for i := range 3 {
		c.Dirs[i] = testenv.MemDir(t)
		c.spawn(i, program)
	}
	for _, p := range c.Procs {
		p.WaitReady()
	}
	c.admin = kadm.NewClient(c.Client())
	return c
}

func (c *mixedCluster) spawn(i int, program string) {
	c.programs[i] = program
	c.StartProgram(i, program)
}

// restart ends a broker, starts a program in its place, and waits until it is back in the ISR.
func (c *mixedCluster) restart(i int, program string, end func(*harness.Process)) {
	end(c.Procs[i])
	c.spawn(i, program)
	c.Procs[i].WaitReady()
	harness.AwaitFullISR(c.T, c.admin, "load")
}

// electController restarts the controller until a broker of the given program is elected.
func (c *mixedCluster) electController(program string) {
	testenv.Eventually(c.T, "a broker of the wanted version is the controller", func() bool {
		m, err := c.admin.BrokerMetadata(c.ctx)
		if err != nil || m.Controller < 1 {
			return false
		}
		i := int(m.Controller - 1)
		if c.programs[i] == program {
			return true
		}
		c.restart(i, c.programs[i], (*harness.Process).Kill)
		return false
	})
}

// leadEverywhere runs preferred leader elections until each broker leads a partition of the topic, with a full ISR.
func (c *mixedCluster) leadEverywhere(topic string) {
	testenv.Eventually(c.T, "every broker leads a partition of "+topic, func() bool {
		_, _ = c.admin.ElectLeaders(c.ctx, kadm.ElectPreferredReplica, nil) // the leaders tell whether it worked
		leaders := map[int32]bool{}
		for _, p := range harness.AwaitFullISR(c.T, c.admin, topic) {
			leaders[p.Leader] = true
		}
		return len(leaders) == 3
	})
}

// exercise uses every broker as a leader, as a follower, as an admin endpoint and as a transaction coordinator.
func (c *mixedCluster) exercise(state string, load *orderedLoad) {
	c.leadEverywhere("load")
	load.await(c.T, 600)
	c.transact(state, state+"-first", true) // creates __transaction_state
	c.leadEverywhere("__transaction_state")
	c.leadEverywhere("transactions")
	for broker := int32(1); broker <= 3; broker++ {
		name := fmt.Sprint(state, "-", broker)
		c.administer(broker, name)
		id := c.coordinatedBy(broker, name)
		c.transact(id, name+"-aborted", false)
		c.transact(id, name, true)
	}
}

// administer creates a topic and changes one of its settings through a broker, and reads the setting through all of them.
func (c *mixedCluster) administer(broker int32, topic string) {
	cl := c.Client()
	defer cl.Close()
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: 1, ReplicationFactor: 3}}
	created, err := create.RequestWith(c.ctx, cl.Broker(int(broker)))
	if err != nil || created.Topics[0].ErrorCode != 0 {
		c.T.Fatalf("create %s: %+v, %v", topic, created, err)
	}
	alter := kmsg.NewPtrIncrementalAlterConfigsRequest()
	alter.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: new("123456789")}},
	}}
	altered, err := alter.RequestWith(c.ctx, cl.Broker(int(broker)))
	if err != nil || altered.Resources[0].ErrorCode != 0 {
		c.T.Fatalf("alter %s: %+v, %v", topic, altered, err)
	}
	describe := kmsg.NewPtrDescribeConfigsRequest()
	describe.Resources = []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{"retention.ms"}},
	}
	for other := 1; other <= 3; other++ {
		got, err := describe.RequestWith(c.ctx, cl.Broker(other))
		if err != nil || len(got.Resources[0].Configs) != 1 || *got.Resources[0].Configs[0].Value != "123456789" {
			c.T.Fatalf("describe %s on broker %d: %+v, %v", topic, other, got, err)
		}
	}
}

// coordinatedBy returns a transactional ID whose coordinator is the given broker.
func (c *mixedCluster) coordinatedBy(broker int32, prefix string) (id string) {
	n := 0
	testenv.Eventually(c.T, fmt.Sprintf("broker %d coordinates a transactional ID", broker), func() bool {
		n++
		id = fmt.Sprint(prefix, "-", n)
		found := c.admin.FindTxnCoordinators(c.ctx, id)[id]
		return found.Err == nil && found.NodeID == broker
	})
	return id
}

// transact writes a value to every partition of "transactions" in one transaction.
func (c *mixedCluster) transact(id, value string, commit kgo.TransactionEndTry) {
	cl := c.Client(kgo.TransactionalID(id), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer cl.Close()
	err := cl.BeginTransaction()
	for partition := int32(0); partition < 3 && err == nil; partition++ {
		err = cl.ProduceSync(c.ctx, &kgo.Record{Topic: "transactions", Partition: partition, Value: []byte(value)}).FirstErr()
	}
	if err == nil {
		err = cl.EndTransaction(c.ctx, commit)
	}
	if err != nil {
		c.T.Fatalf("transaction %s: %v", value, err)
	}
	if commit {
		c.committed = append(c.committed, value)
	}
}

func (c *mixedCluster) verifyTransactions() {
	cl := c.Client(kgo.ConsumeTopics("transactions"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	var got [3][]string
	for n := 0; n < 3*len(c.committed) && c.ctx.Err() == nil; {
		cl.PollFetches(c.ctx).EachRecord(func(r *kgo.Record) {
			got[r.Partition] = append(got[r.Partition], string(r.Value))
			n++
		})
	}
	for partition, values := range got {
		if !slices.Equal(values, c.committed) {
			c.T.Errorf("partition %d has the transactions %q, want %q", partition, values, c.committed)
		}
	}
}

// orderedLoad produces numbered records to the three partitions of "load" in turn. Every hundredth record is large.
type orderedLoad struct {
	stop  func()
	sent  int
	acked [3]atomic.Int64
}

func loadValue(n int) []byte {
	size := 10
	if n%100 == 0 {
		size = 40_000
	}
	return bytes.Repeat(binary.BigEndian.AppendUint64(nil, uint64(n)), size)
}

func startLoad(c *mixedCluster) *orderedLoad {
	cl := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))
	ctx, cancel := context.WithCancel(c.ctx)
	l := new(orderedLoad)
	var running sync.WaitGroup
	running.Go(func() {
		for ; ctx.Err() == nil; l.sent++ {
			record := &kgo.Record{Topic: "load", Partition: int32(l.sent % 3), Value: loadValue(l.sent)}
			cl.Produce(c.ctx, record, func(r *kgo.Record, err error) {
				if err == nil {
					l.acked[r.Partition].Add(1)
				} else if c.ctx.Err() == nil {
					c.T.Errorf("produce: %v", err)
				}
			})
			time.Sleep(2 * time.Millisecond)
		}
		_ = cl.Flush(c.ctx) // verify finds what is missing
	})
	l.stop = func() { cancel(); running.Wait() }
	c.T.Cleanup(l.stop)
	return l
}

// await waits for so many more acknowledgements, a third of them in each partition.
func (l *orderedLoad) await(t *testing.T, more int64) {
	want := [3]int64{l.acked[0].Load(), l.acked[1].Load(), l.acked[2].Load()}
	for i := range want {
		testenv.Eventually(t, fmt.Sprint("partition ", i, " acknowledges records"),
			func() bool { return l.acked[i].Load() >= want[i]+more/3 })
	}
}

// verify ends the load, and reads every record once and in order.
func (l *orderedLoad) verify(c *mixedCluster) {
	l.stop()
	cl := c.Client(kgo.ConsumeTopics("load"))
	for n := 0; n < l.sent; {
		fetches := cl.PollFetches(c.ctx)
		if c.ctx.Err() != nil {
			c.T.Fatalf("read %d of %d records", n, l.sent)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			n++
			if !bytes.Equal(r.Value, loadValue(3*int(r.Offset)+int(r.Partition))) {
				c.T.Fatalf("offset %d of partition %d has record %d", r.Offset, r.Partition, binary.BigEndian.Uint64(r.Value))
			}
		})
	}
	c.T.Logf("%d records and %d transactions verified", l.sent, len(c.committed))
}
