package fault

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/streambus/streambus/internal/text"
)

// corruptDisks stops the targets and corrupts their logs. A killed broker would rewrite its newest records from its
// commit log, so it stops them gracefully.
func (s *activeFault) corruptDisks(ctx context.Context) error {
	if err := s.shutDown(ctx); err != nil {
		return err
	}
	total := 0
	for _, addr := range s.targets.addrs() {
		logs, err := s.engine.Control.Corrupt(addr, s.fault.Metadata)
		if err != nil {
			return err
		}
		if logs == 0 {
			return fmt.Errorf("%s has no records yet; begin the fault later", addr)
		}
		total += logs
	}
	s.evidence = "a bit was flipped in " + text.Plural(total, "log")
	return nil
}

// snapshotDisks takes the snapshots to which rollBackDisks returns.
func (s *activeFault) snapshotDisks(ctx context.Context) error {
	c := s.engine.Control
	if c == nil {
		return errors.New("this run does not control the brokers' disks")
	}
	s.snapshots = map[string]func(context.Context) error{}
	var mu sync.Mutex
	return each(s.targets.addrs(), func(addr string) error {
		rollBack, err := c.Snapshot(ctx, addr)
		if err == nil {
			mu.Lock()
			s.snapshots[addr] = rollBack
			mu.Unlock()
		}
		return err
	})
}

// rollBackDisks runs concurrently, because each broker's restart may wait for the others.
func (s *activeFault) rollBackDisks(ctx context.Context) (detail string, err error) {
	err = each(slices.Collect(maps.Keys(s.snapshots)), func(addr string) error { return s.snapshots[addr](ctx) })
	if err != nil {
		return "", err
	}
	return "its data directory was replaced by the snapshot", nil
}
