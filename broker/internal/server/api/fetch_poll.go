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

// pollState is the next step of a consumer's fetch. A fetch begins in pollRead, and each read replaces the whole response.
// The first row that applies gives the next state:
//
//	state                  condition                                                     next state
//	pollRead               an error may be due to this broker's stale metadata           pollAwaitLeadership
//	                       a new leader's high watermark may be stale                    pollAwaitHighWatermark
//	                       a fetch offset is out of range                                pollConfirmLeadership
//	                       no records were read, and some lack memory                    pollAwaitMemory
//	                       the response is complete, or the time is up                   pollDone
//	                       otherwise                                                     pollAwaitRecords
//	pollAwaitLeadership    always                                                        pollRead
//	pollAwaitHighWatermark always                                                        pollRead
//	pollConfirmLeadership  always                                                        pollRead
//	pollAwaitMemory        always                                                        pollRead
//	pollAwaitRecords       a partition or the ACLs changed, or a remote read is retried  pollRead
//	                       the consumer is ahead of this follower                        pollRedirect
//	                       otherwise (timeout, shutdown or preemption)                   pollDone
//	pollRedirect           always                                                        pollDone
//
// A fetch enters pollAwaitLeadership and pollConfirmLeadership at most once each, and spends at most highWatermarkWait in
// pollAwaitHighWatermark. The client's MaxWaitMs limits only pollAwaitRecords.
type pollState uint8

const (
	pollRead pollState = iota
	pollAwaitLeadership
	pollAwaitHighWatermark
	pollConfirmLeadership
	pollAwaitMemory
	pollAwaitRecords
	pollRedirect
	pollDone
)

// leadershipWait is the progress of a fetch's only wait for partitions that this broker is about to lead.
type leadershipWait uint8

const (
	leadershipWaitUnneeded leadershipWait = iota
	leadershipWaitDue
	leadershipWaitOver
)

// confirmation is the result of asking the other brokers whether this one still leads a fetch's partitions.
type confirmation uint8

const (
	confirmationNotAsked confirmation = iota
	confirmationSucceeded
	// confirmationFailed means that a broker knows of a newer leader, or did not respond.
	confirmationFailed
)

// repeatedErrorDelay delays a response whose only errors the client has already seen. Otherwise a client that cannot
// find the leader would retry thousands of times a second, just when a broker has failed.
const repeatedErrorDelay = 100 * time.Millisecond

// poll reads until the response has enough bytes or a new error, or the deadline passes. It fails if ctx ends, or if the
// fetch cannot get memory.
func (f *pendingFetch) poll(ctx context.Context) (err error) {
	repeatedErrorDeadline := time.Now().Add(repeatedErrorDelay)
	f.refreshACLs()

	var left time.Duration
	for state := pollRead; state != pollDone && err == nil; {
		switch state {
		case pollRead:
			repeatsError := f.read()
			left = time.Until(f.deadline)
			if repeatsError {
				left = min(left, time.Until(repeatedErrorDeadline))
			}
			state = f.stateAfterRead(left)

		case pollAwaitLeadership:
			f.awaitLeadership(ctx)
			state = f.startOver()

		case pollAwaitHighWatermark:
			err = f.awaitHighWatermarks(ctx)
			state = f.startOver()

		case pollConfirmLeadership:
			f.confirmOutOfRange(ctx)
			state = f.startOver()

		case pollAwaitMemory:
			err = f.awaitHeap(ctx)
			state = pollRead

		case pollAwaitRecords:
			state, err = f.awaitRecords(ctx, left)

		case pollRedirect:
			// If the deadline has passed, preferredReplica now sends the consumer to the leader.
			f.read()
			state = pollDone
		}
	}
	return err
}

// stateAfterRead decides what follows a read. left is how much longer the fetch may wait for records.
func (f *pendingFetch) stateAfterRead(left time.Duration) pollState {
	switch {
	case f.leadershipWait == leadershipWaitDue:
		return pollAwaitLeadership
	case len(f.staleHighWatermarks) > 0:
		return pollAwaitHighWatermark
	case len(f.outOfRange) > 0:
		return pollConfirmLeadership
	case f.heap.lacking > 0 && f.spans.bytes == 0:
		return pollAwaitMemory
	case f.noWait || left <= 0 || f.spans.bytes+f.unread >= f.minBytes():
		return pollDone
	case f.heap.held > 0 && !f.downloading:
		// The response holds memory for its records, and no download is under way that would add to them.
		return pollDone
	}
	return pollAwaitRecords
}

