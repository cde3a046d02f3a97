package txn

import (
	"errors"
	"fmt"
	"time"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/engine/batch"
)

// holderHeader is the record header that names an ID's holder, so that Reclaim tells users apart after a restart too.
const holderHeader = "holder"

// load reads the latest record of each ID.
func (c *Coordinator) load() error {
	err := eachRecord(c.opts.Log.Replay, func(id string, m *Meta, r batch.Record) {
		delete(c.txns, id)
		delete(c.idle, id)
		if m == nil {
			return
		}
		t := Load(c.opts.Limits, time.Now(), *m)
		for _, h := range r.Headers() {
			if string(h.Key) == holderHeader {
				t.holder = string(h.Value)
			}
		}
		if t.idle() && !c.opts.Restored {
			c.idle[id] = c.newIdleID(id, t)
		} else {
			c.addEntry(id, t)
		}
	})
	if err != nil {
		return fmt.Errorf("transaction state: %w", err)
	}
	for id, d := range c.idle {
		c.opts.Budget.Set(memory.TransactionalIDs, new(memory.Charge), d.holder.Value(), bytesOfID(id))
	}
	return nil
}

// recordVisitor receives a decoded record. m is nil for a tombstone.
type recordVisitor func(id string, m *Meta, r batch.Record)

func eachRecord(replay func(func(batch.Batch) error) error, visit recordVisitor) error {
	return replay(func(b batch.Batch) error {
		if b.Control() {
			return nil
		}
		var bad error
		err := b.Each(func(r batch.Record) bool {
			if err := replayRecord(r, visit); err != nil {
				bad = fmt.Errorf("offset %d: %w", r.Offset, err)
			}
			return bad == nil
		})
		return errors.Join(err, bad)
	})
}

func replayRecord(r batch.Record, visit recordVisitor) error {
	id, ok, err := decodeKey(r.Key)
	switch {
	case err != nil || !ok:
		return err
	case r.Value == nil:
		visit(id, nil, r)
		return nil
	}
	m, err := decodeValue(r.Value)
	if err == nil {
		visit(id, &m, r)
	}
	return err
}
