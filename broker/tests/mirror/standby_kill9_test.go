//go:build e2e

package mirror

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kgo"
)

var standbySeed = flag.Uint64("standby.seed", 0, "seed of TestStandbySwitches; 0: fixed, or fresh in a nightly run")

// standbyLoad writes numbers, each once, to a plain, a transactional and a compacted topic and to a queue, and works the queue.
type standbyLoad struct {
	next atomic.Int64

	mu      sync.Mutex
	acked   map[string][]int // by topic; of a transaction, once its commit is acknowledged
	aborted map[int]bool
	worked  map[int]bool
}

var standbyTopics = []string{"events", "ledger", "table", "jobs"}

// tableKey gives each number of the compacted topic its key.
func tableKey(n int) string { return fmt.Sprint("key", n%17) }

// start runs the load on a site. stop abandons what is in flight, and may leave a transaction open.
func (l *standbyLoad) start(s *site, seed uint64) (stop func()) {
	ctx, cancel := context.WithCancel(s.ctx)
	var running sync.WaitGroup
	loop := func(step func(*kgo.Client, *rand.Rand) error, opts ...kgo.Opt) {
		seed++
		random := rand.New(rand.NewPCG(seed, 0))
		running.Go(func() {
			for ctx.Err() == nil { // a new client after each error
				c := harness.QuickClient(ctx, s.t, s.addrs, append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
				closed := context.AfterFunc(ctx, c.Close)
				for step(c, random) == nil && ctx.Err() == nil {
					time.Sleep(10 * time.Millisecond)
				}
				closed()
				c.Close()
			}
		})
	}
	produce := func(c *kgo.Client, topic string) (int, error) {
		n := int(l.next.Add(1))
		r := &kgo.Record{Topic: topic, Partition: int32(n % 2), Key: []byte(tableKey(n)), Value: []byte(strconv.Itoa(n))}
		if topic == "table" || topic == "jobs" {
			r.Partition = 0
		}
		return n, c.ProduceSync(ctx, r).FirstErr()
	}
	for _, topic := range []string{"events", "table", "jobs"} {
		loop(func(c *kgo.Client, random *rand.Rand) error {
			n, err := produce(c, topic)
			if err == nil {
				l.record(func() { l.acked[topic] = append(l.acked[topic], n) })
			}
			if err == nil && topic == "table" { // keys that come and go
				r := &kgo.Record{Topic: topic, Key: fmt.Append(nil, "temporary", random.IntN(5)), Value: [][]byte{nil, []byte("0")}[random.IntN(2)]}
				err = c.ProduceSync(ctx, r).FirstErr()
			}
			return err
		})
	}
	loop(func(c *kgo.Client, random *rand.Rand) error {
		var numbers []int
		err := c.BeginTransaction()
		for i := 0; i < 3 && err == nil; i++ {
			var n int
			n, err = produce(c, "ledger")
			numbers = append(numbers, n)
		}
		commit := random.IntN(4) > 0
		if !commit {
			l.record(func() {
				for _, n := range numbers {
					l.aborted[n] = true
				}
			})
		}
		if err == nil {
			err = c.EndTransaction(ctx, kgo.TransactionEndTry(commit))
		}
		if err == nil && commit {
			l.record(func() { l.acked["ledger"] = append(l.acked["ledger"], numbers...) })
		}
		return err
	}, kgo.TransactionalID("ledger"), kgo.TransactionTimeout(3*time.Second))
	loop(func(c *kgo.Client, _ *rand.Rand) error { l.work(ctx, c); return nil }, workerOptions...)
	stop = func() { cancel(); running.Wait() }
	s.t.Cleanup(stop)
	return stop
}

var workerOptions = []kgo.Opt{kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"), kgo.FetchMaxWait(100 * time.Millisecond)}

func (l *standbyLoad) work(ctx context.Context, c *kgo.Client) {
	c.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
		n, _ := strconv.Atoi(string(r.Value))
		l.record(func() { l.worked[n] = true })
		r.Ack(kgo.AckAccept)
	})
}