// startOver returns pollRead after a step that may have cured the last read's errors. Only the errors that the next read
// still finds are a reason to respond at once.
func (f *pendingFetch) startOver() pollState {
	f.noWait = false
	return pollRead
}

// awaitRecords is the long poll. It waits for at most left, and returns the next state.
func (f *pendingFetch) awaitRecords(ctx context.Context, left time.Duration) (pollState, error) {
	retryRemote := f.downloading && left > tier.RetryInterval
	if retryRemote {
		left = tier.RetryInterval
	}
	changed, err := f.wait(ctx, left)
	if err != nil {
		return pollDone, err
	}

	// New ACLs may forbid what the fetch has read, so it must read again even after a timeout.
	retryRemote = retryRemote && !draining(f.s)
	aclsChanged := f.refreshACLs()
	switch {
	case changed || retryRemote || aclsChanged:
		return pollRead, nil
	case f.ahead:
		return pollRedirect, nil
	}
	return pollDone, nil
}

func (f *pendingFetch) minBytes() int { return min(int(f.req.MinBytes), f.maxBytes) }

// awaitLeadership waits briefly for the partitions that this broker is about to lead.
func (f *pendingFetch) awaitLeadership(ctx context.Context) {
	f.leadershipWait = leadershipWaitOver
	f.pause()
	defer f.resume()
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()

	// The client may have seen newer metadata than this broker. If the wait times out, the next read reports the error.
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

// checkOutOfRange returns the error that replaces OFFSET_OUT_OF_RANGE while this broker may be a deposed leader, or nil.
// That code makes the consumer reset its position, so the leader of a replicated partition sends it only after
// confirmOutOfRange has succeeded.
func (f *pendingFetch) checkOutOfRange(t *wire.FetchRequestTopic, in *wire.FetchRequestPartition) error {
	topic, p, role, err := f.partition(t, in)
	if err == nil {
		err = f.s.checkCurrent(p)
	}
	if err != nil || !role.Leads() || len(role.Replicas) <= 1 || f.confirmation == confirmationSucceeded {
		return err
	}

	if f.confirmation == confirmationNotAsked {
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

	f.confirmation = confirmationFailed
	if f.s.metadata.confirmLeaderships(ctx, f.outOfRange...) {
		f.confirmation = confirmationSucceeded
	}
}

// wait waits until a partition has new records. more is false on timeout or shutdown, and if the fetch is preempted.
func (f *pendingFetch) wait(ctx context.Context, left time.Duration) (more bool, err error) {
	defer f.session.waiter.unwatchAll()
	if !f.watchPartitions() {
		// A partition has changed since the read.
		return true, nil
	}

	// The session watches its idle partitions, which this fetch has not read.
	var idleChanged <-chan struct{}
	if f.fetchSession != nil {
		idleChanged = f.fetchSession.reader.C
	}
	f.pause()
	more, err = f.session.waiter.wait(ctx, left, idleChanged, f.s.Draining, f.memory.lease.Park(f.holder))
	f.resume()

	// Other requests may have claimed the fetch's memory meanwhile. The fetch then responds now, or after one more read
	// if it has also been woken.
	if f.memory.lease.Unpark() {
		f.noWait = true
		if !more && err == nil {
			f.notePreempted(f.deadline)
		}
	}
	return more, err
}

// watchPartitions asks each partition to wake the fetch when its high watermark advances. It returns false if one already
// has, or if this broker no longer serves the partition.
func (f *pendingFetch) watchPartitions() bool {
	for i := range f.set.topics {
		t := &f.set.topics[i]
		for j := range t.Partitions {
			// The client has already seen this error, or the fetch would not wait.
			if f.resp.Topics[i].Partitions[j].ErrorCode != wire.CodeNone {
				continue
			}
			_, p, _, err := f.partition(t, &t.Partitions[j])
			if err != nil || !f.session.waiter.watch(p, batch.Offset(f.resp.Topics[i].Partitions[j].HighWatermark)) {
				return false
			}
		}
	}
	return true
}
