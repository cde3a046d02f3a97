package api

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/broker/internal/server/metrics"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/wire"
)

// flushGate is a disk whose flushes can be blocked.
type flushGate struct{ held atomic.Pointer[chan struct{}] }

func (b *flushGate) disk() disk.FS {
	return disk.Inject(disk.NewMem(), func(op disk.Op, _ string) error {
		if held := b.held.Load(); op == "sync" && held != nil {
			<-*held
		}
		return nil
	})
}

// hold blocks flushes until release is called.
func (b *flushGate) hold() (release func()) {
	c := make(chan struct{})
	b.held.Store(&c)
	return func() {
		b.held.Store(nil)
		close(c)
	}
}

// sent is a request and its version.
type sent struct {
	version int16
	m       wire.Message
}

// pipeline sends requests without waiting and returns the responses, like a connection's reader and writer without a
// socket. If b is not nil, it blocks flushes meanwhile; started is how many requests started before any flush.
func (f *fixture) pipeline(t *testing.T, b *flushGate, all ...sent) (responses []wire.Message, started int) {
	t.Helper()
	ctx, release := t.Context(), func() {}
	if b != nil {
		release = b.hold()
	}
	queue, count := make(chan listen.Pending, len(all)), atomic.Int32{}
	go func() {
		defer close(queue)
		for _, s := range all {
			fr := listen.NewRequestBuffer(frameOf(s.version, s.m))
			p, err := f.session.Serve(ctx, fr)
			fr.Release()
			if err != nil {
				t.Errorf("%v %d: %v", s.m.Key(), s.version, err)
				return
			}
			count.Add(1)
			queue <- p
		}
	}()
	stuck := time.Now().Add(time.Minute) // the reader is blocked in the disk, which it should never be
	for started < len(all) && !f.session.(*session).order.asleep.Load() && time.Now().Before(stuck) {
		runtime.Gosched()
		started = int(count.Load())
	}
	release()
	for _, s := range all {
		p := <-queue
		if p == nil { // acks=0
			responses = append(responses, nil)
			continue
		}
		responses = append(responses, finish(t, s, p))
	}
	return responses, started
}

// finish waits for the response to s and decodes it.
func finish(t *testing.T, s sent, p listen.Pending) wire.Message {
	t.Helper()
	var o listen.Out
	if err := p.Finish(t.Context(), &o); err != nil {
		t.Fatal(err)
	}
	resp := wire.NewResponse(s.m.Key())
	_, body, err := wire.DecodeResponseHeader(o.Bytes()[wire.SizePrefixBytes:], s.m.Key(), s.version)
	if err == nil {
		err = wire.Decode(resp, s.version, body)
	}
	if err != nil {
		t.Fatalf("%v %d: %v", s.m.Key(), s.version, err)
	}
	return resp
}

func (f *fixture) create(t *testing.T, name string) {
	t.Helper()
	if _, err := f.Topics.Create(t.Context(), topics.Spec{Name: name}); err != nil {
		t.Fatal(err)
	}
}

// Requests for the pairs below, on partition 0 of topic t, group g and transactional ID x.

func produceOf(acks int16, b batch.Builder) sent {
	b.Add(time.UnixMilli(1), nil, []byte("v"))
	req := &wire.ProduceRequest{Acks: acks,
		Topics: []wire.ProduceRequestTopic{{Name: []byte("t"), Partitions: []wire.ProduceRequestPartition{{Records: b.Batch()}}}}}
	if b.Transactional {
		req.TransactionalID = []byte("x")
	}
	return sent{9, req}
}

func fetchOf(topic string, offset int64, wait time.Duration) sent {
	return sent{12, &wire.FetchRequest{ReplicaID: -1, MaxWaitMs: int32(wait.Milliseconds()), MinBytes: 1,
		MaxBytes: 1 << 20, SessionEpoch: -1, Topics: []wire.FetchRequestTopic{
			{Name: []byte(topic), Partitions: []wire.FetchRequestPartition{{FetchOffset: offset, PartitionMaxBytes: 1 << 20,
				CurrentLeaderEpoch: -1, LastFetchedEpoch: -1}}}}}}
}

func listOf(timestamp int64) sent {
	return sent{7, &wire.ListOffsetsRequest{ReplicaID: -1, Topics: []wire.ListOffsetsRequestTopic{
		{Name: "t", Partitions: []wire.ListOffsetsRequestPartition{{Timestamp: timestamp, CurrentLeaderEpoch: -1}}}}}}
}

