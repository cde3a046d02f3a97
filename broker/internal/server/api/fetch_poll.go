package api

import (
	"context"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/tier"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// repeatedErrorDelay delays a response whose only errors the client has already seen. Otherwise a client that cannot
// find the leader would retry thousands of times a second, just when a broker has failed.
const repeatedErrorDelay = 100 * time.Millisecond

// poll reads until there are enough bytes, an error occurs, or the deadline passes.
func (f *pendingFetch) poll(ctx context.Context) error {
	until := time.Now().Add(repeatedErrorDelay)
	f.refreshACLs()
	for {
		repeat := f.read()
		if f.mayLead {
			f.awaitLeadership(ctx)
			continue
		}
		if len(f.unsettled) > 0 {
			if err := f.awaitSettled(ctx); err != nil {
				return err
			}
			continue
		}
		if len(f.outOfRange) > 0 {
			f.confirmOutOfRange(ctx)
			continue
		}
		if f.remote.lacking > 0 && f.spans.bytes == 0 {
			if err := f.awaitRemoteMemory(ctx); err != nil {
				return err
			}
			continue
		}
		left := time.Until(f.deadline)
		if repeat {
			left = min(left, time.Until(until))
		}
		if f.noWait || f.spans.bytes+f.unread >= f.minBytes() || f.remote.held > 0 && !f.remote.pending || left <= 0 {
			return nil
		}
		retry := f.remote.pending && left > tier.RetryInterval
		if retry {
			left = tier.RetryInterval
		}
		more, err := f.wait(ctx, left)
		if err != nil {
			return err
		}
		select {
		case <-f.s.Draining:
		default:
			more = more || retry
		}
		if repeat := f.refreshACLs(); !more && !repeat { // new ACLs may forbid what was read
			if f.ahead {
				f.read() // redirects the consumer to the leader
			}
			return nil
		}
	}
}

func (f *pendingFetch) minBytes() int { return min(int(f.req.MinBytes), f.maxBytes) }

// awaitLeadership waits briefly for the partitions that this broker is about to lead.
func (f *pendingFetch) awaitLeadership(ctx context.Context) {
	f.mayLead, f.awaited, f.noWait = false, true, false
	f.pause()
	defer f.resume()
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	f.s.metadata.catchUp(ctx)
	_ = f.s.Topics.Until(ctx, func() bool {
		return !slices.ContainsFunc(f.set.topics, func(t wire.FetchRequestTopic) bool {
			return slices.ContainsFunc(t.Partitions, func(in wire.FetchRequestPartition) bool {
				topic, _, err := f.s.metadata.leaderPartition(t.Name, t.TopicID, f.version >= 13, in.PartitionIndex,
					batch.Epoch(max(in.CurrentLeaderEpoch, -1)))
				return err != nil && f.s.metadata.mayLeadSoon(topic, in.PartitionIndex)
			})
		})
	})
}

// checkOutOfRange returns the error that replaces OFFSET_OUT_OF_RANGE while this broker may be stale, or nil.
func (f *pendingFetch) checkOutOfRange(t *wire.FetchRequestTopic, in *wire.FetchRequestPartition) error {
	topic, p, role, err := f.partition(t, in)
	if err == nil {
		err = f.s.checkCurrent(p)
	}
	if err != nil || !role.Leads() || len(role.Replicas) <= 1 || f.confirmed {
		return err
	}
	if !f.asked {
		f.outOfRange = append(f.outOfRange, leadership{topic, in.PartitionIndex, role})
	}
	return partition.ErrDeposed
}

// confirmOutOfRange finds out whether this broker still leads the partitions whose fetch offsets it does not have.
func (f *pendingFetch) confirmOutOfRange(ctx context.Context) {
	f.pause()
	defer f.resume()
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	f.asked, f.confirmed, f.noWait = true, f.s.metadata.confirmLeaderships(ctx, f.outOfRange...), false
}

// wait waits until a partition has new records. more is false on timeout or shutdown, and if the fetch gives way.
func (f *pendingFetch) wait(ctx context.Context, left time.Duration) (more bool, err error) {
	defer f.session.waiter.unwatchAll()
	if !f.park() {
		return true, nil // a partition changed meanwhile
	}
	var idleChanged <-chan struct{}
	if f.fetchSession != nil {
		idleChanged = f.fetchSession.reader.C
	}
	f.pause()
	more, err = f.session.waiter.wait(ctx, left, idleChanged, f.s.Draining, f.memory.lease.Park(f.holder))
	f.resume()
	if f.memory.lease.Unpark() {
		if f.noWait = true; !more && err == nil { // otherwise it responds after one more read
			f.gaveWay(f.deadline)
		}
	}
	return more, err
}

// park registers for each partition's high watermark to advance. It returns false if one already has.
func (f *pendingFetch) park() bool {
	for i := range f.set.topics {
		t := &f.set.topics[i]
		for j := range t.Partitions {
			if f.resp.Topics[i].Partitions[j].ErrorCode != wire.CodeNone {
				continue // an error that the client has seen
			}
			_, p, _, err := f.partition(t, &t.Partitions[j])
			if err != nil || !f.session.waiter.watch(p, batch.Offset(f.resp.Topics[i].Partitions[j].HighWatermark)) {
				return false
			}
		}
	}
	return true
}
