package cluster

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/cluster/proxy"
	"github.com/streambus/streambus/tools/testenv"
)

var (
	failoverFaults     = flag.Int("failover.faults", 5, "repetitions of each BenchmarkFailover event on StreamBus")
	failoverPeer       = flag.Int("failover.peer", 2, "repetitions on Apache Kafka; 0: skip it")
	failoverPartitions = flag.Int("failover.partitions", 100, "partitions of the topic, with replication factor 3")
	failoverOnly       = flag.String("failover.only", "", "comma-separated events to run; empty: all")
)

// events are the faults that hit a partition leader. Each returns the resulting write unavailability.
var events = []event{
	{"calm", nothing, (*failover).calm}, {"leader", nothing, (*failover).killLeader}, {"controller", nothing, (*failover).killController},
	{"move", nothing, (*failover).move}, {"shutdown", nothing, (*failover).shutdown},
	{"exit", nothing, (*failover).exit}, {"power", nothing, (*failover).power},
	{"silent", links, (*failover).cutLeader}, {"silent-controller", links, (*failover).cutController},
	{"hang", failpoints, (*failover).hang},
}

type event struct {
	name  string
	needs need
	do    func(*failover) (time.Duration, error)
}

// need is the cluster feature that an event requires.
type need int

const (
	nothing    need = iota
	links           // proxied links, which add latency
	failpoints      // disk failpoints; Apache Kafka has none
)

// BenchmarkFailover measures how long a partition (replication factor 3, min.insync.replicas=2) rejects writes after an
// event on its leader, on StreamBus and then on Apache Kafka:
//
//	calm        no event: the baseline of the machine and its disk
//	leader      the leader is killed with SIGKILL
//	controller  the same, and it is also the controller
//	silent      it is silently partitioned from the other brokers; measured until a new client can write
//	            (silent-controller: it is also the controller)
//	hang        its disk hangs
//	move        another replica is elected leader
//	shutdown    controlled shutdown (SIGTERM)
//	exit        not a gap: the time that a controlled shutdown takes
//	power       all brokers are killed and two restarted; measured from their start
//	throughput  100 B records per second, acknowledged by three flushed replicas (Kafka: in three page caches)
//
// The client refreshes metadata as soon as a connection breaks, so the result reflects the cluster alone.
func BenchmarkFailover(b *testing.B) {
	testenv.Heavy(b)
	known := []string{"throughput"}
	for _, t := range events {
		known = append(known, t.name)
	}
	for name := range strings.SplitSeq(*failoverOnly, ",") {
		if name != "" && !slices.Contains(known, name) {
			b.Fatalf("%s: no such event; want one of %s", name, strings.Join(known, ", "))
		}
	}
	found := map[string]map[string][]float64{}
	for _, kind := range []string{StreamBus, Kafka} {
		count := map[string]int{StreamBus: *failoverFaults, Kafka: *failoverPeer}[kind]
		if count == 0 {
			continue
		}
		found[kind] = map[string][]float64{}
		for _, needs := range []need{nothing, links, failpoints} {
			if kind == StreamBus || needs != failpoints {
				runFailovers(b, kind, count, needs, found[kind])
			}
		}
	}
	report := func(name, unit string) {
		if len(found[StreamBus][name]) == 0 {
			return
		}
		b.Run("event="+name, func(b *testing.B) {
			for b.Loop() { // already measured
			}
			b.ReportMetric(0, "ns/op")
			for kind, prefix := range map[string]string{StreamBus: "", Kafka: "kafka-"} {
				if all := slices.Sorted(slices.Values(found[kind][name])); len(all) > 0 {
					b.ReportMetric(all[len(all)/2], prefix+"p50-"+unit)
					b.ReportMetric(all[min(len(all)-1, len(all)*99/100)], prefix+"p99-"+unit)
					b.ReportMetric(float64(len(all)), prefix+"times")
				}
			}
		})
	}
	for _, t := range events {
		report(t.name, "ms")
	}
	report("throughput", "records/s")
}

