package replication

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/internal/backoff"
	"github.com/streambus/streambus/wire"
)

// HandleResponse applies the response to the oldest outstanding fetch, whose records are in buf. After an error the
// shell must close the connection.
func (c *Core) HandleResponse(now time.Time, response *wire.FetchResponse, buf partition.Buffer) error {
	if response.ErrorCode != wire.CodeNone {
		return fmt.Errorf("leader returned %v", response.ErrorCode)
	}
	c.inFlight--
	c.answered++
	c.departures.expire(c.answered, response)

	for i := range response.Topics {
		t := &response.Topics[i]
		for j := range t.Partitions {
			in := &t.Partitions[j]
			r := c.replicas[decisions.Partition{Topic: meta.UUID(t.TopicID), Index: in.PartitionIndex}]
			if r == nil || r.realign != nil {
				continue
			}

			// Discard a response from an older leader epoch (F2). A fetch in the current epoch follows.
			epoch := r.Role().Epoch
			if in.Tags == nil || in.Tags.CurrentLeader == nil || batch.Epoch(in.Tags.CurrentLeader.LeaderEpoch) != epoch {
				continue
			}
			r.leaderHigh = max(r.leaderHigh, batch.Offset(in.HighWatermark))

			// This error is outdated if the log has grown since that fetch. The next fetch reports the new end.
			if in.ErrorCode == wire.CodeOffsetOutOfRange && !partition.MustRestart(r.log, batch.Offset(in.LogStartOffset)) {
				continue
			}
			if !r.continuity.Continues(batch.Offset(in.Tags.Covers.From), r.log.EndOffset()) {
				c.rewind(now, r)
				continue
			}

			if realign := c.realignmentFor(r, epoch, in); realign != nil {
				c.scheduleRealignment(r, realign)
				continue
			}
			c.handlePartition(now, r, epoch, in, buf)
		}
	}

	// This also registers for the flush of what was just appended.
	c.AcknowledgeFlushed(now)
	return nil
}

// rewind makes the leader send from this log's end again, after a response that does not continue the log (F4). A
// partition that is backing off does so when its backoff ends.
func (c *Core) rewind(now time.Time, r *replica) {
	r.pipelined = false
	if !now.Before(r.delayedUntil) {
		c.pending = append(c.pending, r)
	}
}

// handlePartition applies one partition's records, high watermark and log start offset.
func (c *Core) handlePartition(now time.Time, r *replica, epoch batch.Epoch, in *wire.FetchResponsePartition, buf partition.Buffer) {
	c.trackStorageErrors(now, r, epoch, in.ErrorCode == wire.CodeKafkaStorageError)
	err := c.receive(now, r, epoch, in, buf)
	// On a full disk, deleting what the leader has deleted may be the only way to free space.
	if errors.Is(err, engine.ErrFull) {
		r.trim(epoch, batch.Offset(in.LogStartOffset))
	}
	if err != nil {
		c.backOff(now, r, err)
		return
	}

	if in.HighWatermark >= 0 {
		r.UpdateHighWatermark(epoch, batch.Offset(in.HighWatermark), batch.Offset(in.Tags.Replicated))
		start := batch.Offset(in.LogStartOffset)
		r.trim(epoch, start)
		// DeleteRecords waits until the follower reports its new log start offset. Without records there is no flush to
		// acknowledge, so schedule a fetch for when the trim should be done.
		if start > r.start && len(in.Records) == 0 {
			r.delayedUntil, r.rate = now.Add(trimDelay), -1
			c.delayed = append(c.delayed, r)
		}
	}
	r.lastErr, r.notReadyBackoff = nil, 0
}

// receive appends one partition's records, and schedules their acknowledgement. It also returns the leader's error.
func (c *Core) receive(now time.Time, r *replica, epoch batch.Epoch, in *wire.FetchResponsePartition, buf partition.Buffer) error {
	switch {
	case in.ErrorCode == wire.CodeNotLeaderOrFollower, in.ErrorCode == wire.CodeUnknownLeaderEpoch, in.ErrorCode == wire.CodeUnknownTopicID:
		return fmt.Errorf("%w: it returned %v", errLeaderNotReady, in.ErrorCode)
	case in.ErrorCode != wire.CodeNone:
		return fmt.Errorf("leader returned %v", in.ErrorCode)
	case len(in.Records) == 0:
		return nil
	}
	if err := r.Receive(epoch, in.Records, buf); err != nil {
		return err
	}

	// The append ends any backoff, and lets the leader send ahead of the acknowledgements.
	r.full = false
	r.delayedUntil = time.Time{}
	c.received.Add(uint64(len(in.Records)))
	r.pipelined = true
	r.continuity.Appended(batch.Offset(in.Tags.Covers.Next))
	c.awaitFlush(r, r.log.EndOffset(), now)
	r.owesReceipt = r.MayHold()
	c.receipts.owed = c.receipts.owed || r.owesReceipt

	// Settings.MoveRate applies only to the records that the leader had committed at this first response.
	if r.backlogEnd == 0 {
		r.backlogEnd = max(batch.Offset(in.HighWatermark), 1)
	}
	c.applyThrottle(now, r, len(in.Records))
	return nil
}

// trimDelay is roughly how long advancing a log start offset takes.
const trimDelay = 5 * time.Millisecond

// errLeaderNotReady reports that the metadata of the leader or of this broker is behind.
var errLeaderNotReady = errors.New("the leader has not applied its leadership yet")

// initialBackoff is the first backoff after errLeaderNotReady; it doubles from there.
const initialBackoff = 2 * time.Millisecond

// fullBackoff is the minimum backoff of a replica outside the ISR whose disk stays full. That may last for hours, and
// each retry costs the leader a read, for thousands of partitions.
const fullBackoff = 5 * time.Second

// backOff delays a replica after an error.
func (c *Core) backOff(now time.Time, r *replica, err error) {
	delay := c.Backoff
	exhausted := errors.Is(err, engine.ErrFull) || errors.Is(err, engine.ErrResourceExhausted)
	if exhausted && r.full && !c.inSync(r) {
		delay = max(delay, fullBackoff)
	}
	// Clients wait until the new leader's followers have fetched, so this backoff starts short.
	if errors.Is(err, errLeaderNotReady) {
		r.notReadyBackoff = backoff.Next(r.notReadyBackoff, initialBackoff, delay)
		delay = r.notReadyBackoff
		r.firstFetch = 0
	}
	r.delayedUntil = now.Add(delay)
	r.rate = -1
	r.pipelined = false

	c.pending = slices.DeleteFunc(c.pending, func(x *replica) bool { return x == r })
	if exhausted && !r.full && r.realign == nil {
		// Producers wait for this replica until the leader knows that it is full, so it fetches once without delay.
		r.full = true
		c.pending = append(c.pending, r)
	} else {
		c.delayed = append(c.delayed, r)
	}

	// Log an error only if it differs from the last. The text of ErrFull includes the free space, which changes.
	full := errors.Is(err, engine.ErrFull) && errors.Is(r.lastErr, engine.ErrFull)
	if r.lastErr == nil || (r.lastErr.Error() != err.Error() && !full) {
		level := c.Logger.Debug
		if errors.Is(err, engine.ErrCorrupt) || errors.Is(err, engine.ErrFull) || errors.Is(err, fs.ErrPermission) {
			level = c.Logger.Warn
		}
		level("cannot replicate partition; backing off", "partition", r.Name(), "leader", c.leader, "err", err)
	}
	r.lastErr = err
}
