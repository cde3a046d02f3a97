//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/bench/internal/harness"
)

// suite is one run: its brokers and their results so far.
type suite struct {
	*plan
	root    string
	errs    io.Writer // for progress
	began   time.Time
	brokers []*broker
	got     results
}

// broker is a running side with its client.
type broker struct {
	*side
	*harness.Process // the first of nodes
	nodes            []*harness.Process
	d                driver
	topics           []string // created and not yet deleted
	topicSettings    []string // of every topic, as name=value
	warm             bool
}

// start starts a side for the whole run, and records the time until it has acknowledged its first record. After an error
// too, the caller must call stop.
func (s *suite) start(ctx context.Context, x *side) error {
	commands, err := x.commands()
	if err != nil {
		return err
	}
	nodes, err := harness.StartAll(slices.Repeat([]string{s.root}, len(commands)), commands, s.certs)
	if err != nil {
		return err
	}

	begin := time.Now() // excludes formatting Kafka's directory
	b := &broker{side: x, Process: nodes[0], nodes: nodes, d: x.open(nodes[0].Addr)}
	s.brokers = append(s.brokers, b)
	if err := b.Await(ctx, func() error { return b.d.create(ctx, "first", 1) }); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	_, _, err = b.d.offer(ctx, "first", harness.FixedRate{Rate: rate, Records: 1, Values: [][]byte{make([]byte, recordBytes)}})
	if err == nil {
		s.note(0, x.name, figures{"start/all": time.Since(begin).Seconds()})
	}
	return err
}

// stop kills the matching brokers, and removes their data.
func (s *suite) stop(match func(*side) bool) (err error) {
	s.brokers = slices.DeleteFunc(s.brokers, func(b *broker) bool {
		if match(b.side) {
			b.d.close()
			err = errors.Join(err, harness.Each(b.nodes, (*harness.Process).Stop))
		}
		return match(b.side)
	})
	return err
}

// broker returns the running side with the given name, or nil.
func (s *suite) broker(name string) *broker {
	if i := slices.IndexFunc(s.brokers, func(b *broker) bool { return b.name == name }); i >= 0 {
		return s.brokers[i]
	}
	return nil
}

// interleaved returns the sides in the order of a round. Each round starts with a different one.
func interleaved[T any](sides []T, round int) []T {
	first := round % len(sides)
	return slices.Concat(sides[first:], sides[:first])
}

// isolated runs work as prepared does, and then deletes the topics that it has created.
func (s *suite) isolated(ctx context.Context, b *broker, work func(context.Context) error) error {
	return s.prepared(ctx, b, func(ctx context.Context) error {
		if err := work(ctx); err != nil {
			return err
		}
		return b.deleteTopics(ctx)
	})
}

// prepared runs work on a quiet disk.
func (s *suite) prepared(ctx context.Context, b *broker, work func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute+40*s.round+time.Duration((s.bytes+s.burst)>>30)*time.Minute)
	defer cancel()
	err := bare.Flush(s.root)
	if err == nil {
		err = work(ctx)
	}
	if err != nil {
		return fmt.Errorf("%s: %w\n%s", b.name, err, b.Log.Tail(4<<10))
	}
	return nil
}

// lastTopic numbers the topics of all sides, because two sides can share a broker.
var lastTopic atomic.Int64

// topic creates a topic with a new name, which deleteTopics will delete.
func (b *broker) topic(ctx context.Context, partitions int, settings ...string) (string, error) {
	name := fmt.Sprint("load", lastTopic.Add(1))
	b.topics = append(b.topics, name)
	return name, b.d.create(ctx, name, partitions, slices.Concat(b.topicSettings, settings)...)
}

// deleteTopics returns when the broker has removed their segments, so that the removal is not part of the next
// measurement.
func (b *broker) deleteTopics(ctx context.Context) error {
	for _, name := range b.topics {
		if err := b.d.remove(ctx, name); err != nil {
			return err
		}
	}
	b.topics = nil
	return b.Await(ctx, func() error {
		const internalTopics = 32 << 20
		for _, node := range b.nodes {
			if left := segmentBytes(node.Dir); left > internalTopics {
				return fmt.Errorf("%d MiB of segments are left after their topics were deleted", left>>20)
			}
		}
		return nil
	})
}

// atRate produces at a fixed rate to a new topic while a consumer reads it. It returns the cores that the broker used
// and the latencies, without the first tenth, during which the clients connect.
func (b *broker) atRate(ctx context.Context, partitions int, o harness.FixedRate) (acks, received []time.Duration, cores float64, err error) {
	topic, err := b.topic(ctx, partitions)
	if err != nil {
		return nil, nil, 0, err
	}
	elapsed, cpu, err := harness.Timed(b.nodes, func() (err error) {
		acks, received, err = b.d.offer(ctx, topic, o)
		return err
	})
	if err != nil {
		return nil, nil, 0, err
	}
	return acks[len(acks)/10:], received[len(received)/10:], cpu.Seconds() / elapsed.Seconds(), nil
}

// percentile sorts the latencies and returns the p-th percentile in µs.
func percentile(all []time.Duration, p float64) float64 {
	slices.Sort(all)
	return float64(all[int(float64(len(all))*p/100)].Nanoseconds()) / 1e3
}
