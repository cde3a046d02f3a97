package api

import (
	"cmp"
	"errors"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/tier"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// read fills the response with the currently committed records. It reports whether the response repeats an error that
// the client has seen.
func (f *pendingFetch) read() (repeat bool) {
	if f.fetchSession != nil {
		f.set = f.fetchSession.fetchSet(f.req.SessionEpoch, f.began, f.aclVersion)
	}

	// Discard the results of the previous read. The memory that it has reserved stays reserved.
	f.spans.drop()
	clear(f.idle)
	f.idle = f.idle[:0]
	f.outOfRange = nil
	f.staleHighWatermarks = nil
	f.resetResponse(wire.CodeNone)
	f.ahead = false
	f.full = false
	f.listed = 0
	f.unread = 0
	f.downloading = false
	f.heap = heapRecords{reserved: f.heap.reserved}

	prefetched := false
	for i := range f.set.topics {
		t := &f.set.topics[i]
		denied := f.authorizeTopic(acl.Read, t.Name, t.TopicID, f.version >= 13)
		for j := range t.Partitions {
			out := &f.resp.Topics[i].Partitions[j]
			var span engine.Span
			var source *partition.Partition
			err := denied
			f.idle = append(f.idle, caughtUp{})
			if err == nil {
				span, source, err = f.readPartition(t, &t.Partitions[j], out)
			}
			if errors.Is(err, engine.ErrOffsetOutOfRange) {
				err = cmp.Or(f.checkOutOfRange(t, &t.Partitions[j]), err)
			}

			// A new error is sent at once. One that the client has already seen is delayed (repeatedErrorDelay).
			if err != nil {
				setFetchError(f.s, t, out, err)
				known := f.set.alreadySent(len(f.spans.all), out.ErrorCode)
				repeat = repeat || known
				f.noWait = f.noWait || !known
				if !known && f.leadershipWait == leadershipWaitUnneeded && mayBeStale(err) {
					f.leadershipWait = leadershipWaitDue
				}
			}

			// If this partition was read from the disk, the others probably will be too. The disk can read them all at once.
			f.spans.add(span, source)
			if span.Cold() && !prefetched {
				prefetched = true
				f.prefetch(i, j+1)
			}
		}
	}

	// A fetch without any partition has nothing to wait for.
	f.noWait = f.noWait || (len(f.spans.all) == 0 && !f.set.hasIdle)
	return repeat
}

// readPartition reads one partition. The response's first batch is sent whatever its size, or a consumer could never
// get past it; later batches only if they fit (KIP-74).
//
// A read_committed consumer reads up to the last stable offset, and gets the list of aborted transactions (KIP-98).
func (f *pendingFetch) readPartition(t *wire.FetchRequestTopic, in *wire.FetchRequestPartition,
	out *wire.FetchResponsePartition) (engine.Span, *partition.Partition, error) {
	topic, p, role, err := f.partition(t, in)
	if err != nil {
		return engine.Span{}, nil, err
	}
	if err := p.Err(); err != nil {
		return engine.Span{}, nil, err
	}
	// The leader sends its high watermark sooner to a follower that has consumers.
	if !role.Leads() {
		partition.Follower{Partition: p}.NoteConsumer()
	}

	// Report the partition's offsets, and find the upper bound of what this consumer may read.
	f.noteStaleHighWatermark(p)
	high, stable := p.Ends()
	out.HighWatermark, out.LastStableOffset, out.LogStartOffset = int64(high), int64(stable), int64(p.LogStart())
	upper := high
	if f.req.IsolationLevel == readCommitted {
		upper = stable
	}

	// A consumer at or beyond the end must not stay on an isolated broker, because a newer leader may have more records.
	from := batch.Offset(in.FetchOffset)
	switch {
	case from > high:
		err = f.s.checkCurrent(p)
	case from >= upper:
		err = f.s.checkTailable(p)
	}
	if err != nil {
		return engine.Span{}, nil, err
	}

	if id := f.preferredReplica(p, from, high); id != meta.NoBroker {
		f.noWait = true
		out.PreferredReadReplica = id
		return engine.Span{}, nil, nil
	}

	// The consumer has read everything, so its session may skip the partition until that changes.
	if from == high && out.LogStartOffset <= int64(from) {
		f.idle[len(f.idle)-1] = caughtUp{p, role}
		if f.req.IsolationLevel == readCommitted && from == upper {
			listAborted(nil, out)
		}
		return engine.Span{}, nil, nil
	}
	// The consumer must wait if its offset is above the last stable offset, or if this follower has yet to reach it. On a
	// leader, an offset above the high watermark goes on to the log, which decides whether it is out of range.
	if from > upper && (from <= high || !p.Role().Leads()) {
		return engine.Span{}, nil, nil
	}

	fits := max(min(int(in.PartitionMaxBytes), f.maxBytes-f.spans.bytes), 0)
	if f.full || (fits == 0 && f.spans.bytes > 0) {
		f.unread += fits
		return engine.Span{}, nil, nil
	}

	// The local log of a tiered partition may still have deleted records, because it is trimmed later.
	tiered := topic.Tier.Enabled
	if tiered && from < batch.Offset(out.LogStartOffset) {
		return engine.Span{}, nil, engine.ErrOffsetOutOfRange
	}

	// Read the local log. If that lacks the offset, tiered storage may have it, but only the leader reads the bucket.
	span, err := f.readLocal(topic, p, from, upper, fits, out)
	switch {
	case tiered && errors.Is(err, engine.ErrOffsetOutOfRange) && !p.Role().Leads():
		f.noWait = true
		out.PreferredReadReplica = p.Role().Leader
		return engine.Span{}, nil, nil
	case tiered && errors.Is(err, engine.ErrOffsetOutOfRange):
		return f.readRemote(topic, p, from, upper, fits, out)
	case err != nil:
		return engine.Span{}, nil, err
	}
	out.RecordsSize = span.Size()
	return span, p, nil
}

// partition returns a partition, and the role in which it may serve the consumer.
func (f *pendingFetch) partition(t *wire.FetchRequestTopic,
	in *wire.FetchRequestPartition) (*topics.Topic, *partition.Partition, *partition.Role, error) {
	topic, err := f.s.metadata.topic(t.Name, t.TopicID, f.version >= 13)
	if err != nil {
		return nil, nil, nil, err
	}
	p, err := topic.Partition(in.PartitionIndex)
	if err != nil {
		return nil, nil, nil, err
	}

	// As in Kafka, the epoch is checked before the leadership, so that a client with a newer epoch retries here.
	role := p.Role()
	if err := role.CheckEpoch(batch.Epoch(max(in.CurrentLeaderEpoch, -1))); err != nil {
		return nil, nil, nil, err
	}
	if !role.Leads() && !f.canServeAsFollower(p, batch.Offset(in.FetchOffset)) {
		return nil, nil, nil, partition.ErrNotLeader
	}
	return topic, p, role, nil
}

// readLocal reads from the local log. The span is empty if its first batch does not fit the response.
func (f *pendingFetch) readLocal(t *topics.Topic, p *partition.Partition, from, upper batch.Offset, fits int,
	out *wire.FetchResponsePartition) (engine.Span, error) {
	// Avoid reading a batch that is known not to fit.
	if f.spans.bytes > 0 {
		if size := p.Log().Oversized(from, upper, fits); size > 0 {
			f.leaveOut(size, fits)
			return engine.Span{}, nil
		}
	}

	got := visibleBatches{from: from}
	var err error
	if mayHaveEmptied(t, p) {
		got, err = readVisible(func(from batch.Offset, maxBytes int) (engine.Span, error) {
			return p.Read(from, upper, maxBytes)
		}, from, upper, fits)
	} else {
		got.Span, err = p.Read(from, upper, fits)
	}
	span := got.Span

	// A read also stops at the end of a segment or of what a cache holds, and waiting would not extend it. So a partition
	// with further records counts with its whole limit.
	if span.Size() > 0 && span.Next() < upper {
		f.unread += max(fits-span.Size(), 0)
	}

	switch {
	case err != nil:
		return engine.Span{}, err
	case span.Size() > fits && f.spans.bytes > 0:
		// Oversized is only a hint, and has missed this batch.
		f.leaveOut(span.Size(), fits)
		span.Release()
		return engine.Span{}, nil
	case got.copied > 0 && (f.heap.held >= maxHeapBytes || !f.reserveHeap(got.copied)):
		span.Release()
		return engine.Span{}, nil
	case f.req.IsolationLevel == readCommitted:
		return f.aborted(p, span, got.from, upper, out)
	}
	return span, nil
}

// leaveOut accounts for a partition whose first batch is larger than fits.
func (f *pendingFetch) leaveOut(size, fits int) {
	f.full = f.fills(size, f.maxBytes-f.spans.bytes)
	f.unread += fits
}

// fills reports whether the response counts as full after a batch of size bytes was left out, with left bytes to spare.
// If that batch exceeds them, those of further partitions would probably not fit either. But one huge batch must not keep
// the others out of a response that is mostly empty.
func (f *pendingFetch) fills(size, left int) bool { return size > left && left <= f.maxBytes-left }

// prefetch starts the disk reads for the partitions from the j-th of the i-th topic on, as far as they fit the response.
// It runs only after a cold read, so a consumer at the tail pays nothing for it.
func (f *pendingFetch) prefetch(i, j int) {
	left := f.maxBytes - f.spans.bytes
	for ; i < len(f.set.topics); i, j = i+1, 0 {
		t := &f.set.topics[i]
		for _, in := range t.Partitions[j:] {
			if left <= 0 {
				return
			}
			topic, p, _, err := f.partition(t, &in)
			if err != nil || p.Err() != nil || !f.allowed(acl.Read, acl.Topic, topic.Name) {
				continue
			}

			upper, stable := p.Ends()
			if f.req.IsolationLevel == readCommitted {
				upper = stable
			}
			from, fits := batch.Offset(in.FetchOffset), min(int(in.PartitionMaxBytes), left)
			if size := p.Log().Oversized(from, upper, fits); size == 0 {
				left -= p.Log().Prefetch(from, upper, fits)
			} else if f.fills(size, left) {
				return
			}
		}
	}
}

// setFetchError turns a response partition into an error. It clears the offsets, which are meaningless then.
func setFetchError(s *Server, t *wire.FetchRequestTopic, out *wire.FetchResponsePartition, err error) {
	index := out.PartitionIndex
	out.Default()
	out.PartitionIndex = index
	out.ErrorCode = s.codeOf(err)
	out.HighWatermark = -1

	if out.ErrorCode == wire.CodeKafkaStorageError && !errors.Is(err, tier.ErrStore) {
		name := string(t.Name) // empty if the client uses topic IDs
		if topic := s.Topics.ByID(meta.UUID(t.TopicID)); topic != nil {
			name = topic.Name
		}
		s.Logger.Error("cannot read partition", "topic", name, "partition", out.PartitionIndex, "err", err)
	}
}
