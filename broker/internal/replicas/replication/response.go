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
	c.departures.answered(c.answered, response)
	for i := range response.Topics {
		t := &response.Topics[i]
		for j := range t.Partitions {
			r, in := c.replicas[decisions.Partition{Topic: meta.UUID(t.TopicID), Index: t.Partitions[j].PartitionIndex}], &t.Partitions[j]
			if r == nil || r.realign != nil {
				continue
			}
			epoch := r.Role().Epoch
			if in.Tags == nil || in.Tags.CurrentLeader == nil || batch.Epoch(in.Tags.CurrentLeader.LeaderEpoch) != epoch {
				continue // F2: the response is from an older leader epoch, and a new fetch follows
			}
			r.leaderHigh = max(r.leaderHigh, batch.Offset(in.HighWatermark))
			if in.ErrorCode == wire.CodeOffsetOutOfRange && !partition.MustRestart(r.log, batch.Offset(in.LogStartOffset)) {
				continue // the log has grown since that fetch, and the next one reports it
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
	c.AcknowledgeFlushed(now)
	return nil
}

// rewind makes the leader send from this log's end again, after a response that does not continue the log (F4). A
// partition that is backing off does so when its backoff ends.
func (c *Core) rewind(now time.Time, r *replica) {
	if r.pipelined = false; !now.Before(r.delayedUntil) {
		c.pending = append(c.pending, r)
	}
}

// handlePartition applies one partition's records, high watermark and log start offset.
func (c *Core) handlePartition(now time.Time, r *replica, epoch batch.Epoch, in *wire.FetchResponsePartition, buf partition.Buffer) {
	c.trackStorageErrors(now, r, epoch, in.ErrorCode == wire.CodeKafkaStorageError)
	err := c.receive(now, r, epoch, in, buf)
	if errors.Is(err, engine.ErrFull) { // deleting what the leader has deleted may be the only way to free space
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
		if start > r.start && len(in.Records) == 0 { // report the new log start offset soon: DeleteRecords waits for it
			r.delayedUntil, r.rate = now.Add(trimDelay), -1
			c.delayed = append(c.delayed, r)
		}
	}
	r.lastErr, r.notReadyBackoff = nil, 0
}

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
	r.full, r.delayedUntil = false, time.Time{} // ends any backoff
	c.received.Add(uint64(len(in.Records)))
	r.pipelined = true
	r.continuity.Appended(batch.Offset(in.Tags.Covers.Next))
	c.awaitFlush(r, r.log.EndOffset())
	if r.backlog == 0 {
		r.backlog = max(batch.Offset(in.HighWatermark), 1)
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
	if errors.Is(err, errLeaderNotReady) { // clients are waiting for this
		r.notReadyBackoff = backoff.Next(r.notReadyBackoff, initialBackoff, delay)
		delay, r.firstFetch = r.notReadyBackoff, 0
	}
	r.delayedUntil, r.rate, r.pipelined = now.Add(delay), -1, false
	c.pending = slices.DeleteFunc(c.pending, func(x *replica) bool { return x == r })
	if exhausted && !r.full && r.realign == nil {
		r.full = true
		c.pending = append(c.pending, r) // immediately: producers wait for this replica until the leader knows
	} else {
		c.delayed = append(c.delayed, r)
	}
	// the text includes the free space, which changes
	full := errors.Is(err, engine.ErrFull) && errors.Is(r.lastErr, engine.ErrFull)
	if r.lastErr == nil || r.lastErr.Error() != err.Error() && !full {
		level := c.Logger.Debug
		if errors.Is(err, engine.ErrCorrupt) || errors.Is(err, engine.ErrFull) || errors.Is(err, fs.ErrPermission) {
			level = c.Logger.Warn
		}
		level("cannot replicate partition; backing off", "partition", r.Name(), "leader", c.leader, "err", err)
	}
	r.lastErr = err
}
