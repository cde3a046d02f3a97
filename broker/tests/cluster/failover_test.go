//go:build e2e

package cluster

import (
	"context"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestKillLeaders repeatedly kills a partition's leader under a producer with default settings. The producer must see
// no error, and each record must be stored once and in order. The test logs the pauses.
func TestKillLeaders(t *testing.T) {
	t.Parallel()
	loseLeaders(t, (*harness.Process).Kill)
}

// TestStopLeaders is TestKillLeaders with controlled shutdowns, as in an upgrade.
func TestStopLeaders(t *testing.T) {
	t.Parallel()
	loseLeaders(t, func(p *harness.Process) {
		p.Signal(os.Interrupt)
		if code := p.WaitExit(); code != 0 {
			p.T.Errorf("exit code %d:\n%s", code, p.Log)
		}
	})
}

func loseLeaders(t *testing.T, end func(*harness.Process)) {
	times, settled := testenv.Size(3, 10), time.Duration(0)
	if n, err := strconv.Atoi(os.Getenv("LEADERS_LOST")); err == nil {
		// franz-go refreshes metadata at most every 5 s, and needs two refreshes after a change
		times, settled = n, 11*time.Second
	}
	c := harness.SpawnCluster(t)
	seeds := kgo.SeedBrokers(c.Seeds()...)
	cl, err := kgo.NewClient(seeds, kgo.DefaultProduceTopic("orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	adm := kadm.NewClient(harness.Client(t, c.Seeds()[0], seeds))
	harness.CreateReplicated(t, adm, 1, "orders")
	w := &steadyWriter{t: t, cl: cl}
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { w.run(ctx) })
	var gaps []time.Duration
	for range times {
		c.AwaitFullISR(adm, "orders")
		time.Sleep(settled)
		w.acknowledged(harness.Context(t), 300)
		leader := c.AwaitFullISR(adm, "orders")
		w.longest()
		end(c.Procs[leader-1])
		w.acknowledged(harness.Context(t), 500)
		gaps = append(gaps, w.longest())
		c.Start(int(leader - 1))
		c.Procs[leader-1].WaitReady()
	}
	stop()
	running.Wait()
	slices.Sort(gaps)
	t.Logf("%d leaders lost: longest pause %v, median %v: %v", times, gaps[len(gaps)-1], gaps[len(gaps)/2], gaps)
	w.readAll(seeds)
}

// steadyWriter writes 1,000 records a second.
type steadyWriter struct {
	t    *testing.T
	cl   *kgo.Client
	sent int

	mu    sync.Mutex
	acked int
	last  time.Time     // signals an acknowledgement
	gap   time.Duration // the longest gap between acknowledgements
}

func (w *steadyWriter) run(ctx context.Context) {
	clock := time.NewTicker(time.Millisecond)
	defer clock.Stop()
	for ctx.Err() == nil {
		<-clock.C
		n := w.sent
		w.sent++
		w.cl.Produce(context.Background(), kgo.StringRecord(strconv.Itoa(n)), func(_ *kgo.Record, err error) {
			if err != nil {
				w.t.Errorf("record %d: %v", n, err)
			}
			w.mu.Lock()
			defer w.mu.Unlock()
			now := time.Now()
			w.acked++
			if w.acked > 1 {
				w.gap = max(w.gap, now.Sub(w.last))
			}
			w.last = now
		})
	}
	if err := w.cl.Flush(harness.Context(w.t)); err != nil {
		w.t.Error(err)
	}
}

// longest returns the longest gap since the previous call.
func (w *steadyWriter) longest() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	gap := w.gap
	w.gap = 0
	return gap
}

// acknowledged waits for a number of further acknowledgements.
func (w *steadyWriter) acknowledged(ctx context.Context, more int) {
	w.t.Helper()
	w.mu.Lock()
	until := w.acked + more
	w.mu.Unlock()
	for {
		w.mu.Lock()
		acked := w.acked
		w.mu.Unlock()
		if acked >= until {
			return
		}
		if ctx.Err() != nil {
			w.t.Fatalf("acknowledgements stopped after %d records", acked)
		}
		time.Sleep(5 * time.Millisecond)
	}
}

func (w *steadyWriter) readAll(seeds kgo.Opt) {
	cl, err := kgo.NewClient(seeds, kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		w.t.Fatal(err)
	}
	defer cl.Close()
	ctx := harness.Context(w.t)
	for n := 0; n < w.sent; {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			w.t.Fatalf("after %d of %d records: %v", n, w.sent, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if string(r.Value) != strconv.Itoa(n) {
				w.t.Fatalf("record %s is where %d should be, at offset %d", r.Value, n, r.Offset)
			}
			n++
		})
	}
}

// With both followers down, an acks=all request ends at its own timeout. Its records are committed when the followers
// return.
func TestProduceWithoutFollowers(t *testing.T) {
	t.Parallel()
	// The leader must still lead when its followers are gone, so no broker may be fenced before that.
	c := harness.SpawnCluster(t, harness.LongSession)
	cl := harness.Client(t, c.Seeds()[0], kgo.SeedBrokers(c.Seeds()...))
	adm := kadm.NewClient(cl)
	harness.CreateReplicated(t, adm, 1, "orders")
	leader := c.AwaitFullISR(adm, "orders")
	m, err := adm.Metadata(t.Context(), "orders")
	if err != nil {
		t.Fatal(err)
	}
	leaderOnly := harness.Client(t, c.Seeds()[leader-1], kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	produce := func(cl *kgo.Client, acks int16) int16 { // must match the client's
		t.Helper()
		r := kmsg.NewPtrProduceRequest()
		r.Acks, r.TimeoutMillis = acks, 300
		r.Topics = []kmsg.ProduceRequestTopic{{Topic: "orders", TopicID: m.Topics["orders"].ID,
			Partitions: []kmsg.ProduceRequestTopicPartition{{Records: oneRecord()}}}}
		resp, err := r.RequestWith(harness.Context(t), cl.Broker(int(leader)))
		if err != nil {
			t.Fatal(err)
		}
		return resp.Topics[0].Partitions[0].ErrorCode
	}
	for i := range c.Procs {
		if i != int(leader-1) {
			c.Procs[i].Kill()
		}
	}
	if code := produce(cl, -1); code != kerr.RequestTimedOut.Code {
		t.Errorf("acks=all: %v", kerr.ErrorForCode(code))
	}
	if code := produce(leaderOnly, 1); code != 0 {
		t.Errorf("acks=1: %v", kerr.ErrorForCode(code))
	}
	for i := range c.Procs {
		if i != int(leader-1) {
			c.Start(i)
		}
	}
	consumer := harness.Client(t, c.Seeds()[leader-1], kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	for n, ctx := 0, harness.Context(t); n < 2; {
		fetches := consumer.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("%d of 2 records are there: %v", n, fetches.Err())
		}
		n += fetches.NumRecords()
	}
}