func trimTo(offset int64) sent {
	return sent{2, &wire.DeleteRecordsRequest{Topics: []wire.DeleteRecordsRequestTopic{{Name: "t",
		Partitions: []wire.DeleteRecordsRequestPartition{{Offset: offset}}}}}}
}

func commitOf(offset int64) sent {
	return sent{8, &wire.OffsetCommitRequest{GroupID: "g", GenerationID: -1, RetentionTimeMs: -1, Topics: []wire.OffsetCommitRequestTopic{
		{Name: "t", Partitions: []wire.OffsetCommitRequestPartition{{CommittedOffset: offset, CommittedLeaderEpoch: -1}}}}}}
}

var (
	offsetFetchReq = sent{7, &wire.OffsetFetchRequest{GroupID: "g",
		Topics: []wire.OffsetFetchRequestTopic{{Name: "t", PartitionIndexes: []int32{0}}}}}
	deleteGroupReq  = sent{2, &wire.DeleteGroupsRequest{GroupIDs: []string{"g"}}}
	offsetDeleteReq = sent{0, &wire.OffsetDeleteRequest{GroupID: "g",
		Topics: []wire.OffsetDeleteRequestTopic{{Name: "t", Partitions: []wire.OffsetDeleteRequestPartition{{}}}}}}
)

func committedIn(m wire.Message) int64 {
	return m.(*wire.OffsetFetchResponse).Topics[0].Partitions[0].CommittedOffset
}

func listedIn(m wire.Message) int64 {
	return m.(*wire.ListOffsetsResponse).Topics[0].Partitions[0].Offset
}

// initProducer initializes the producer with transactional ID x.
func (f *fixture) initProducer(t *testing.T) (id int64, epoch int16) {
	t.Helper()
	x, resp := "x", wire.InitProducerIDResponse{ErrorCode: wire.CodeConcurrentTransactions}
	for resp.ErrorCode == wire.CodeConcurrentTransactions { // the previous transaction's markers are in flight
		f.call(t, 4, &wire.InitProducerIDRequest{TransactionalID: &x, TransactionTimeoutMs: 60_000, ProducerID: -1,
			ProducerEpoch: -1}, &resp)
	}
	if resp.ErrorCode != wire.CodeNone {
		t.Fatal(resp.ErrorCode)
	}
	return resp.ProducerID, resp.ProducerEpoch
}

func addingTo(id int64, epoch int16) sent {
	return sent{3, &wire.AddPartitionsToTxnRequest{TransactionalID: "x", ProducerID: id, ProducerEpoch: epoch,
		Topics: []wire.AddPartitionsToTxnRequestTopic{{Name: "t", Partitions: []int32{0}}}}}
}

// pairCheck extracts the actual and expected values from a pair's responses.
type pairCheck func(first, second wire.Message) (got, want any)

