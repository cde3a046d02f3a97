//go:build e2e

package deploy

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/tools/testenv"
)

// newClient returns a client that produces to all partitions of the topic "orders", with acks=all.
func newClient(t *testing.T, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append(opts, kgo.DefaultProduceTopic("orders"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(50*time.Millisecond))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// load produces numbered records, one at a time. A produce error fails the test.
type load struct {
	t       *testing.T
	client  *kgo.Client
	sent    atomic.Int64
	longest atomic.Int64 // the slowest write, as a time.Duration
	stop    func()
}

func startLoad(t *testing.T, client *kgo.Client) *load {
	ctx, cancel := context.WithCancel(t.Context())
	var producing sync.WaitGroup
	l := &load{t: t, client: client, stop: func() { cancel(); producing.Wait() }}
	producing.Go(func() {
		for ; ctx.Err() == nil; l.sent.Add(1) {
			began := time.Now()
			if err := client.ProduceSync(t.Context(), kgo.StringRecord(fmt.Sprint(l.sent.Load()))).FirstErr(); err != nil {
				t.Errorf("record %d: %v", l.sent.Load(), err)
				return
			}
			l.longest.Store(max(l.longest.Load(), int64(time.Since(began))))
			time.Sleep(time.Millisecond) // leaves CPU time for the cluster
		}
	})
	t.Cleanup(func() { client.Close(); l.stop() }) // Close fails a write that is stuck
	return l
}

// more waits until another 100 records are acknowledged.
func (l *load) more() {
	l.t.Helper()
	end := l.sent.Load() + 100
	testenv.Eventually(l.t, "more records are acknowledged", func() bool { return l.sent.Load() >= end || l.t.Failed() })
}

func (l *load) slowest() time.Duration {
	return time.Duration(l.longest.Load()).Round(time.Millisecond)
}

// verify stops the load, and requires that each acknowledged record is there once.
func (l *load) verify() {
	l.t.Helper()
	l.more()
	l.stop()
	ctx, cancel := context.WithTimeout(l.t.Context(), 2*time.Minute)
	defer cancel()
	l.client.AddConsumeTopics("orders")
	seen := map[string]int{}
	for int64(len(seen)) < l.sent.Load() && ctx.Err() == nil {
		l.client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { seen[string(r.Value)]++ })
	}
	for i := range l.sent.Load() {
		if n := seen[fmt.Sprint(i)]; n != 1 {
			l.t.Fatalf("record %d is there %d times", i, n)
		}
	}
	l.t.Logf("%d records were acknowledged, and are there", l.sent.Load())
}
