package follow

import (
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// A copy that goes another way than its leader's log is brought back beside everything else: that waits for a checkpoint, and on a full disk for room.

// cutsAtOnce is how many copies are cut side by side. Each waits for a checkpoint, which serves all that do; after a failover there may be thousands.
const cutsAtOnce = 64

// longCut is how long a copy may take before somebody should know.
const longCut = 5 * time.Second

// cuts are the copies of a source that are to be brought back. The source's lock guards them.
type cuts struct {
	due   []*copied
	under map[*partition.Partition]*copied // a goroutine works on each of them, whether or not it is copied still
}

// parted says what brings a copy back to its leader's log; nil when it goes the same way.
func (s *source) parted(c *copied, epoch batch.Epoch, in *wire.FetchResponsePartition) func() error {
	start, reason := batch.Offset(in.LogStartOffset), "the fetch offset is outside the leader's log"
	switch {
	case in.Tags.DivergingEpoch != nil:
		d := partition.Diverged{Epoch: batch.Epoch(in.Tags.DivergingEpoch.Epoch), End: batch.Offset(in.Tags.DivergingEpoch.EndOffset)}
		if d.CanTruncate(c.Log(), start, engine.ReplicaOf(c.Log()).Cleaned()) {
			return func() error { return s.truncate(c, epoch, d) }
		}
		reason = "the log diverged from the leader's in a range that was deleted or compacted"
	case in.ErrorCode == wire.CodeNone && len(in.Records) > 0 && c.Blank():
		return func() error { return c.BeginInitialSync(epoch) } // then they are sent again: of thousands of copies that would be too much to keep
	case in.ErrorCode == wire.CodeNone && c.StartsWithin(in.Records):
		run, high := slices.Clone(in.Records), batch.Offset(in.HighWatermark) // the next answer takes their place
		return func() error {
			if err := c.Receive(epoch, run, nil); err != nil {
				return err
			}
			s.f.received.Add(uint64(len(run)))
			c.UpdateHighWatermark(epoch, high)
			return nil
		}
	case in.ErrorCode != wire.CodeOffsetOutOfRange:
		return nil
	}
	producers := []byte(in.Tags.Producers) // empty from a leader of an older release
	return func() error { return s.reset(c, epoch, start, producers, reason) }
}

// truncate removes the records that the leader does not have, and logs that.
func (s *source) truncate(c *copied, epoch batch.Epoch, d partition.Diverged) error {
	end, high := c.Log().EndOffset(), c.HighWatermark()
	if err := c.Truncate(epoch, d); err != nil || c.Log().EndOffset() == end {
		return err
	}
	reason := "the log diverged from the leader's"
	if c.Log().EndOffset() < high {
		reason = "the leader lacks committed records, as after an unclean election"
	}
	s.f.states.Change("truncated log", c.Log().Name(), reason, "epoch", epoch, "leader", s.leader,
		"old_end_offset", end, "end_offset", c.Log().EndOffset(), "old_high_watermark", high, "diverging_epoch", d.Epoch)
	return nil
}

// reset empties the log so that it starts at an offset, and logs that.
func (s *source) reset(c *copied, epoch batch.Epoch, at batch.Offset, producers []byte, reason string) error {
	start, end := c.Start(), c.Log().EndOffset()
	if err := c.Restart(epoch, at, producers); err != nil {
		return err
	}
	s.f.states.Change("reset log", c.Log().Name(), reason, "epoch", epoch, "leader", s.leader,
		"old_start_offset", start, "old_end_offset", end, "start_offset", at)
	return nil
}

// bringBack has a copy be worked on before it is asked about again. Callers hold mu.
func (s *source) bringBack(c *copied, back func() error) {
	c.back, c.pipelined, c.continuity, c.unflushed = back, false, partition.Continuity{}, nil
	s.cuts.due = append(s.cuts.due, c)
	s.cutMore()
}

// cutMore begins with those that are due. Callers hold mu.
func (s *source) cutMore() {
	for len(s.cuts.due) > 0 && len(s.cuts.under) < cutsAtOnce {
		c := s.cuts.due[0]
		if s.cuts.due = s.cuts.due[1:]; c.left {
			continue
		}
		s.cuts.under[c.Partition] = c
		s.f.wg.Go(func() { s.cut(c) })
	}
}

func (s *source) cut(c *copied) {
	hint := time.AfterFunc(longCut, func() {
		s.f.o.Logger.Warn("a partition is not copied until its log is cut, or begun, as its leader's is: that takes long, or waits for room on the disk",
			"partition", c.Log().Name(), "leader", s.leader, "for", longCut)
	})
	err := c.back()
	hint.Stop()
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.cuts.under, c.Partition)
	if c.anew = c.anew && err != nil; !c.anew {
		c.back = nil
	}
	switch {
	case c.left:
		if c.free != nil {
			c.free()
		}
	case err != nil:
		s.rest(c, err)
	default:
		s.asking = append(s.asking, c)
		c.reason, c.early, c.full = nil, 0, false
	}
	s.cutMore()
	s.wake()
}