// TestRequestsSeeEarlierEffects checks A4. The second request of each pair is sent while the first waits for a blocked
// flush, so a handler that does not wait always sees stale state.
func TestRequestsSeeEarlierEffects(t *testing.T) {
	const rounds = 5
	for _, c := range []struct {
		name string
		// pair sets up a round and returns its two requests.
		pair func(t *testing.T, f *fixture, round int) (first, second sent, check pairCheck)
	}{
		{"Produce, ListOffsets of the end", func(_ *testing.T, _ *fixture, round int) (sent, sent, pairCheck) {
			return produceOf(-1, batch.Builder{}), listOf(latestTimestamp),
				func(_, m wire.Message) (any, any) { return listedIn(m), int64(round + 1) }
		}},
		{"Produce without acks, ListOffsets of the end", func(_ *testing.T, _ *fixture, round int) (sent, sent, pairCheck) {
			return produceOf(0, batch.Builder{}), listOf(latestTimestamp),
				func(_, m wire.Message) (any, any) { return listedIn(m), int64(round + 1) }
		}},
		{"Produce without acks, Fetch", func(_ *testing.T, _ *fixture, round int) (sent, sent, pairCheck) {
			// from the new end offset
			return produceOf(0, batch.Builder{}), fetchOf("t", int64(round+1), 0), func(_, m wire.Message) (any, any) {
				return m.(*wire.FetchResponse).Topics[0].Partitions[0].ErrorCode, wire.CodeNone
			}
		}},
		{"Produce, OffsetForLeaderEpoch", func(_ *testing.T, f *fixture, round int) (sent, sent, pairCheck) {
			p, _ := f.Topics.Topic("t").Partition(0)
			return produceOf(1, batch.Builder{}),
				sent{4, &wire.OffsetForLeaderEpochRequest{ReplicaID: -1, Topics: []wire.OffsetForLeaderEpochRequestTopic{
					{Name: "t", Partitions: []wire.OffsetForLeaderEpochRequestPartition{{CurrentLeaderEpoch: -1,
						LeaderEpoch: int32(p.Epoch())}}}}}},
				func(_, m wire.Message) (any, any) {
					return m.(*wire.OffsetForLeaderEpochResponse).Topics[0].Partitions[0].EndOffset, int64(round + 1)
				}
		}},
		{"Produce, DeleteRecords of all", func(_ *testing.T, _ *fixture, round int) (sent, sent, pairCheck) {
			return produceOf(-1, batch.Builder{}), trimTo(-1), func(_, m wire.Message) (any, any) {
				return m.(*wire.DeleteRecordsResponse).Topics[0].Partitions[0].LowWatermark, int64(round + 1)
			}
		}},
		{"Produce, DeleteTopics", func(t *testing.T, f *fixture, _ int) (sent, sent, pairCheck) {
			if f.Topics.Topic("t") == nil {
				f.create(t, "t")
			}
			return produceOf(-1, batch.Builder{}), sent{5, &wire.DeleteTopicsRequest{TopicNames: []string{"t"}}},
				func(m, _ wire.Message) (any, any) {
					return m.(*wire.ProduceResponse).Topics[0].Partitions[0].ErrorCode, wire.CodeNone
				}
		}},
		{"DeleteRecords, ListOffsets of the start", func(t *testing.T, f *fixture, round int) (sent, sent, pairCheck) {
			f.call(t, 9, produceOf(-1, batch.Builder{}).m, new(wire.ProduceResponse))
			return trimTo(int64(round + 1)), listOf(earliestTimestamp),
				func(_, m wire.Message) (any, any) { return listedIn(m), int64(round + 1) }
		}},
		{"OffsetCommit, OffsetFetch", func(_ *testing.T, _ *fixture, round int) (sent, sent, pairCheck) {
			return commitOf(int64(round)), offsetFetchReq, func(_, m wire.Message) (any, any) { return committedIn(m), int64(round) }
		}},
		{"OffsetCommit, ListGroups", func(t *testing.T, f *fixture, _ int) (sent, sent, pairCheck) {
			f.call(t, 2, deleteGroupReq.m, new(wire.DeleteGroupsResponse))
			return commitOf(1), sent{4, &wire.ListGroupsRequest{}},
				func(_, m wire.Message) (any, any) { return len(m.(*wire.ListGroupsResponse).Groups), 1 }
		}},
		{"OffsetCommit, DescribeGroups", func(t *testing.T, f *fixture, _ int) (sent, sent, pairCheck) {
			f.call(t, 2, deleteGroupReq.m, new(wire.DeleteGroupsResponse))
			return commitOf(1), sent{5, &wire.DescribeGroupsRequest{Groups: []string{"g"}}}, func(_, m wire.Message) (any, any) {
				return m.(*wire.DescribeGroupsResponse).Groups[0].GroupState, "Empty"
			}
		}},
		{"OffsetCommit, DeleteGroups", func(_ *testing.T, f *fixture, _ int) (sent, sent, pairCheck) {
			return commitOf(1), deleteGroupReq, func(_, m wire.Message) (any, any) {
				return fmt.Sprint(m.(*wire.DeleteGroupsResponse).Results[0].ErrorCode, hasOffsets(f, "g")), fmt.Sprint(wire.CodeNone, false)
			}
		}},
		{"OffsetCommit, OffsetDelete", func(_ *testing.T, f *fixture, _ int) (sent, sent, pairCheck) {
			return commitOf(1), offsetDeleteReq, func(_, m wire.Message) (any, any) {
				return fmt.Sprint(m.(*wire.OffsetDeleteResponse).ErrorCode, hasOffsets(f, "g")), fmt.Sprint(wire.CodeNone, false)
			}
		}},
		{"DeleteGroups, OffsetFetch", func(t *testing.T, f *fixture, _ int) (sent, sent, pairCheck) {
			f.call(t, 8, commitOf(1).m, new(wire.OffsetCommitResponse))
			return deleteGroupReq, offsetFetchReq, func(_, m wire.Message) (any, any) { return committedIn(m), int64(-1) }
		}},
		{"OffsetDelete, OffsetFetch", func(t *testing.T, f *fixture, _ int) (sent, sent, pairCheck) {
			f.call(t, 8, commitOf(1).m, new(wire.OffsetCommitResponse))
			return offsetDeleteReq, offsetFetchReq, func(_, m wire.Message) (any, any) { return committedIn(m), int64(-1) }
		}},
		{"InitProducerId, AddPartitionsToTxn", func(t *testing.T, f *fixture, _ int) (sent, sent, pairCheck) {
			id, epoch := f.initProducer(t)
			x := "x"
			init := sent{4, &wire.InitProducerIDRequest{TransactionalID: &x, TransactionTimeoutMs: 60_000,
				ProducerID: id, ProducerEpoch: epoch}}
			return init, addingTo(id, epoch), func(_, m wire.Message) (any, any) { // the previous epoch
				return m.(*wire.AddPartitionsToTxnResponse).Topics[0].Partitions[0].ErrorCode, wire.CodeProducerFenced
			}
		}},
		{"AddPartitionsToTxn, EndTxn", func(t *testing.T, f *fixture, _ int) (sent, sent, pairCheck) {
			id, epoch := f.initProducer(t)
			return addingTo(id, epoch),
				sent{3, &wire.EndTxnRequest{TransactionalID: "x", ProducerID: id, ProducerEpoch: epoch,
					Committed: true}}, func(_, m wire.Message) (any, any) {
					return m.(*wire.EndTxnResponse).ErrorCode, wire.CodeNone
				}
		}},
		{"AddPartitionsToTxn, Produce", func(t *testing.T, f *fixture, _ int) (sent, sent, pairCheck) {
			id, epoch := f.initProducer(t)
			b := batch.Builder{ProducerID: batch.ProducerID(id), ProducerEpoch: batch.ProducerEpoch(epoch),
				Sequenced: true, Transactional: true}
			return addingTo(id, epoch), produceOf(-1, b), func(_, m wire.Message) (any, any) {
				defer f.call(t, 3, &wire.EndTxnRequest{TransactionalID: "x", ProducerID: id, ProducerEpoch: epoch},
					new(wire.EndTxnResponse))
				return m.(*wire.ProduceResponse).Topics[0].Partitions[0].ErrorCode, wire.CodeNone
			}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			b := new(flushGate)
			f := newFixtureOn(t, b.disk())
			f.create(t, "t")
			f.call(t, 8, commitOf(0).m, new(wire.OffsetCommitResponse)) // creates __consumer_offsets
			f.call(t, 2, deleteGroupReq.m, new(wire.DeleteGroupsResponse))
			for round := range rounds {
				first, second, check := c.pair(t, f, round)
				responses, started := f.pipeline(t, b, first, second)
				if started > 1 {
					t.Errorf("round %d: the second request did not wait for the first", round)
				}
				if got, want := check(responses[0], responses[1]); got != want {
					t.Errorf("round %d: %v, want %v", round, got, want)
				}
			}
		})
	}
}