// runFailovers runs all events with the same need on one cluster.
func runFailovers(b *testing.B, kind string, count int, needs need, out map[string][]float64) {
	b.Helper()
	chosen := func(name string) bool {
		return *failoverOnly == "" || slices.Contains(strings.Split(*failoverOnly, ","), name)
	}
	todo := slices.Clone(events)
	todo = slices.DeleteFunc(todo, func(t event) bool { return t.needs != needs || !chosen(t.name) })
	full := needs == nothing && chosen("throughput")
	if len(todo) == 0 && !full {
		return
	}
	o := Options{Kind: kind, Nodes: 3, Links: needs == links, Failpoints: needs == failpoints,
		Log: filepath.Join(b.TempDir(), kind+".log"), Config: []string{"auto.leader.rebalance.enable=false"}}
	if kind == Kafka {
		o.KafkaHome, o.JVM = os.Getenv("KAFKA_HOME"), "-Xmx1G -Xms1G -XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35"
		o.Config = append(o.Config, "min.insync.replicas=2")
	} else {
		o.Binary = testenv.Program(b, "streambus")
	}
	fail := b.Errorf
	if kind == Kafka { // the StreamBus results are still useful, and b.Logf would print only with -v
		fail = func(format string, args ...any) { fmt.Fprintf(os.Stderr, "# warning: "+format+"\n", args...) }
	}
	c, err := Start(b.Context(), o)
	if err != nil {
		fail("no cluster of %s to measure: %v", kind, err)
		return
	}
	defer c.Stop()
	f := &failover{c: c, ctx: b.Context()}
	if f.client, err = newProbe(c.Addrs()); err != nil {
		b.Fatal(err)
	}
	defer f.client.Close()
	if err := f.create(*failoverPartitions); err != nil {
		b.Fatal(err)
	}
	ctx, stop := context.WithCancel(b.Context())
	var wg sync.WaitGroup
	wg.Go(func() { f.write(ctx) })
	defer wg.Wait()
	defer stop()
	// A new Kafka cluster reports full ISRs many seconds before it has created its logs. No event may count that time.
	if err = f.awaitFullISR(); err == nil {
		_, err = f.calm()
	}
	if err != nil {
		fail("%s, warm-up: %v; nothing is measured with it", kind, err)
		return
	}
	for _, t := range todo {
		for range count {
			if err := f.awaitFullISR(); err != nil {
				fail("%s, before %s: %v; nothing more is measured with it", kind, t.name, err)
				return
			}
			took, err := t.do(f)
			if err != nil {
				fail("%s, %s: %v", kind, t.name, err)
				break
			}
			out[t.name] = append(out[t.name], float64(took.Microseconds())/1e3)
			fmt.Fprintf(os.Stderr, "%s, %s %d of %d: %v\n", kind, t.name, len(out[t.name]), count, took.Round(time.Millisecond))
		}
	}
	stop()
	wg.Wait()
	if full {
		if err := f.awaitFullISR(); err != nil {
			b.Fatal(err)
		}
		f.throughput(20 * time.Second) // a new cluster of Kafka acknowledges nothing at first
		for range 3 {
			out["throughput"] = append(out["throughput"], f.throughput(5*time.Second))
		}
	}
}

// failover is a cluster under test and a client that writes to one partition continuously.
type failover struct {
	c         *Cluster
	ctx       context.Context
	client    *kgo.Client
	partition atomic.Int32

	mu      sync.Mutex
	last    time.Time     // the newest acknowledgement; guarded by mu
	longest time.Duration // between two of them; guarded by mu
}

const failoverTopic = "failover"

// newProbe returns a client with minimal backoff.
func newProbe(seeds []string) (*kgo.Client, error) {
	return kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0), kgo.MetadataMinAge(20*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 5 * time.Millisecond }), kgo.DialTimeout(time.Second),
		kgo.RetryTimeout(time.Minute), kgo.DisableClientMetrics())
}

func (f *failover) create(partitions int) error {
	create := kmsg.NewPtrCreateTopicsRequest()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = failoverTopic, int32(partitions), 3
	create.Topics, create.TimeoutMillis = append(create.Topics, topic), 60_000
	r, err := create.RequestWith(f.ctx, f.client)
	if err == nil && r.Topics[0].ErrorCode != 0 {
		err = fmt.Errorf("create the topic: error code %d", r.Topics[0].ErrorCode)
	}
	return err
}

// write sends a record each millisecond.
func (f *failover) write(ctx context.Context) {
	clock := time.NewTicker(time.Millisecond)
	defer clock.Stop()
	for {
		select {
		case <-clock.C:
		case <-ctx.Done():
			// franz-go may otherwise wait forever for a leaderless partition
			ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
			defer cancel()
			_ = f.client.AbortBufferedRecords(ctx)
			return
		}
		if f.client.BufferedProduceRecords() > 5000 {
			continue
		}
		f.client.Produce(ctx, &kgo.Record{Topic: failoverTopic, Partition: f.partition.Load(), Value: make([]byte, 100)},
			func(_ *kgo.Record, err error) {
				if err != nil {
					return
				}
				f.mu.Lock()
				defer f.mu.Unlock()
				now := time.Now()
				f.longest, f.last = max(f.longest, now.Sub(f.last)), now
			})
	}
}

