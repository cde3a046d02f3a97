package api

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/broker/internal/metrics"
	"github.com/streambus/streambus/broker/internal/topics"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/wire"
)

// brake is a disk that can be told to take its time over flushes.
type brake struct{ held atomic.Pointer[chan struct{}] }

func (b *brake) disk() disk.FS {
	return disk.Inject(disk.NewMem(), func(op disk.Op, _ string) error {
		if held := b.held.Load(); op == "sync" && held != nil {
			<-*held
		}
		return nil
	})
}

// hold lets no flush end until release is called.
func (b *brake) hold() (release func()) {
	c := make(chan struct{})
	b.held.Store(&c)
	return func() {
		b.held.Store(nil)
		close(c)
	}
}

// sent is a request with the version that it is sent in.
type sent struct {
	version int16
	m       wire.Message
}

// pipeline sends requests one behind the other, waiting for nothing, and gives the answers. It is a connection's reader and writer without
// the socket. While they are begun b, if there is one, holds the disk: begun is how many were before anything was flushed.
func (f *fixture) pipeline(t *testing.T, b *brake, all ...sent) (answers []wire.Message, begun int) {
	t.Helper()
	ctx, release := t.Context(), func() {}
	if b != nil {
		release = b.hold()
	}
	queue, count := make(chan listen.Pending, len(all)), atomic.Int32{}
	go func() {
		defer close(queue)
		for _, s := range all {
			fr := listen.NewFrame(frameOf(s.version, s.m))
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
	stuck := time.Now().Add(time.Minute) // in the disk, where it should not have gone
	for begun < len(all) && !f.session.(*session).order.asleep.Load() && time.Now().Before(stuck) {
		runtime.Gosched()
		begun = int(count.Load())
	}
	release()
	for _, s := range all {
		p := <-queue
		if p == nil { // acks=0
			answers = append(answers, nil)
			continue
		}
		var o listen.Out
		if err := p.Finish(ctx, &o); err != nil {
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
		answers = append(answers, resp)
	}
	return answers, begun
}

func (f *fixture) create(t *testing.T, name string) {
	t.Helper()
	if _, err := f.Topics.Create(t.Context(), topics.Spec{Name: name}); err != nil {
		t.Fatal(err)
	}
}

// The requests of the pairs below, about partition 0 of topic t, group g and transactional id x.

func produceOf(acks int16, b batch.Builder) sent {
	b.Add(time.UnixMilli(1), nil, []byte("v"))
	req := &wire.ProduceRequest{Acks: acks, Topics: []wire.ProduceRequestTopic{{Name: []byte("t"), Partitions: []wire.ProduceRequestPartition{{Records: b.Batch()}}}}}
	if b.Transactional {
		req.TransactionalID = []byte("x")
	}
	return sent{9, req}
}

func fetchOf(topic string, offset int64, wait time.Duration) sent {
	return sent{12, &wire.FetchRequest{ReplicaID: -1, MaxWaitMs: int32(wait.Milliseconds()), MinBytes: 1, MaxBytes: 1 << 20, SessionEpoch: -1, Topics: []wire.FetchRequestTopic{
		{Name: []byte(topic), Partitions: []wire.FetchRequestPartition{{FetchOffset: offset, PartitionMaxBytes: 1 << 20, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1}}}}}}
}

func listOf(timestamp int64) sent {
	return sent{7, &wire.ListOffsetsRequest{ReplicaID: -1, Topics: []wire.ListOffsetsRequestTopic{
		{Name: "t", Partitions: []wire.ListOffsetsRequestPartition{{Timestamp: timestamp, CurrentLeaderEpoch: -1}}}}}}
}

func trimTo(offset int64) sent {
	return sent{2, &wire.DeleteRecordsRequest{Topics: []wire.DeleteRecordsRequestTopic{{Name: "t", Partitions: []wire.DeleteRecordsRequestPartition{{Offset: offset}}}}}}
}

func commitOf(offset int64) sent {
	return sent{8, &wire.OffsetCommitRequest{GroupID: "g", GenerationID: -1, RetentionTimeMs: -1, Topics: []wire.OffsetCommitRequestTopic{
		{Name: "t", Partitions: []wire.OffsetCommitRequestPartition{{CommittedOffset: offset, CommittedLeaderEpoch: -1}}}}}}
}

var (
	offsetsAsked = sent{7, &wire.OffsetFetchRequest{GroupID: "g", Topics: []wire.OffsetFetchRequestTopic{{Name: "t", PartitionIndexes: []int32{0}}}}}
	groupDeleted = sent{2, &wire.DeleteGroupsRequest{GroupIDs: []string{"g"}}}
	offsetGone   = sent{0, &wire.OffsetDeleteRequest{GroupID: "g", Topics: []wire.OffsetDeleteRequestTopic{{Name: "t", Partitions: []wire.OffsetDeleteRequestPartition{{}}}}}}
)

func committedIn(m wire.Message) int64 {
	return m.(*wire.OffsetFetchResponse).Topics[0].Partitions[0].CommittedOffset
}

func listedIn(m wire.Message) int64 {
	return m.(*wire.ListOffsetsResponse).Topics[0].Partitions[0].Offset
}

// transacting is fixture's producer of transactional id x.
func (f *fixture) transacting(t *testing.T) (id int64, epoch int16) {
	t.Helper()
	x, resp := "x", wire.InitProducerIDResponse{ErrorCode: wire.CodeConcurrentTransactions}
	for resp.ErrorCode == wire.CodeConcurrentTransactions { // the last one's markers are under way
		f.ask(t, 4, &wire.InitProducerIDRequest{TransactionalID: &x, TransactionTimeoutMs: 60_000, ProducerID: -1, ProducerEpoch: -1}, &resp)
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

// look looks at the answers to a pair: got should be want.
type look func(first, second wire.Message) (got, want any)

// TestRequestsSeeWhatCameBefore is A4. In each pair the second request is sent while the first one waits for its flush, which does not end
// before the second has been answered, if it could be: who answers from what was before is found out every time.
func TestRequestsSeeWhatCameBefore(t *testing.T) {
	const rounds = 5
	for _, c := range []struct {
		name string
		// pair gives the two requests of a round, having made ready what they need.
		pair func(t *testing.T, f *fixture, round int) (first, second sent, see look)
	}{
		{"Produce, ListOffsets of the end", func(_ *testing.T, _ *fixture, round int) (sent, sent, look) {
			return produceOf(-1, batch.Builder{}), listOf(latestTimestamp), func(_, m wire.Message) (any, any) { return listedIn(m), int64(round + 1) }
		}},
		{"Produce without acks, ListOffsets of the end", func(_ *testing.T, _ *fixture, round int) (sent, sent, look) {
			return produceOf(0, batch.Builder{}), listOf(latestTimestamp), func(_, m wire.Message) (any, any) { return listedIn(m), int64(round + 1) }
		}},
		{"Produce without acks, Fetch", func(_ *testing.T, _ *fixture, round int) (sent, sent, look) {
			return produceOf(0, batch.Builder{}), fetchOf("t", int64(round+1), 0), func(_, m wire.Message) (any, any) { // from the end, which must be there
				return m.(*wire.FetchResponse).Topics[0].Partitions[0].ErrorCode, wire.CodeNone
			}
		}},
		{"Produce, OffsetForLeaderEpoch", func(_ *testing.T, f *fixture, round int) (sent, sent, look) {
			p, _ := f.Topics.Topic("t").Partition(0)
			return produceOf(1, batch.Builder{}), sent{4, &wire.OffsetForLeaderEpochRequest{ReplicaID: -1, Topics: []wire.OffsetForLeaderEpochRequestTopic{
					{Name: "t", Partitions: []wire.OffsetForLeaderEpochRequestPartition{{CurrentLeaderEpoch: -1, LeaderEpoch: int32(p.Epoch())}}}}}},
				func(_, m wire.Message) (any, any) {
					return m.(*wire.OffsetForLeaderEpochResponse).Topics[0].Partitions[0].EndOffset, int64(round + 1)
				}
		}},
		{"Produce, DeleteRecords of all", func(_ *testing.T, _ *fixture, round int) (sent, sent, look) {
			return produceOf(-1, batch.Builder{}), trimTo(-1), func(_, m wire.Message) (any, any) {
				return m.(*wire.DeleteRecordsResponse).Topics[0].Partitions[0].LowWatermark, int64(round + 1)
			}
		}},
		{"Produce, DeleteTopics", func(t *testing.T, f *fixture, _ int) (sent, sent, look) {
			if f.Topics.Topic("t") == nil {
				f.create(t, "t")
			}
			return produceOf(-1, batch.Builder{}), sent{5, &wire.DeleteTopicsRequest{TopicNames: []string{"t"}}}, func(m, _ wire.Message) (any, any) {
				return m.(*wire.ProduceResponse).Topics[0].Partitions[0].ErrorCode, wire.CodeNone
			}
		}},
		{"DeleteRecords, ListOffsets of the start", func(t *testing.T, f *fixture, round int) (sent, sent, look) {
			f.ask(t, 9, produceOf(-1, batch.Builder{}).m, new(wire.ProduceResponse))
			return trimTo(int64(round + 1)), listOf(earliestTimestamp), func(_, m wire.Message) (any, any) { return listedIn(m), int64(round + 1) }
		}},
		{"OffsetCommit, OffsetFetch", func(_ *testing.T, _ *fixture, round int) (sent, sent, look) {
			return commitOf(int64(round)), offsetsAsked, func(_, m wire.Message) (any, any) { return committedIn(m), int64(round) }
		}},
		{"OffsetCommit, ListGroups", func(t *testing.T, f *fixture, _ int) (sent, sent, look) {
			f.ask(t, 2, groupDeleted.m, new(wire.DeleteGroupsResponse))
			return commitOf(1), sent{4, &wire.ListGroupsRequest{}}, func(_, m wire.Message) (any, any) { return len(m.(*wire.ListGroupsResponse).Groups), 1 }
		}},
		{"OffsetCommit, DescribeGroups", func(t *testing.T, f *fixture, _ int) (sent, sent, look) {
			f.ask(t, 2, groupDeleted.m, new(wire.DeleteGroupsResponse))
			return commitOf(1), sent{5, &wire.DescribeGroupsRequest{Groups: []string{"g"}}}, func(_, m wire.Message) (any, any) {
				return m.(*wire.DescribeGroupsResponse).Groups[0].GroupState, "Empty"
			}
		}},
		{"OffsetCommit, DeleteGroups", func(_ *testing.T, f *fixture, _ int) (sent, sent, look) {
			return commitOf(1), groupDeleted, func(_, m wire.Message) (any, any) {
				return fmt.Sprint(m.(*wire.DeleteGroupsResponse).Results[0].ErrorCode, hasOffsets(f, "g")), fmt.Sprint(wire.CodeNone, false)
			}
		}},
		{"OffsetCommit, OffsetDelete", func(_ *testing.T, f *fixture, _ int) (sent, sent, look) {
			return commitOf(1), offsetGone, func(_, m wire.Message) (any, any) {
				return fmt.Sprint(m.(*wire.OffsetDeleteResponse).ErrorCode, hasOffsets(f, "g")), fmt.Sprint(wire.CodeNone, false)
			}
		}},
		{"DeleteGroups, OffsetFetch", func(t *testing.T, f *fixture, _ int) (sent, sent, look) {
			f.ask(t, 8, commitOf(1).m, new(wire.OffsetCommitResponse))
			return groupDeleted, offsetsAsked, func(_, m wire.Message) (any, any) { return committedIn(m), int64(-1) }
		}},
		{"OffsetDelete, OffsetFetch", func(t *testing.T, f *fixture, _ int) (sent, sent, look) {
			f.ask(t, 8, commitOf(1).m, new(wire.OffsetCommitResponse))
			return offsetGone, offsetsAsked, func(_, m wire.Message) (any, any) { return committedIn(m), int64(-1) }
		}},
		{"InitProducerId, AddPartitionsToTxn", func(t *testing.T, f *fixture, _ int) (sent, sent, look) {
			id, epoch := f.transacting(t)
			x := "x"
			init := sent{4, &wire.InitProducerIDRequest{TransactionalID: &x, TransactionTimeoutMs: 60_000, ProducerID: id, ProducerEpoch: epoch}}
			return init, addingTo(id, epoch), func(_, m wire.Message) (any, any) { // the epoch that it had
				return m.(*wire.AddPartitionsToTxnResponse).Topics[0].Partitions[0].ErrorCode, wire.CodeProducerFenced
			}
		}},
		{"AddPartitionsToTxn, EndTxn", func(t *testing.T, f *fixture, _ int) (sent, sent, look) {
			id, epoch := f.transacting(t)
			return addingTo(id, epoch), sent{3, &wire.EndTxnRequest{TransactionalID: "x", ProducerID: id, ProducerEpoch: epoch, Committed: true}}, func(_, m wire.Message) (any, any) {
				return m.(*wire.EndTxnResponse).ErrorCode, wire.CodeNone
			}
		}},
		{"AddPartitionsToTxn, Produce", func(t *testing.T, f *fixture, _ int) (sent, sent, look) {
			id, epoch := f.transacting(t)
			b := batch.Builder{ProducerID: batch.ProducerID(id), ProducerEpoch: batch.ProducerEpoch(epoch), Sequenced: true, Transactional: true}
			return addingTo(id, epoch), produceOf(-1, b), func(_, m wire.Message) (any, any) {
				defer f.ask(t, 3, &wire.EndTxnRequest{TransactionalID: "x", ProducerID: id, ProducerEpoch: epoch}, new(wire.EndTxnResponse))
				return m.(*wire.ProduceResponse).Topics[0].Partitions[0].ErrorCode, wire.CodeNone
			}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			b := new(brake)
			f := newFixtureOn(t, b.disk())
			f.create(t, "t")
			f.ask(t, 8, commitOf(0).m, new(wire.OffsetCommitResponse)) // which makes __consumer_offsets
			f.ask(t, 2, groupDeleted.m, new(wire.DeleteGroupsResponse))
			for round := range rounds {
				first, second, see := c.pair(t, f, round)
				answers, begun := f.pipeline(t, b, first, second)
				if begun > 1 {
					t.Errorf("round %d: the second request did not wait for the first", round)
				}
				if got, want := see(answers[0], answers[1]); got != want {
					t.Errorf("round %d: %v, want %v", round, got, want)
				}
			}
		})
	}
}

// TestAppendsArePipelined: what only appends is begun whatever is not flushed before it, so that many share a flush.
func TestAppendsArePipelined(t *testing.T) {
	b := new(brake)
	f := newFixtureOn(t, b.disk())
	f.create(t, "t")
	f.ask(t, 8, commitOf(0).m, new(wire.OffsetCommitResponse)) // which makes __consumer_offsets
	var all []sent
	for i := range 50 {
		all = append(all, produceOf(int16(i%2), batch.Builder{}), produceOf(-1, batch.Builder{}), commitOf(int64(i)))
	}
	if _, begun := f.pipeline(t, b, all...); begun != len(all) {
		t.Errorf("%d of %d were begun before the first flush", begun, len(all))
	}
}

// TestLargeAnswersDoNotPileUp: a client that reads nothing has a few answers made that may tell of all partitions, whatever it asks. All come when it reads.
func TestLargeAnswersDoNotPileUp(t *testing.T) {
	f := newFixture(t)
	for _, ask := range []sent{{12, &wire.MetadataRequest{}}, {4, &wire.DescribeConfigsRequest{}}, {4, &wire.FindCoordinatorRequest{}}} {
		all := make([]sent, 50)
		for i := range all {
			all[i] = ask
		}
		if _, begun := f.pipeline(t, nil, all...); begun > maxUnsent {
			t.Errorf("%v: %d answers lie ready", ask.m.Key(), begun)
		}
		if n := f.session.(*session).order.unsent.Load(); n != 0 {
			t.Errorf("%v: %d answers have left, and count still", ask.m.Key(), n)
		}
	}
}

// TestProduceDoesNotWaitForAFetch: behind a long poll on the same connection records are taken and flushed, and seen by who asks next.
func TestProduceDoesNotWaitForAFetch(t *testing.T) {
	f := newFixture(t)
	f.create(t, "t")
	f.create(t, "quiet")
	f.Draining = nil // long polls wait
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	serve := func(s sent) listen.Pending {
		fr := listen.NewFrame(frameOf(s.version, s.m))
		defer fr.Release()
		p, err := f.session.Serve(ctx, fr)
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	poll := serve(fetchOf("quiet", 0, time.Hour))
	answered := make(chan error, 1)
	go func() { answered <- poll.Finish(ctx, new(listen.Out)) }()
	produced, listed := serve(produceOf(-1, batch.Builder{})), serve(listOf(latestTimestamp)) // which waits for the flush
	if !produced.Ready() || !listed.Ready() || len(answered) > 0 {
		t.Errorf("behind a long poll: produced %v, listed %v; the poll is answered: %v", produced.Ready(), listed.Ready(), len(answered) > 0)
	}
	cancel()
	if err := <-answered; err == nil {
		t.Error("the long poll was answered without records")
	}
	for _, p := range []listen.Pending{produced, listed} {
		_ = p.Finish(ctx, new(listen.Out)) // lets go
	}
}

// TestAdministrationIsDoneWhenItIsBegun: changes of topics and settings are there when the next request is looked at.
func TestAdministrationIsDoneWhenItIsBegun(t *testing.T) {
	f := newFixture(t)
	name, value := "t", "12345"
	metadata := sent{8, &wire.MetadataRequest{Topics: []wire.MetadataRequestTopic{{Name: &name}}}}
	answers, _ := f.pipeline(t, nil,
		sent{4, &wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopic{{Name: name, NumPartitions: 1, ReplicationFactor: 1}}}}, metadata,
		sent{1, &wire.CreatePartitionsRequest{Topics: []wire.CreatePartitionsRequestTopic{{Name: name, Count: 3}}}}, metadata,
		sent{1, &wire.IncrementalAlterConfigsRequest{Resources: []wire.IncrementalAlterConfigsRequestResource{
			{ResourceType: 2, ResourceName: name, Configs: []wire.IncrementalAlterConfigsRequestConfig{{Name: "retention.ms", Value: &value}}}}}},
		sent{1, &wire.DescribeConfigsRequest{Resources: []wire.DescribeConfigsRequestResource{{ResourceType: 2, ResourceName: name, ConfigurationKeys: []string{"retention.ms"}}}}},
		sent{5, &wire.DeleteTopicsRequest{TopicNames: []string{name}}}, metadata,
	)
	topic := func(i int) wire.MetadataResponseTopic { return answers[i].(*wire.MetadataResponse).Topics[0] }
	if n, m := len(topic(1).Partitions), len(topic(3).Partitions); n != 1 || m != 3 {
		t.Errorf("%d partitions, then %d", n, m)
	}
	if got := answers[5].(*wire.DescribeConfigsResponse).Results[0].Configs[0].Value; got == nil || *got != value {
		t.Errorf("retention.ms is %v", got)
	}
	if code := topic(7).ErrorCode; code != wire.CodeUnknownTopicOrPartition {
		t.Errorf("a deleted topic: %v", code)
	}
}

// TestClientGoesWhileItsRequestWaits: the wait ends with the connection, and it is no fault of the request.
func TestClientGoesWhileItsRequestWaits(t *testing.T) {
	b := new(brake)
	f := newFixtureOn(t, b.disk())
	f.create(t, "t")
	release := b.hold()
	ctx, cancel := context.WithCancel(t.Context())
	serve := func(s sent) (listen.Pending, error) {
		fr := listen.NewFrame(frameOf(s.version, s.m))
		defer fr.Release()
		return f.session.Serve(ctx, fr)
	}
	produced, err := serve(produceOf(-1, batch.Builder{}))
	if err != nil {
		t.Fatal(err)
	}
	cancel()
	if _, err := serve(listOf(latestTimestamp)); !errors.Is(err, context.Canceled) {
		t.Errorf("%v, want that the client is gone", err)
	}
	if got, want := f.Requests.Of(wire.KeyListOffsets), (metrics.Counts{Total: 1, Ended: 1}); got != want || f.Requests.Malformed.Load() != 0 || f.Requests.Unanswered.Load() != 1 {
		t.Errorf("%+v; %d malformed, %d unanswered", got, f.Requests.Malformed.Load(), f.Requests.Unanswered.Load())
	}
	release()
	_ = produced.Finish(ctx, new(listen.Out)) // lets go
}

func hasOffsets(f *fixture, id string) bool {
	g, err := f.Groups.TryGet(id)
	return err == nil && g.Offsets.Has(id)
}
