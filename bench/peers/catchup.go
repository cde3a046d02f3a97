//go:build linux

package main

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/bench/internal/harness"
)

// catchUp writes a backlog, drops it from the page cache, and has one consumer read all partitions from their start.
// disk-read shows how much of it came from the disk.
func (s *suite) catchUp(ctx context.Context, b *broker, l load, bytes int64) (figures, error) {
	f, err := newBulkLoad(ctx, b, l, 0, bytes)
	if err != nil {
		return nil, err
	}
	defer f.close()
	if err := f.run(ctx); err != nil {
		return nil, err
	}
	if err := bare.Flush(s.root); err != nil {
		return nil, err
	}
	if err := dropSegments(b.Dir, f.topic); err != nil {
		return nil, err
	}
	conn, err := f.dial(b.Addr)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, f.close)()
	c := &consumer{Consumer: harness.NewConsumer(f.topic, 0, l.partitions, 1<<20), conn: conn}
	c.UseSession()
	before, err := b.DiskRead()
	if err != nil {
		return nil, err
	}
	elapsed, cpu, err := harness.Timed(b.nodes, func() error { return c.run(f.total * f.requestRecords()) })
	if err != nil {
		return nil, err
	}
	after, err := b.DiskRead()
	mb := float64(f.bytes()) / 1e6
	return figures{"consume": mb / elapsed.Seconds(), "CPU": cpu.Seconds() / mb * 1e3, "disk-read": float64(after-before) / 1e6}, err
}

// dropSegments drops a topic's segments from the page cache. Both brokers name them as Kafka does.
func dropSegments(dir, topic string) error {
	var segments []string
	for _, pattern := range []string{"%s/%s-*/*.log", "%s/*/%s-*/*.log"} { // the data directory may be inside dir
		found, err := filepath.Glob(fmt.Sprintf(pattern, dir, topic))
		if err != nil {
			return err
		}
		segments = append(segments, found...)
	}
	if len(segments) == 0 {
		return fmt.Errorf("%s has no segments of topic %s", dir, topic)
	}
	for _, name := range segments {
		if _, err := bare.Drop(name); err != nil {
			return err
		}
	}
	return nil
}
