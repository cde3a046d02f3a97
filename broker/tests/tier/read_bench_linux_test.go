package tier

import (
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/testsupport/buckettest"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"
)

// BenchmarkTier_Read replays a topic that is only in the bucket and larger than the cache. It reports the medians of
// interleaved rounds of four readers:
//
//   - The baseline GETs the objects into reused buffers, one at a time for each partition, and at most 32.
//   - MiB/s and x-baseline are a consumer that does as little: it fetches into one reused buffer.
//   - franz-go is that client, which allocates each response and decodes its records.
//   - The relay is the baseline plus a loopback connection, which any broker adds. If the store shares the CPUs, its
//     ratio is about the most that a broker can reach.
func BenchmarkTier_Read(b *testing.B) {
	testenv.Heavy(b)
	open := benchStores(b)
	for _, partitions := range []int{1, 50} {
		b.Run(fmt.Sprint("partitions=", partitions), func(b *testing.B) {
			r := newReplay(b, open(b), partitions)
			eachLatency(b, func(*testing.B) *buckettest.Faulty { return r.store }, func(b *testing.B, _ bucket.Store) { r.measure(b) })
		})
	}
}

// replay has two equal topics whose records are only in the bucket. Its consumers take turns with one each, so that neither
// finds records in the cache.
type replay struct {
	benchClient
	store      *buckettest.Faulty
	partitions int
	end        int64 // of each partition
	objects    []bucket.Object
	frame      []byte // for responses
}

func newReplay(b *testing.B, store *buckettest.Faulty, partitions int) replay {
	r := replay{benchClient: benchBroker(b, store), store: store, partitions: partitions, frame: make([]byte, 64<<20)}
	r.end = r.backlog(partitions)
	harness.CreateTopic(b, r.adm, "u", int32(partitions), "remote.log.copy.disable=true")
	r.fill("u", partitions, *tierMiB)
	for _, topic := range []string{"t", "u"} {
		r.must(harness.AlterTopic(b, r.adm, topic, "remote.log.copy.disable=false", "local.retention.ms=1"))
		r.await(topic, partitions, harness.EarliestLocal, r.end)
	}
	objects, err := bucket.Objects(b.Context(), store, format.TopicsDir)
	r.must(err)
	r.objects = slices.DeleteFunc(objects, func(o bucket.Object) bool {
		return !strings.HasSuffix(o.Name, ".log") || !strings.HasPrefix(o.Name, format.TopicsDir+"t-")
	})
	r.fetch() // warms up the store and the broker's memory, so that no reader pays for being the first
	r.consume()
	return r
}

func (r replay) measure(b *testing.B) {
	const rounds = 3
	r.b = b
	var fetch, franz, bare, relay []time.Duration
	var gets []buckettest.Call
	for range rounds {
		before := len(r.store.Calls(buckettest.Get, ".log"))
		fetch, franz = append(fetch, timed(r.fetch)), append(franz, timed(r.consume))
		gets = append(gets, r.store.Calls(buckettest.Get, ".log")[before:]...)
		bare = append(bare, timed(func() { r.getAll(discard) }))
		relay = append(relay, timed(func() { r.getAll(relayOverLoopback) }))
	}
	var downloaded float64
	for _, call := range gets {
		downloaded += float64(call.Length)
	}
	consumed := float64(2 * rounds * int(r.end) * r.partitions * benchRecord)
	if downloaded < 0.99*consumed {
		b.Fatalf("the cache served %.0f %% of the records; raise -tier.mib", 100-100*downloaded/consumed)
	}
	reportRates(b, median(fetch), median(bare))
	b.ReportMetric(median(bare).Seconds()/median(franz).Seconds(), "x-baseline-franz-go")
	b.ReportMetric(median(bare).Seconds()/median(relay).Seconds(), "x-baseline-relay")
	b.ReportMetric(downloaded/consumed, "downloaded/consumed")
	b.ReportMetric(downloaded/(1<<20)/float64(len(gets)), "MiB/GET")
}

// consume reads the second topic with franz-go.
func (r replay) consume() {
	consumer := harness.QuickClient(r.b.Context(), r.b, r.addrs, kgo.ConsumeTopics("u"), kgo.DisableFetchCRCValidation())
	defer consumer.Close()
	for left := int(r.end) * r.partitions; left > 0; {
		fetches := consumer.PollFetches(r.b.Context())
		r.must(fetches.Err())
		left -= fetches.NumRecords()
	}
}

// fetch reads the first topic without decoding a record, with the default sizes of the Java client.
func (r replay) fetch() {
	conn, err := net.Dial("tcp", r.addrs[0])
	r.must(err)
	defer conn.Close()
	const version = 12
	req := harness.FetchRequest("t", 0, 0)
	req.MinBytes, req.MaxBytes, req.MaxWaitMs = 1, 50<<20, 500
	asked := slices.Repeat(req.Topics[0].Partitions, r.partitions)
	for n := range asked {
		asked[n].PartitionIndex, asked[n].PartitionMaxBytes = int32(n), 1<<20
	}
	for len(asked) > 0 {
		req.Topics[0].Partitions = asked
		_, err := conn.Write(wire.AppendRequestFrame(nil, wire.RequestHeader{Key: req.Key(), Version: version}, req))
		r.must(err)
		frame, err := wire.ReadFrame(conn, len(r.frame), func(n int) []byte { return r.frame[:n] })
		r.must(err)
		_, body, err := wire.DecodeResponseHeader(frame, req.Key(), version)
		r.must(err)
		var resp wire.FetchResponse
		r.must(wire.Decode(&resp, version, body))
		var starved, served []wire.FetchRequestPartition
		for n, p := range resp.Topics[0].Partitions {
			r.must(kerr.ErrorForCode(int16(p.ErrorCode)))
			for rest := p.Records; len(rest) > 0; {
				b, err := batch.First(rest)
				r.must(err)
				asked[n].FetchOffset, rest = int64(b.NextOffset()), rest[len(b):]
			}
			if len(p.Records) == 0 {
				starved = append(starved, asked[n])
			} else if asked[n].FetchOffset < r.end {
				served = append(served, asked[n])
			}
		}
		asked = append(starved, served...) // as clients do, for fairness
	}
}

// getAll reads the first topic's objects from the store.
func (r replay) getAll(use func(io.Reader) error) {
	var g errgroup.Group
	g.SetLimit(min(r.partitions, 32))
	for _, o := range r.objects {
		g.Go(func() error {
			body, err := r.store.Get(r.b.Context(), o.Name, 0, bucket.ToEnd)
			if err != nil {
				return err
			}
			defer body.Close()
			return use(body)
		})
	}
	r.must(g.Wait())
}

var copyBuffers = sync.Pool{New: func() any { return new([format.ChunkBytes]byte) }}

// copyPlainly is io.Copy through a buffer of a chunk's size.
func copyPlainly(to io.Writer, from io.Reader) error {
	buf := copyBuffers.Get().(*[format.ChunkBytes]byte)
	defer copyBuffers.Put(buf)
	_, err := io.CopyBuffer(struct{ io.Writer }{to}, struct{ io.Reader }{from}, buf[:])
	return err
}

func discard(body io.Reader) error { return copyPlainly(io.Discard, body) }

// relayOverLoopback sends a body to a client that discards it.
func relayOverLoopback(body io.Reader) error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		return err
	}
	defer client.Close()
	server, err := l.Accept()
	if err != nil {
		return err
	}
	var receiver errgroup.Group
	receiver.Go(func() error { return discard(client) })
	return errors.Join(copyPlainly(server, body), server.Close(), receiver.Wait())
}
