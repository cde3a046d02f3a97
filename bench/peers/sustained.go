//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/bench/internal/harness"
)

// load is a sustained load: bulk production, as fast as the broker acknowledges, records at a fixed rate, or a
// steady load of batches.
type load struct {
	name string

	shape           // of a bulk or steady load
	divisor   int64 // a bulk load produces -mib / divisor; 0 means 1
	sustained bool  // a bulk load is measured only after -burst; otherwise it is itself a burst
	// small is the number of connections of an additional producer of single records. Kafka serves one request of a
	// connection at a time, so only with many connections is its latency free of that queue.
	small int

	rate, bytes int // records/s and record size of a fixed-rate load

	mbps  int // offered MB/s of a steady load
	cycle int // a steady load's segments roll and expire each time that it has written this many bytes; 0 means never

	rounds time.Duration // duration of a fixed-rate or steady load, in units of -round
}

// steadyRounds makes a run outlast several checkpoints, and the 30 s for which Linux leaves pages dirty.
const steadyRounds = 30

// Names of loads that are run or reported in a way of their own.
const (
	memoryLoad  = "memory"
	catchUpLoad = "catch-up"
	stockLoad   = "stock" // the only one that -baseline runs
)

var (
	largeBatches  = shape{producers: 16, partitions: 16, records: 1000}
	mediumBatches = shape{producers: 16, partitions: 16, records: 64}
	// stockBatches is what Java producers send by default: idempotent batches of batch.size, several in a request.
	stockBatches = shape{producers: 64, partitions: 200, records: 16, batches: 8}
)

var loads = []load{
	{name: "1MB", shape: largeBatches},
	{name: stockLoad, shape: stockBatches, small: 64},
	{name: "sustained-1MB", shape: largeBatches, sustained: true},
	{name: "sustained-stock", shape: stockBatches, sustained: true},
	{name: catchUpLoad, shape: stockBatches, divisor: 2},
	{name: "rate-1KiB", rate: harness.TargetRate, bytes: 1 << 10, rounds: steadyRounds},
	{name: "rate-10KiB", rate: harness.TargetRate, bytes: 10 << 10, rounds: steadyRounds},
	{name: "steady-light", shape: shape{producers: 12, partitions: 16, records: 16, batches: 8}, mbps: 20, rounds: steadyRounds},
	{name: "steady", shape: shape{producers: 12, partitions: 16, records: 16, batches: 8}, mbps: 100, cycle: 512 << 20, rounds: steadyRounds},
	{name: "steady-wide", shape: shape{producers: 12, partitions: 200, records: 16, batches: 20}, mbps: 200, rounds: steadyRounds},
	{name: memoryLoad, shape: largeBatches},
}

// loadNames returns the names of the sustained loads in -loads.
func loadNames() (names []string) {
	for _, l := range loads {
		names = append(names, l.name)
	}
	return names
}

// runs reports whether a side takes part in a load.
func (p *plan) runs(side string, l load) bool {
	if (side == kafkaFlush || side == pageCache) && (l.name == memoryLoad || l.name == catchUpLoad) { // durability does not matter
		return false
	}
	if strings.HasPrefix(l.name, replicatedLoad) {
		return p.only(replicatedLoad) && side != pageCache
	}
	return slices.Contains(p.loads, l.name) && (side != baseline || l.name == stockLoad)
}

// running returns the brokers that take part in a load, in the order of a round.
func (s *suite) running(l load, round int) []*broker {
	return slices.DeleteFunc(interleaved(withUnflushed(withFlushing(s.brokers)), round), func(b *broker) bool { return !s.runs(b.name, l) })
}

// sustained runs the sustained loads.
func (s *suite) sustained(ctx context.Context) error {
	if err := s.warmSustained(ctx); err != nil {
		return err
	}
	return s.rounds(ctx, slices.DeleteFunc(slices.Clone(loads), func(l load) bool { return !s.runs(streambus, l) }))
}