// Appends start without waiting for earlier flushes, so that many share one.
func TestAppendsArePipelined(t *testing.T) {
	b := new(flushGate)
	f := newFixtureOn(t, b.disk())
	f.create(t, "t")
	f.call(t, 8, commitOf(0).m, new(wire.OffsetCommitResponse)) // creates __consumer_offsets
	var all []sent
	for i := range 50 {
		all = append(all, produceOf(int16(i%2), batch.Builder{}), produceOf(-1, batch.Builder{}), commitOf(int64(i)))
	}
	if _, started := f.pipeline(t, b, all...); started != len(all) {
		t.Errorf("%d of %d started before the first flush", started, len(all))
	}
}

// A client that does not read has only a few potentially large responses built. It gets all of them once it reads.
func TestLargeResponsesDoNotPileUp(t *testing.T) {
	f := newFixture(t)
	for _, ask := range []sent{{12, &wire.MetadataRequest{}}, {4, &wire.DescribeConfigsRequest{}}, {4, &wire.FindCoordinatorRequest{}}} {
		all := make([]sent, 50)
		for i := range all {
			all[i] = ask
		}
		if _, started := f.pipeline(t, nil, all...); started > maxUnsent {
			t.Errorf("%v: %d responses are buffered", ask.m.Key(), started)
		}
		if n := f.session.(*session).order.unsent.Load(); n != 0 {
			t.Errorf("%v: %d sent responses are still counted", ask.m.Key(), n)
		}
	}
}

