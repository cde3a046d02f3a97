//go:build linux

package main

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/bench/internal/harness"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/codec"
	"github.com/streambus/streambus/internal/stats"
)

// Parameters of the codecs load.
const (
	codecsLoad      = "codecs" // its name in -loads
	codecBatchBytes = 64 << 10 // before compression
	codecDivisor    = 32       // a run produces -mib / codecDivisor, before compression
	codecWarmUps    = 5        // passes over all codecs, until the JVM has compiled them
)

var codecs = []struct {
	name  string
	codec batch.Codec
}{{"none", batch.None}, {"lz4", batch.LZ4}, {"snappy", batch.Snappy}, {"zstd", batch.Zstd}, {"gzip", batch.Gzip}}

// codecSide is a broker with the settings of its topics. The first is compared with the others.
type codecSide struct {
	name     string
	broker   *broker
	settings []string
}

// codecSides returns the sides that acknowledge from the page cache, which is Kafka's default.
func (s *suite) codecSides() []codecSide {
	ours := s.broker(pageCache)
	sides := []codecSide{{"streambus", ours, nil}, {"trusting", ours, []string{"compressed.records.check=false"}}}
	if kafka := s.broker("kafka"); kafka != nil {
		sides = append(sides, codecSide{"kafka", kafka, nil})
	}
	return sides
}

// codecs measures the CPU cost of accepting compressed batches, which a broker must decompress to validate. It prints a
// line for each codec, in CPU seconds per GB of uncompressed records.
func (s *suite) codecs(ctx context.Context, out io.Writer) error {
	batches := make([]eventBatch, len(codecs))
	for i, c := range codecs {
		var err error
		if batches[i], err = newEventBatch(c.codec); err != nil {
			return err
		}
	}
	sides, all := s.codecSides(), results{}
	for round := -codecWarmUps; round < s.count; round++ {
		if round < 0 {
			s.progress("warm-up %d of %d", round+codecWarmUps+1, codecWarmUps)
		} else {
			s.announce(round, 0, 1, codecsLoad)
		}
		for i, c := range codecs {
			for _, side := range interleaved(sides, round+codecWarmUps) {
				cost, err := s.codecCost(ctx, side, batches[i])
				if err != nil {
					return fmt.Errorf("codec %s: %w", c.name, err)
				}
				if round >= 0 {
					all.add(round, side.name, figures{c.name: cost})
				}
			}
		}
	}
	var text strings.Builder
	for i, c := range codecs {
		fmt.Fprintf(&text, "BenchmarkCodec_Produce/codec=%s/batch=%dKiB\t%d\t%.1f ratio%s\n", c.name, codecBatchBytes>>10,
			s.count, float64(batches[i].plain)/float64(len(batches[i].Batch)), compareCodec(sides, all, c.name))
	}
	_, err := io.WriteString(out, text.String())
	return err
}

// codecCost pipelines a batch to a new topic over one connection, and returns the broker's CPU seconds per GB.
func (s *suite) codecCost(ctx context.Context, side codecSide, events eventBatch) (cost float64, err error) {
	b := side.broker
	err = s.isolated(ctx, b, func(ctx context.Context) error {
		topic, err := b.topic(ctx, 1, side.settings...)
		if err != nil {
			return err
		}
		f := &bulkLoad{stretch: stretch{total: max(s.bytes/codecDivisor/events.plain, 1)}}
		defer f.close()
		p, err := f.producer(b.Addr, harness.Prebuilt(topic, 0, events.Batch), inFlight)
		if err != nil {
			return err
		}
		f.bulk = append(f.bulk, p)
		_, cpu, err := harness.Timed(b.nodes, func() error { return f.run(ctx) })
		cost = cpu.Seconds() / (float64(f.total*events.plain) / 1e9)
		return err
	})
	return cost, err
}

// compareCodec formats each side's median, and the first side's ratios to the others within a round.
func compareCodec(sides []codecSide, all results, key string) string {
	var medians, ratios string
	for i, side := range sides {
		ours, theirs := paired(all[sides[0].name], all[side.name], key)
		medians += fmt.Sprintf("\t%.3f %s-CPU-s/GB", stats.Median(theirs), side.name)
		if x := divided(ours, theirs); i > 0 {
			ratios += fmt.Sprintf("\t%.2f x-%[2]s\t%.2[3]f x-%[2]s:min\t%.2[4]f x-%[2]s:max", stats.Median(x), side.name, slices.Min(x), slices.Max(x))
		}
	}
	return medians + ratios
}

// eventBatch is a batch of JSON shop events of about 200 bytes each.
type eventBatch struct {
	batch.Batch
	plain int64 // its size before compression
}

func newEventBatch(c batch.Codec) (eventBatch, error) {
	r := rand.New(rand.NewPCG(1, 2))
	var made batch.Builder
	for size := 0; size < codecBatchBytes; {
		v := fmt.Appendf(nil, `{"id":%d,"user":"u%d","state":"open","amount":%d.%02d,"session":"%016x","page":"/shop/item/%d","agent":"Mozilla/5.0 (X11; Linux x86_64)"}`,
			r.IntN(1e9), r.IntN(1e5), r.IntN(1000), r.IntN(100), r.Uint64(), r.IntN(3000))
		made.Add(time.Now(), fmt.Appendf(nil, "user-%d", r.IntN(1e5)), v)
		size += len(v) + 20
	}
	b := made.Batch()
	if c == batch.None {
		return eventBatch{b, int64(len(b))}, nil
	}
	packed, err := codec.Encode(make([]byte, batch.HeaderSize), c, b.Records())
	if err != nil {
		return eventBatch{}, err
	}
	return eventBatch{b.Recoded(packed, c), int64(len(b))}, nil
}