// gap calls do and returns the longest pause in acknowledgements until records have flowed again for half a second.
func (f *failover) gap(do func() error) (time.Duration, error) {
	f.mu.Lock()
	begun := time.Now()
	f.longest, f.last = 0, begun
	f.mu.Unlock()
	if err := do(); err != nil {
		return 0, err
	}
	quiet := begun
	for done := time.Now(); time.Since(done) < time.Minute; time.Sleep(5 * time.Millisecond) {
		f.mu.Lock()
		longest, last := f.longest, f.last
		f.mu.Unlock()
		if time.Since(last) > 200*time.Millisecond {
			quiet = time.Now()
		}
		if time.Since(quiet) > 500*time.Millisecond && time.Since(done) > time.Second {
			return longest, nil
		}
	}
	return 0, errors.New("nothing is acknowledged after a minute")
}

// state returns the active controller and the topic's partitions.
func (f *failover) state() (controller int32, all []kmsg.MetadataResponseTopicPartition, err error) {
	ctx, cancel := context.WithTimeout(f.ctx, 5*time.Second)
	defer cancel()
	name := failoverTopic
	meta, topic := kmsg.NewPtrMetadataRequest(), kmsg.NewMetadataRequestTopic()
	topic.Topic = &name
	meta.Topics = append(meta.Topics, topic)
	m, err := meta.RequestWith(ctx, f.client)
	if err != nil {
		return 0, nil, err
	}
	quorum, log := kmsg.NewPtrDescribeQuorumRequest(), kmsg.NewDescribeQuorumRequestTopic()
	log.Topic = "__cluster_metadata"
	log.Partitions = append(log.Partitions, kmsg.NewDescribeQuorumRequestTopicPartition())
	quorum.Topics = append(quorum.Topics, log)
	q, err := quorum.RequestWith(ctx, f.client)
	if err != nil || len(q.Topics) == 0 || len(m.Topics) == 0 {
		return 0, nil, errors.Join(err, errors.New("incomplete cluster metadata"))
	}
	return q.Topics[0].Partitions[0].LeaderID, m.Topics[0].Partitions, nil
}

// awaitFullISR restarts stopped brokers and waits until every partition has a full ISR.
func (f *failover) awaitFullISR() (err error) {
	for _, n := range f.c.nodes {
		if !n.process().Running() {
			if err := f.c.Launch(f.ctx, n.addr); err != nil {
				return err
			}
		}
	}
	for end := time.Now().Add(3 * time.Minute); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		controller, all, e := f.state()
		if err = e; err != nil {
			continue
		}
		missing := slices.IndexFunc(all, func(p kmsg.MetadataResponseTopicPartition) bool { return len(p.ISR) < 3 || p.Leader < 0 })
		if missing < 0 && len(all) > 0 && controller > 0 {
			return nil
		}
		err = fmt.Errorf("partition %d of %d is under-replicated", missing, len(all))
	}
	return err
}

// aim directs writes to a partition whose leader is, or is not, the controller, and returns that leader.
func (f *failover) aim(controls bool) (*node, error) {
	controller, all, err := f.state()
	if err != nil {
		return nil, err
	}
	for _, p := range all {
		if (p.Leader == controller) == controls {
			f.partition.Store(p.Partition)
			time.Sleep(300 * time.Millisecond) // until writes reach it
			return f.c.nodes[p.Leader-1], nil
		}
	}
	return nil, errors.New("no partition has such a leader")
}

func (f *failover) calm() (time.Duration, error) {
	if _, err := f.aim(false); err != nil {
		return 0, err
	}
	return f.gap(func() error { return nil })
}

func (f *failover) killLeader() (time.Duration, error) { return f.kill(false) }

func (f *failover) killController() (time.Duration, error) { return f.kill(true) }

func (f *failover) kill(controls bool) (time.Duration, error) {
	n, err := f.aim(controls)
	if err != nil {
		return 0, err
	}
	return f.gap(func() error { return f.c.Kill(n.addr) })
}

func (f *failover) shutdown() (time.Duration, error) {
	n, err := f.aim(false)
	if err != nil {
		return 0, err
	}
	return f.gap(func() error { return f.c.Shutdown(n.addr) })
}

func (f *failover) exit() (time.Duration, error) {
	n, err := f.aim(false)
	if err != nil {
		return 0, err
	}
	begun := time.Now()
	err = f.c.Shutdown(n.addr)
	return time.Since(begun), err
}

func (f *failover) cutLeader() (time.Duration, error) { return f.cut(false) }

func (f *failover) cutController() (time.Duration, error) { return f.cut(true) }

