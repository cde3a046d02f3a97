//go:build e2e

package durability

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestKill9 repeatedly kills the broker with SIGKILL under load, then reads everything. Every acknowledged record must
// be at its acknowledged offset, and idempotent producers' records must appear once and in order.
func TestKill9(t *testing.T) {
	t.Parallel()
	(&killLoad{KillRun: harness.NewKillRun(t)}).run(testenv.Size(8, 50))
}

const (
	killTopic      = "t"
	killPartitions = 3
	killProducers  = 6 // the even ones are idempotent
)

// killLoad is the producers of TestKill9, and their broker.
type killLoad struct {
	*harness.KillRun
	writers []*killWriter
}

func (r *killLoad) run(kills int) {
	r.Spawn()
	r.Proc.WaitReady()
	addr := r.Proc.Endpoint
	admin := kadm.NewClient(harness.Client(r.T, addr))
	if _, err := admin.CreateTopic(r.T.Context(), killPartitions, 1, nil, killTopic); err != nil {
		r.T.Fatal(err)
	}
	ctx, stop := context.WithCancel(r.T.Context())
	var running sync.WaitGroup
	for i := range killProducers {
		w := newKillWriter(r.T, addr, i)
		r.writers = append(r.writers, w)
		running.Go(func() { w.run(ctx) })
	}
	recovering := r.Kill(kills, func() {})
	harness.LetRun(300)
	stop()
	running.Wait()
	acked := r.check(addr)
	if acked == 0 {
		r.T.Fatal("nothing was acknowledged: the test tests nothing")
	}
	r.T.Logf("%d kills, %d of them during recovery; %d records acknowledged", kills, recovering, acked)
	r.Proc.Signal(os.Interrupt)
	if code := r.Proc.WaitExit(); code != 0 {
		r.T.Errorf("exit code %d after SIGINT:\n%s", code, r.Proc.Log)
	}
}

// killWriter writes numbers from 0 on to one partition.
type killWriter struct {
	t          *testing.T
	id         int
	idempotent bool
	client     *kgo.Client
	pad        string
	next       int

	mu    sync.Mutex
	acked map[int]int64 // number to offset
}

func newKillWriter(t *testing.T, addr string, id int) *killWriter {
	w := &killWriter{t: t, id: id, idempotent: id%2 == 0, pad: strings.Repeat("x", 100+id*200), acked: map[int]int64{}}
	opts := []kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.MaxBufferedRecords(200), kgo.UnknownTopicRetries(-1), kgo.AlwaysRetryEOF()}
	if !w.idempotent {
		opts = append(opts, kgo.DisableIdempotentWrite())
	}
	w.client = harness.Client(t, addr, opts...)
	return w
}

func (w *killWriter) partition() int32 { return int32(w.id % killPartitions) }

func (w *killWriter) run(ctx context.Context) {
	for ; ctx.Err() == nil; w.next++ {
		n := w.next
		value := fmt.Sprintf("%d %d %s", w.id, n, w.pad)
		w.client.Produce(context.Background(),
			&kgo.Record{Topic: killTopic, Partition: w.partition(), Value: []byte(value)}, func(rec *kgo.Record, err error) {
				switch {
				case err == nil:
					w.mu.Lock()
					w.acked[n] = rec.Offset
					w.mu.Unlock()
				case w.idempotent || !errors.Is(err, kerr.NotLeaderForPartition):
					w.t.Errorf("producer %d: record %d: %v", w.id, n, err)
				}
			})
	}
	if err := w.client.Flush(harness.Context(w.t)); err != nil {
		w.t.Errorf("producer %d: %d records got no response: %v", w.id, w.client.BufferedProduceRecords(), err)
	}
}

// check reads everything and compares it with the acknowledgements.
func (r *killLoad) check(addr string) (acked int) {
	last := map[int]int{}  // of each producer, the highest number seen
	count := map[int]int{} // of each producer, the records seen for the first time
	r.read(addr, func(rec *kgo.Record) {
		var id, n int
		if _, err := fmt.Sscanf(string(rec.Value), "%d %d", &id, &n); err != nil || id >= len(r.writers) ||
			int32(id%killPartitions) != rec.Partition {
			r.T.Fatalf("partition %d offset %d holds %.40q, which no producer wrote there", rec.Partition, rec.Offset, rec.Value)
		}
		w := r.writers[id]
		switch want := count[id]; {
		case n == want:
			count[id]++
		case n < want && !w.idempotent: // a retry: allowed
		case n < want:
			r.T.Fatalf("record %d of idempotent producer %d is there twice, again at offset %d", n, id, rec.Offset)
		default:
			r.T.Fatalf("producer %d: record %d at offset %d comes before %d", id, n, rec.Offset, want)
		}
		last[id] = max(last[id], n)
		if at, ok := w.acked[n]; ok && at == rec.Offset {
			delete(w.acked, n)
			acked++
		}
	})
	for _, w := range r.writers {
		for n, at := range w.acked {
			r.T.Errorf("producer %d was told that record %d is at offset %d of partition %d; it is not there (highest seen: %d)",
				w.id, n, at, w.partition(), last[w.id])
			break // one error per producer is enough
		}
	}
	return acked
}

func (r *killLoad) read(addr string, f func(*kgo.Record)) {
	ctx := harness.Context(r.T)
	ends, err := kadm.NewClient(harness.Client(r.T, addr)).ListEndOffsets(ctx, killTopic)
	if err != nil || ends.Error() != nil {
		r.T.Fatal(err, ends.Error())
	}
	left := int64(0)
	ends.Each(func(o kadm.ListedOffset) { left += o.Offset })
	c := harness.Client(r.T, addr, kgo.ConsumeTopics(killTopic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	for left > 0 {
		fetches := c.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			r.T.Fatalf("%d records left to read: %v", left, err)
		}
		fetches.EachRecord(func(rec *kgo.Record) {
			f(rec)
			left--
		})
	}
}
