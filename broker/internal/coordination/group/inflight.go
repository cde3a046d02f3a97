package group

import (
	"slices"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
)

// writeInFlight calls write to append a group's offsets, and calls commit under o.mu once they are durable. It records
// the offsets as in flight before the append, because a later tombstone would follow them in the log and its writer
// must know about them. w and the errors are as for write.
func (o *Offsets) writeInFlight(group string, rows []stored, w partition.Waiter, write func(apply func(error)) error, commit func()) error {
	o.mu.Lock()
	o.cache.getOrCreate(group).addInFlight(rows)
	o.cache.index(group, rows)
	o.mu.Unlock()
	finish := func(err error) {
		o.mu.Lock()
		defer o.mu.Unlock()
		g := o.cache.getOrCreate(group)
		if g.removeInFlight(rows); err == nil {
			commit()
		} else {
			failed := make([]TopicPartition, len(rows))
			for i, s := range rows {
				failed[i] = s.TopicPartition
			}
			o.cache.unindex(group, g, slices.Values(failed))
		}
		o.cache.removeIfEmpty(group, g)
	}
	err := write(func(err error) {
		finish(err)
		w.Done(err)
	})
	if err != nil {
		finish(err)
	}
	return err
}

// addInFlight records offsets that are about to be appended.
func (g *groupOffsets) addInFlight(rows []stored) {
	for _, s := range rows {
		g.inFlight[s.TopicPartition] = append(g.inFlight[s.TopicPartition], s.Committed)
	}
}

// removeInFlight undoes addInFlight once the append has succeeded or failed.
func (g *groupOffsets) removeInFlight(rows []stored) {
	for _, s := range rows {
		all := g.inFlight[s.TopicPartition]
		at := slices.Index(all, s.Committed)
		if all = slices.Delete(all, at, at+1); len(all) == 0 {
			delete(g.inFlight, s.TopicPartition)
		} else {
			g.inFlight[s.TopicPartition] = all
		}
	}
}