func (l *standbyLoad) record(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

// await waits until n more records of each topic are acknowledged.
func (l *standbyLoad) await(t *testing.T, n int) {
	var before map[string][]int
	l.record(func() { before = maps.Clone(l.acked) })
	testenv.Eventually(t, "the load progresses", func() (done bool) {
		l.record(func() {
			done = !slices.ContainsFunc(standbyTopics, func(topic string) bool { return len(l.acked[topic]) < len(before[topic])+n })
		})
		return done
	})
}

// check requires that both sites have the same records, that each acknowledged one is there or saved but not both, and that
// each job that is there is worked.
func (l *standbyLoad) check(t *testing.T, primary, standby *site, dir string) {
	for _, topic := range standbyTopics {
		view := func(s *site) map[string]int { // a compacted topic by key, the others by offset
			all := map[string]int{}
			for _, r := range s.committed(topic) {
				at := fmt.Sprint(r.Partition, "@", r.Offset)
				if topic == "table" {
					at = string(r.Key)
				}
				all[at], _ = strconv.Atoi(string(r.Value))
				if r.Value == nil {
					delete(all, at)
				}
			}
			return all
		}
		records, present, saved := view(primary), map[int]bool{}, map[int]bool{}
		if other := view(standby); !maps.Equal(records, other) {
			t.Errorf("%s differs: %d records on the primary, %d on the standby", topic, len(records), len(other))
		}
		for _, value := range savedValues(t, dir, topic, "unmirrored") {
			n, _ := strconv.Atoi(value)
			saved[n] = n > 0
		}
		for _, n := range records {
			if n > 0 && (present[n] || saved[n] || l.aborted[n]) {
				t.Errorf("%s has %d; twice: %t, saved: %t, aborted: %t", topic, n, present[n], saved[n], l.aborted[n])
			}
			present[n] = true
		}
		for _, n := range l.acked[topic] {
			if !present[n] && !saved[n] && !(topic == "table" && records[tableKey(n)] > n) {
				t.Errorf("%s has lost %d", topic, n)
			}
		}
		t.Logf("%s: %d acknowledged, %d saved", topic, len(l.acked[topic]), len(saved))
		if topic != "jobs" {
			continue
		}
		ctx, worker := harness.Context(t), primary.client(workerOptions...)
		for n := range present {
			for ; !l.worked[n]; l.work(ctx, worker) {
				if ctx.Err() != nil {
					t.Fatalf("job %d was never delivered", n)
				}
			}
		}
	}
}

// TestStandbySwitches lets two clusters of three take turns as the primary, by planned cutovers and after SIGKILL.
func TestStandbySwitches(t *testing.T) {
	if !testenv.Nightly() {
		t.Skip("six brokers switch for minutes; TEST_NIGHTLY=1 runs it")
	}
	t.Parallel()
	seed := testenv.Seed(*standbySeed)
	t.Log("seed", seed)
	random, dir := rand.New(rand.NewPCG(seed, 0)), t.TempDir()
	clusters := map[*site]*harness.ProcessCluster{}
	startAll := func(c *harness.ProcessCluster) {
		for i := range c.Procs {
			c.Start(i)
		}
		for _, p := range c.Procs {
			p.WaitReady()
		}
	}
	spawnSite := func() *site {
		c := harness.NewProcessCluster(t, "default.replication.factor=3", "min.insync.replicas=2", "offsets.topic.num.partitions=3",
			"transaction.state.log.num.partitions=3", "log.retention.check.interval.ms=200",
			"group.share.min.session.timeout.ms=3000", "group.share.session.timeout.ms=3000",
			"group.share.min.heartbeat.interval.ms=500", "group.share.heartbeat.interval.ms=500")
		c.Dirs = []string{testenv.MemDir(t), testenv.MemDir(t), testenv.MemDir(t)}
		if seed&2 != 0 { // half of the seeds
			c.Settings = append(c.Settings, "remote.storage.url="+testenv.MemDir(t), "remote.upload.interval.ms=1000", "log.local.retention.ms=1")
		}
		startAll(c)
		s := newSite(t, c.Seeds()...)
		clusters[s] = c
		return s
	}
	primary, standby := spawnSite(), spawnSite()
	_, err := primary.CreateTopics(primary.ctx, admin.NewTopic{Partitions: 2, Replication: 3}, "events", "ledger")
	primary.must(err)
	primary.create(nil, "jobs")
	primary.create(map[string]string{"cleanup.policy": "compact", "segment.ms": "500", "min.cleanable.dirty.ratio": "0.01"}, "table")
	harness.ConfigureShareGroup(t, primary.client(), "workers", "share.auto.offset.reset=earliest")

	load := &standbyLoad{acked: map[string][]int{}, aborted: map[int]bool{}, worked: map[int]bool{}}
	stopLoad := load.start(primary, random.Uint64())
	const planned, killed, killedWhileBehind = "planned", "killed", "killed while the standby is behind"
	switches := slices.Repeat([]string{planned, killed, killedWhileBehind}, 4)
	random.Shuffle(len(switches), func(i, j int) { switches[i], switches[j] = switches[j], switches[i] })
	for _, how := range switches {
		status, stopMirror := standby.follow(primary)
		load.await(t, 20+random.IntN(100))
		testenv.Eventually(t, "the standby is current", func() bool {
			s := status()
			return len(s.Topics) == len(standbyTopics) && !s.OffsetsCaughtUp.IsZero() &&
				!slices.ContainsFunc(s.Topics, func(r admin.MirrorRow) bool { return r.CaughtUp.IsZero() })
		})
		if how == killedWhileBehind {
			stopMirror()
			load.await(t, 1+random.IntN(30))
		}
		if how == planned {
			stopLoad()
			primary.committed("ledger") // waits until the abandoned transaction has timed out
			standby.takeOver(primary)
		} else {
			for _, p := range clusters[primary].Procs {
				p.Kill()
			}
			stopLoad()
			standby.forceTakeOver(primary)
		}
		stopMirror()
		primary, standby = standby, primary
		stopLoad = load.start(primary, random.Uint64())
		if how != planned {
			startAll(clusters[standby])
		}
		testenv.Eventually(t, "the former primary is reversed", func() bool {
			rows, err := standby.reverse(primary, admin.ReverseOptions{Save: dir})
			if err != nil && strings.Contains(err.Error(), "have members") { // until the session of the stopped worker ends
				return false
			}
			standby.must(err)
			t.Logf("%s: %s", how, rows)
			if how == planned && strings.Contains(rows, "deleted") {
				t.Errorf("after a planned switch, topics are copied again: %s", rows)
			}
			return true
		})
	}
	load.await(t, 20)
	stopLoad()
	primary.committed("ledger")
	once := standbyOptions
	once.Until = true
	standby.must(standby.Mirror(harness.Context(t), primary.Client, once))
	load.check(t, primary, standby, dir)
}