// rounds measures loads. In a round the limits come first, and then each load on all sides.
func (s *suite) rounds(ctx context.Context, chosen []load) error {
	for round := range s.count {
		if err := s.limits(ctx, round); err != nil {
			return err
		}
		for i, l := range chosen {
			s.announce(round, i, len(chosen), l.name)
			if err := s.loadAll(ctx, round, l); err != nil {
				return err
			}
		}
	}
	return nil
}

// loadAll runs a load on all sides that take part in it.
func (s *suite) loadAll(ctx context.Context, round int, l load) error {
	if l.name == memoryLoad {
		return s.memory(ctx, round, l)
	}
	if l.rounds > 0 && s.runs(device, l) {
		if err := s.floor(ctx, round, l); err != nil {
			return err
		}
	}
	for _, b := range s.running(l, round) {
		got, err := s.measure(ctx, b, l, s.bytes)
		if err != nil {
			return err
		}
		s.note(round, b.name, got)
	}
	return nil
}

// warmSustained runs each load once without measuring it, the bulk loads at a tenth of their size. The others run
// at half their size, because the JVM needs that long to compile Kafka's code for idempotent producers.
func (s *suite) warmSustained(ctx context.Context) error {
	for _, b := range s.brokers {
		for _, l := range loads {
			if !s.runs(b.name, l) {
				continue
			}
			if err := s.warmUp(ctx, b); err != nil {
				return err
			}
			s.progress("warm-up of %s, %s", b.name, l.name)
			bytes := s.bytes / 10
			if l.batches > 0 || l.records == 0 {
				bytes = s.bytes / 2
			}
			if _, err := s.measure(ctx, b, l, bytes); err != nil {
				return err
			}
		}
	}

	// A whole burst makes StreamBus grow its commit log, and the JVM compile Kafka's flush path.
	for _, b := range slices.DeleteFunc(slices.Clone(withFlushing(s.brokers)), func(b *broker) bool { return !b.warm }) {
		if _, err := s.measure(ctx, b, load{name: "warm-up", shape: mediumBatches}, s.bytes); err != nil {
			return err
		}
	}
	return nil
}

// limits measures the raw device and the bare server for the loads that are compared with them. On a file system without
// O_DIRECT it skips those comparisons.
func (s *suite) limits(ctx context.Context, round int) error {
	compared := slices.DeleteFunc(slices.Clone(loads), func(l load) bool { return !l.synced() || !s.runs(device, l) })
	if len(compared) == 0 {
		return nil
	}
	s.progress("baselines, round %d of %d", round+1, s.count)
	if err := bare.Settle(ctx, s.root, s.settleTime); err != nil {
		return err
	}
	throughput, err := writeDirect(s.root, s.bytes)
	if errors.Is(err, errors.ErrUnsupported) {
		fmt.Fprintln(s.errs, "skipping the device:", err)
		return nil
	} else if err != nil {
		return fmt.Errorf("device: %w", err)
	}
	raw, served := figures{}, figures{}
	for _, l := range compared {
		if err := bare.Settle(ctx, s.root, s.settleTime); err != nil {
			return err
		}
		key := "synced/" + l.name
		if l.sustained {
			key = "sustained/" + l.name
		}
		raw[key] = throughput
		if served[key], err = serveBare(ctx, s.root, s.certs, l.shape, s.bytes); err != nil {
			return fmt.Errorf("bare server, load %s: %w", l.name, err)
		}
	}
	s.note(round, device, raw)
	s.note(round, bareSide, served)
	return nil
}

// synced reports whether the load is about the cost of writing: it ends with a sync and is compared with the device.
func (l load) synced() bool {
	return l.records > 0 && l.mbps == 0 && l.name != memoryLoad && l.name != catchUpLoad
}