// cut partitions a leader from its peers. Its existing clients are not measured, because no broker can shorten their
// timeouts.
func (f *failover) cut(controls bool) (time.Duration, error) {
	n, err := f.aim(controls)
	if err != nil {
		return 0, err
	}
	var others []string
	for _, o := range f.c.nodes {
		if o != n {
			others = append(others, o.addr)
		}
	}
	hold := proxy.Effect{Hold: true}
	heal := f.c.Peers().Apply(proxy.Rule{Match: func(l *proxy.Link) bool { return l.From == n.id || l.To == n.id }, Up: hold, Down: hold})
	return f.firstWrite(others, heal)
}

// hang makes a leader's disk I/O hang.
func (f *failover) hang() (time.Duration, error) {
	n, err := f.aim(false)
	if err != nil {
		return 0, err
	}
	heal := func(context.Context) (int64, error) { return 0, nil }
	took, err := f.gap(func() (err error) {
		heal, err = f.c.Disk(f.ctx, n.addr, time.Hour, false)
		return err
	})
	_, healed := heal(f.ctx)
	return took, errors.Join(err, healed)
}

// firstWrite returns the time until the first of many new clients writes a record. It then calls heal, so the remaining
// clients can finish.
func (f *failover) firstWrite(seeds []string, heal func()) (time.Duration, error) {
	begun := time.Now()
	ctx, cancel := context.WithTimeout(f.ctx, time.Minute)
	defer cancel()
	written := make(chan time.Duration, 1)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	defer heal()
	for {
		wg.Go(func() {
			client, err := newProbe(seeds)
			if err != nil {
				return
			}
			defer client.Close()
			ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
			defer cancel()
			if client.ProduceSync(ctx, &kgo.Record{Topic: failoverTopic, Partition: f.partition.Load(),
				Value: []byte("new")}).FirstErr() == nil {
				select {
				case written <- time.Since(begun):
				default:
				}
			}
		})
		select {
		case took := <-written:
			return took, nil
		case <-ctx.Done():
			return 0, errors.New("no new client could write for a minute")
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// move elects the partition's second replica as leader.
func (f *failover) move() (time.Duration, error) {
	if _, err := f.aim(false); err != nil {
		return 0, err
	}
	_, all, err := f.state()
	if err != nil {
		return 0, err
	}
	i := slices.IndexFunc(all, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Partition == f.partition.Load() })
	p := all[i]
	order := append(slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return id == p.Leader }), p.Leader)
	alter, topic, part := kmsg.NewPtrAlterPartitionAssignmentsRequest(), kmsg.NewAlterPartitionAssignmentsRequestTopic(),
		kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
	part.Partition, part.Replicas = p.Partition, order
	topic.Topic, topic.Partitions = failoverTopic, append(topic.Partitions, part)
	alter.Topics, alter.TimeoutMillis = append(alter.Topics, topic), 10_000
	a, err := alter.RequestWith(f.ctx, f.client)
	if err != nil {
		return 0, err
	}
	if a.ErrorCode != 0 || a.Topics[0].Partitions[0].ErrorCode != 0 {
		return 0, fmt.Errorf("reassign: %+v", a)
	}
	time.Sleep(300 * time.Millisecond)
	return f.gap(func() error {
		elect, topic := kmsg.NewPtrElectLeadersRequest(), kmsg.NewElectLeadersRequestTopic()
		topic.Topic, topic.Partitions = failoverTopic, []int32{p.Partition}
		elect.Topics, elect.TimeoutMillis = append(elect.Topics, topic), 10_000
		e, err := elect.RequestWith(f.ctx, f.client)
		if err == nil && e.ErrorCode != 0 {
			err = fmt.Errorf("elect: %+v", e)
		}
		return err
	})
}

// power kills all brokers, and starts two of them again.
func (f *failover) power() (time.Duration, error) {
	for _, n := range f.c.nodes {
		if err := f.c.Kill(n.addr); err != nil {
			return 0, err
		}
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, n := range f.c.nodes[:2] {
		wg.Go(func() { _ = f.c.Launch(f.ctx, n.addr) }) // awaitFullISR detects a failed start
	}
	return f.firstWrite(f.c.Addrs()[:2], func() {})
}

// throughput returns the acknowledged records per second at full speed.
func (f *failover) throughput(length time.Duration) float64 {
	client, err := kgo.NewClient(kgo.SeedBrokers(f.c.Addrs()...), kgo.DefaultProduceTopic(failoverTopic),
		kgo.ProducerLinger(10*time.Millisecond), kgo.MaxBufferedRecords(200_000))
	if err != nil {
		return 0
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(f.ctx, length)
	defer cancel()
	var acked atomic.Int64
	value := make([]byte, 100)
	for ctx.Err() == nil {
		client.Produce(ctx, &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
			if err == nil {
				acked.Add(1)
			}
		})
	}
	return float64(acked.Load()) / length.Seconds()
}
