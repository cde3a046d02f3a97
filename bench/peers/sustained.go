package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/bench/bare"
)

// load is a sustained load: either bulk production, as fast as the broker acknowledges, or records at a fixed rate.
type load struct {
	name string

	records   int  // per batch of a bulk load; 0 for a fixed-rate load
	consumers int  // each reads all partitions at the tail
	small     bool // add a producer of single records, and halve the load's size

	bytes int // record size of a fixed-rate load
}

const (
	sustainedRate  = 10_000 // records/s
	ratePartitions = 4
	tailReference  = "1MB" // the load that "tail" is compared with
)

var loads = []load{
	{name: "1MB", records: 1000},
	{name: "tail", records: 1000, consumers: 2},
	{name: "64KB", records: 64},
	{name: "mixed", records: 1000, small: true},
	{name: "rate-1KiB", bytes: 1 << 10},
	{name: "rate-10KiB", bytes: 10 << 10},
}

func loadNames() (names []string) {
	for _, l := range loads {
		names = append(names, l.name)
	}
	return names
}

// runs reports whether a side takes part in a load.
func (p *plan) runs(side string, l load) bool {
	return slices.Contains(p.loads, l.name) && (side != baseline || slices.Contains(p.baselineLoads, l.name))
}

// sustained runs the sustained loads. In a round the device comes first, and then each load on all sides.
func (s *suite) sustained(ctx context.Context) error {
	if err := s.warmSustained(ctx); err != nil {
		return err
	}
	for round := range s.count {
		if err := s.device(round); err != nil {
			return err
		}
		for _, l := range loads {
			for _, b := range interleaved(s.brokers, round) {
				if !s.runs(b.name, l) {
					continue
				}
				got, err := s.measure(ctx, b, l, s.bytes)
				if err != nil {
					return err
				}
				s.note(round, b.name, got)
			}
		}
	}
	return nil
}

// warmSustained runs each load once without measuring it, the bulk loads at a tenth of their size.
func (s *suite) warmSustained(ctx context.Context) error {
	for _, b := range s.brokers {
		for _, l := range loads {
			if !s.runs(b.name, l) {
				continue
			}
			if err := s.warmUp(ctx, b); err != nil {
				return err
			}
			if _, err := s.measure(ctx, b, l, s.bytes/10); err != nil {
				return err
			}
		}
	}
	return nil
}

// device measures the raw device if a load is compared with it. On a file system without O_DIRECT it skips that
// comparison.
func (s *suite) device(round int) error {
	if !slices.ContainsFunc(loads, func(l load) bool { return l.plain() && s.runs(device, l) }) {
		return nil
	}
	if err := bare.Flush(s.root); err != nil {
		return err
	}
	throughput, err := writeDirect(s.root, s.bytes)
	if errors.Is(err, errors.ErrUnsupported) {
		fmt.Fprintln(s.errs, "skipping the device:", err)
		return nil
	} else if err != nil {
		return fmt.Errorf("device: %w", err)
	}
	got := figures{}
	for _, l := range loads {
		if l.plain() {
			got["synced/"+l.name] = throughput
		}
	}
	s.note(round, device, got)
	return nil
}

// plain reports whether the load is only bulk production.
func (l load) plain() bool { return l.records > 0 && l.consumers == 0 && !l.small }

// measure runs a load on one side. The figures' keys end in the load's name.
func (s *suite) measure(ctx context.Context, b *broker, l load, bytes int64) (figures, error) {
	var got figures
	err := s.isolated(ctx, b, func(ctx context.Context) (err error) {
		if l.records > 0 {
			got, err = s.bulk(ctx, b, l, bytes)
		} else {
			got, err = s.fixedRate(ctx, b, l)
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("load %s: %w", l.name, err)
	}
	named := figures{}
	for key, v := range got {
		named[key+"/"+l.name] = v
	}
	return named, nil
}

func (s *suite) fixedRate(ctx context.Context, b *broker, l load) (figures, error) {
	_, received, cores, err := b.atRate(ctx, ratePartitions, offeredFor(3*s.round, sustainedRate, l.bytes))
	if err != nil {
		return nil, err
	}
	return figures{"cores": cores, "e2e-p50": percentile(received, 50), "e2e-p95": percentile(received, 95),
		"e2e-p99": percentile(received, 99)}, nil
}

func (s *suite) bulk(ctx context.Context, b *broker, l load, bytes int64) (figures, error) {
	if l.small {
		bytes /= 2
	}
	f, err := newBulkLoad(ctx, b, l, bytes)
	if err != nil {
		return nil, err
	}
	defer f.close()
	written, counted := diskWritten(s.root)
	read, err := b.diskRead()
	if err != nil {
		return nil, err
	}
	begin := time.Now()
	_, cpu, err := b.timed(func() error { return f.run(ctx) })
	if err != nil {
		return nil, err
	}
	mb := float64(f.bytes()) / 1e6
	got := figures{"produce": mb / f.elapsed.Seconds()}
	switch {
	case l.small:
		got["small-p50"], got["small-p99"] = percentile(f.smallAcks, 50), percentile(f.smallAcks, 99)
	case l.consumers > 0:
		after, err := b.diskRead()
		got["disk-read"], got["lag"] = float64(after-read)/1e6, float64(f.lag)/1e6
		return got, err
	default:
		if err := bare.Flush(s.root); err != nil {
			return nil, err
		}
		got["synced"], got["CPU"], got["ack-p99"] = mb/time.Since(begin).Seconds(), cpu.Seconds()/mb*1e3, percentile(f.acks, 99)
		if after, ok := diskWritten(s.root); ok && counted {
			got["disk-written"] = float64(after-written) / 1e6 / mb
		}
	}
	return got, nil
}