// measure runs a load on one side. A warm-up passes fewer bytes than -mib, which also shortens a load of fixed duration.
// The figures' keys end in the load's name.
func (s *suite) measure(ctx context.Context, b *broker, l load, bytes int64) (figures, error) {
	var got figures
	err := s.isolated(ctx, b, func(ctx context.Context) (err error) {
		if bytes == s.bytes { // not a warm-up
			if err := bare.Settle(ctx, s.root, s.settleTime); err != nil {
				return err
			}
		}
		d := time.Duration(float64(l.rounds*s.round) * float64(bytes) / float64(s.bytes))
		switch bytes /= max(l.divisor, 1); {
		case s.clustered():
			got, err = s.onCluster(ctx, b, l)
		case l.name == catchUpLoad:
			got, err = s.catchUp(ctx, b, l, bytes)
		case l.mbps > 0:
			got, err = s.steady(ctx, b, l, d)
		case l.records > 0:
			got, err = s.bulk(ctx, b, l, bytes)
		default:
			got, err = b.fixedRate(ctx, harness.TargetPartitions, l.rate, l.bytes, d)
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("load %s: %w", l.name, err)
	}
	return got.of(l), nil
}

// of returns the figures with the load's name at the end of their keys.
func (got figures) of(l load) figures {
	named := figures{}
	for key, v := range got {
		named[key+"/"+l.name] = v
	}
	return named
}

func (b *broker) fixedRate(ctx context.Context, partitions, rate, bytes int, d time.Duration) (figures, error) {
	var received []time.Duration
	var cores float64
	offered := offeredFor(d, rate, bytes)
	got, err := harness.WatchStalls(b.Dir, offered.Records/10, func(watch func(time.Duration)) (err error) {
		offered.Watch = watch
		_, received, cores, err = b.atRate(ctx, partitions, offered)
		return err
	})
	if err != nil {
		return nil, err
	}
	maps.Copy(got, endToEnd(received, d))
	if slices.Max(received) > overloadLatency {
		maps.Copy(got, overloaded())
	}
	got["cores"] = cores
	return got, nil
}

// throughputOf returns the measure of a bulk load's throughput, and the bytes that precede the measured ones. A warm-up
// needs none, and neither does a Kafka that flushes every batch.
func (s *suite) throughputOf(b *broker, l load, bytes int64) (measure string, burst int64) {
	switch {
	case !l.sustained:
		return "burst", 0
	case b.name == kafkaFlush || bytes < s.bytes:
		return "sustained", 0
	}
	return "sustained", s.burst
}

func (s *suite) bulk(ctx context.Context, b *broker, l load, bytes int64) (figures, error) {
	measure, burst := s.throughputOf(b, l, bytes)
	f, err := newBulkLoad(ctx, b, l, burst, bytes)
	if err != nil {
		return nil, err
	}
	defer f.close()
	if b.name == kafkaFlush {
		f.limit = flushingRounds * s.round
	}
	cost := s.startWriting()
	_, cpu, err := harness.Timed(b.nodes, func() error { return f.run(ctx) })
	if err != nil {
		return nil, err
	}
	mb := float64(f.bytes()) / 1e6
	got := figures{measure: f.throughput()}
	if l.small > 0 {
		got["small-p50"], got["small-p99"] = percentile(f.smallAcks, 50), percentile(f.smallAcks, 99)
	}
	if l.synced() {
		err = cost.finish(got, mb, cpu)
		got["ack-p99"] = percentile(f.acks, 99)
		if b.name == kafkaFlush { // its batches are on disk when acknowledged; the small producer may take far longer
			got["synced"] = got[measure]
		}
	}
	return got, err
}

// writeCost is the state of the disk at the start of a load.
type writeCost struct {
	dir     string
	begin   time.Time
	written int64
	counted bool // the block device has counters
}

func (s *suite) startWriting() writeCost {
	written, counted := diskWritten(s.root)
	return writeCost{s.root, time.Now(), written, counted}
}

// finish syncs the file system, and adds the synced throughput, CPU time and disk writes of a load of mb MB to got.
func (w writeCost) finish(got figures, mb float64, cpu time.Duration) error {
	if err := bare.Flush(w.dir); err != nil {
		return err
	}
	got["synced"], got["CPU"] = mb/time.Since(w.begin).Seconds(), cpu.Seconds()/mb*1e3
	if after, ok := diskWritten(w.dir); ok && w.counted {
		got["disk-written"] = float64(after-w.written) / 1e6 / mb
	}
	return nil
}
