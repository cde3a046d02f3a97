//go:build linux

package main

import (
	"context"
	"fmt"
	"time"

	"github.com/streambus/streambus/internal/sleep"
)

// memory measures each broker's RSS at the end of a bulk load, and again after it has been idle. The topic exists until
// then, so that deleting it cannot be what frees the memory. The brokers are idle at the same time.
func (s *suite) memory(ctx context.Context, round int, l load) error {
	brokers := s.running(l, round)
	ended := make([]time.Time, len(brokers))
	for i, b := range brokers {
		err := s.prepared(ctx, b, func(ctx context.Context) error {
			_, err := s.bulk(ctx, b, l, s.bytes)
			return err
		})
		if err != nil {
			return fmt.Errorf("load %s: %w", l.name, err)
		}
		ended[i] = time.Now()
		if err := s.noteRSS(round, b, "RSS-loaded/"+l.name); err != nil {
			return err
		}
	}
	for i, b := range brokers {
		if s.idleTime == 0 {
			break
		}
		if err := sleep.For(ctx, time.Until(ended[i].Add(s.idleTime))); err != nil {
			return err
		}
		if err := s.noteRSS(round, b, "RSS-idle/"+l.name); err != nil {
			return err
		}
	}
	for _, b := range brokers {
		if err := b.deleteTopics(ctx); err != nil {
			return fmt.Errorf("load %s: %s: %w", l.name, b.name, err)
		}
	}
	return nil
}

// noteRSS records a broker's RSS in MB.
func (s *suite) noteRSS(round int, b *broker, key string) error {
	mib, err := b.MemoryMiB()
	if err != nil {
		return fmt.Errorf("%s: %w", b.name, err)
	}
	s.note(round, b.name, figures{key: mib * (1 << 20) / 1e6})
	return nil
}