// A produce request behind a long poll on the same connection is flushed, and the next request sees it.
func TestProduceDoesNotWaitForAFetch(t *testing.T) {
	f := newFixture(t)
	f.create(t, "t")
	f.create(t, "quiet")
	f.Draining = nil // long polls wait
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	serve := func(s sent) listen.Pending {
		fr := listen.NewRequestBuffer(frameOf(s.version, s.m))
		defer fr.Release()
		p, err := f.session.Serve(ctx, fr)
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	poll := serve(fetchOf("quiet", 0, time.Hour))
	responded := make(chan error, 1)
	go func() { responded <- poll.Finish(ctx, new(listen.Out)) }()
	produce, list := produceOf(-1, batch.Builder{}), listOf(latestTimestamp)
	produced, listed := serve(produce), serve(list) // which waits for the flush
	if !listed.Ready() {
		t.Error("ListOffsets waits behind a long poll")
	}
	if code := finish(t, produce, produced).(*wire.ProduceResponse).Topics[0].Partitions[0].ErrorCode; code != wire.CodeNone {
		t.Errorf("produce behind a long poll: %v", code)
	}
	if end := finish(t, list, listed).(*wire.ListOffsetsResponse).Topics[0].Partitions[0].Offset; end != 1 || len(responded) > 0 {
		t.Errorf("behind a long poll: end offset %d, poll completed %v", end, len(responded) > 0)
	}
	cancel()
	if err := <-responded; err == nil {
		t.Error("the long poll completed without records")
	}
}

// Topic and setting changes are visible to the next request.
func TestAdminChangesAreVisibleToTheNextRequest(t *testing.T) {
	f := newFixture(t)
	name, value := "t", "12345"
	metadata := sent{8, &wire.MetadataRequest{Topics: []wire.MetadataRequestTopic{{Name: &name}}}}
	responses, _ := f.pipeline(t, nil,
		sent{4, &wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopic{{Name: name, NumPartitions: 1,
			ReplicationFactor: 1}}}}, metadata,
		sent{1, &wire.CreatePartitionsRequest{Topics: []wire.CreatePartitionsRequestTopic{{Name: name, Count: 3}}}}, metadata,
		sent{1, &wire.IncrementalAlterConfigsRequest{Resources: []wire.IncrementalAlterConfigsRequestResource{
			{ResourceType: 2, ResourceName: name,
				Configs: []wire.IncrementalAlterConfigsRequestConfig{{Name: "retention.ms", Value: &value}}}}}},
		sent{1, &wire.DescribeConfigsRequest{Resources: []wire.DescribeConfigsRequestResource{{ResourceType: 2,
			ResourceName: name, ConfigurationKeys: []string{"retention.ms"}}}}},
		sent{5, &wire.DeleteTopicsRequest{TopicNames: []string{name}}}, metadata,
	)
	topic := func(i int) wire.MetadataResponseTopic { return responses[i].(*wire.MetadataResponse).Topics[0] }
	if n, m := len(topic(1).Partitions), len(topic(3).Partitions); n != 1 || m != 3 {
		t.Errorf("%d partitions, then %d", n, m)
	}
	if got := responses[5].(*wire.DescribeConfigsResponse).Results[0].Configs[0].Value; got == nil || *got != value {
		t.Errorf("retention.ms is %v", got)
	}
	if code := topic(7).ErrorCode; code != wire.CodeUnknownTopicOrPartition {
		t.Errorf("a deleted topic: %v", code)
	}
}

// A disconnect ends the wait, and the request does not count as malformed.
func TestDisconnectWhileRequestWaits(t *testing.T) {
	b := new(flushGate)
	f := newFixtureOn(t, b.disk())
	f.create(t, "t")
	release := b.hold()
	ctx, cancel := context.WithCancel(t.Context())
	serve := func(s sent) (listen.Pending, error) {
		fr := listen.NewRequestBuffer(frameOf(s.version, s.m))
		defer fr.Release()
		return f.session.Serve(ctx, fr)
	}
	produced, err := serve(produceOf(-1, batch.Builder{}))
	if err != nil {
		t.Fatal(err)
	}
	cancel()
	if _, err := serve(listOf(latestTimestamp)); !errors.Is(err, context.Canceled) {
		t.Errorf("%v, want context.Canceled", err)
	}
	if got, want := f.Requests.Of(wire.KeyListOffsets), (metrics.Counts{Total: 1, Ended: 1}); got != want ||
		f.Requests.Malformed.Load() != 0 || f.Requests.Unanswered.Load() != 1 {
		t.Errorf("%+v; %d malformed, %d unanswered", got, f.Requests.Malformed.Load(), f.Requests.Unanswered.Load())
	}
	release()
	_ = produced.Finish(ctx, new(listen.Out)) // releases its resources
}

func hasOffsets(f *fixture, id string) bool {
	g, err := f.Groups.TryGet(id)
	return err == nil && g.Offsets.Has(id)
}
