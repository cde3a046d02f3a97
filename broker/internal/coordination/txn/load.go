package txn

import (
	"errors"
	"fmt"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// load reads the latest record of each ID.
func (c *Coordinator) load() error {
	last, err := Replay(c.opts.Log.Replay)
	if err != nil {
		return fmt.Errorf("transaction state: %w", err)
	}
	now := time.Now()
	for id, m := range last {
		c.txns[id] = &entry{id: id, t: Load(c.opts.Limits, now, m), waiting: map[Ticket]func(any){}}
	}
	return nil
}

// Replay returns the state stored in one partition: the latest record of a key wins, and a tombstone removes it. It
// fails if replay fails or a record is malformed.
func Replay(replay func(func(batch.Batch) error) error) (map[string]Meta, error) {
	last := map[string]Meta{}
	err := replay(func(b batch.Batch) error {
		if b.Control() {
			return nil
		}
		var bad error
		err := b.Each(func(r batch.Record) bool {
			if err := replayRecord(last, r); err != nil {
				bad = fmt.Errorf("offset %d: %w", r.Offset, err)
			}
			return bad == nil
		})
		return errors.Join(err, bad)
	})
	return last, err
}

func replayRecord(last map[string]Meta, r batch.Record) error {
	id, ok, err := decodeKey(r.Key)
	switch {
	case err != nil || !ok:
		return err
	case r.Value == nil:
		delete(last, id)
		return nil
	}
	m, err := decodeValue(r.Value)
	if err == nil {
		last[id] = m
	}
	return err
}
