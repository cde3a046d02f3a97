package admin

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// fake is a cluster with topics of two partitions.
func fake(t *testing.T, topics ...string) (*kfake.Cluster, *Client) {
	t.Helper()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, topics...))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	return cluster, connect(t, Options{Brokers: cluster.ListenAddrs(), Timeout: time.Minute})
}

// answerLists has a cluster say of one partition's offsets what f makes of them, as long as it makes something.
func answerLists(cluster *kfake.Cluster, f func(*kmsg.ListOffsetsResponseTopicPartition) bool) {
	cluster.ControlKey(2, func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		r := req.(*kmsg.ListOffsetsRequest)
		resp := r.ResponseKind().(*kmsg.ListOffsetsResponse)
		made := false
		for _, t := range r.Topics {
			out := kmsg.NewListOffsetsResponseTopic()
			out.Topic = t.Topic
			for _, p := range t.Partitions {
				one := kmsg.NewListOffsetsResponseTopicPartition()
				one.Partition, one.Offset = p.Partition, 0
				made = f(&one) || made
				out.Partitions = append(out.Partitions, one)
			}
			resp.Topics = append(resp.Topics, out)
		}
		return resp, nil, made
	})
}

// TestMirrorKnowsWhatItLacks: a partition that nobody tells the offsets of at first is still to be copied, so nothing may count as done.
func TestMirrorKnowsWhatItLacks(t *testing.T) {
	t.Parallel()
	_, from := fake(t, "t")
	target, to := fake(t, "t")
	var told atomic.Bool
	answerLists(target, func(p *kmsg.ListOffsetsResponseTopicPartition) bool {
		if p.Partition == 1 && !told.Load() {
			p.ErrorCode = kerr.UnknownServerError.Code
		}
		return !told.Load()
	})
	m := &mirror{from: from, to: to, back: true, parts: map[place]*copying{}, groups: map[string]map[string]bool{}, noted: map[string]bool{}}
	for _, known := range []int{1, 2} {
		if err := m.prepare(t.Context()); err != nil {
			t.Fatal(err)
		}
		if rows := m.rows(); len(m.parts) != known || len(rows) != 1 || rows[0].Partitions != 2 || rows[0].Lag < int64(2) {
			t.Errorf("%d of 2 partitions are known: %+v", len(m.parts), rows)
		}
		told.Store(true)
	}
}

// TestMirrorBackEnds: where nothing has come since, nothing is left to bring.
func TestMirrorBackEnds(t *testing.T) {
	t.Parallel()
	_, from := fake(t, "t")
	_, to := fake(t, "t")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := from.MirrorBack(ctx, to, Mirroring{Until: true}); err != nil || ctx.Err() != nil {
		t.Error(err, ctx.Err())
	}
}

// TestMirrorBackOnce: records whose acknowledgement was late are not written again, though the cluster does not show them yet.
func TestMirrorBackOnce(t *testing.T) {
	t.Parallel()
	_, from := fake(t, "t")
	old, to := fake(t, "t")
	for _, v := range []string{"a", "b", "c"} {
		if err := from.kgo.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte(v)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	var hidden atomic.Bool
	hidden.Store(true)
	answerLists(old, func(*kmsg.ListOffsetsResponseTopicPartition) bool { return hidden.Load() })
	behind := connect(t, Options{Brokers: old.ListenAddrs()}) // by which the request gets there
	var tries atomic.Int32
	old.ControlKey(0, func(req kmsg.Request) (resp kmsg.Response, err error, handled bool) {
		old.KeepControl()
		if tries.Add(1) != 1 {
			return nil, nil, false
		}
		old.SleepControl(func() { resp, err = behind.kgo.Broker(0).Request(t.Context(), req) })
		if err != nil {
			return nil, err, true
		}
		for i := range resp.(*kmsg.ProduceResponse).Topics {
			for j := range resp.(*kmsg.ProduceResponse).Topics[i].Partitions {
				resp.(*kmsg.ProduceResponse).Topics[i].Partitions[j].ErrorCode = kerr.RequestTimedOut.Code
			}
		}
		return resp, nil, true
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := from.MirrorBack(ctx, to, Mirroring{Until: true}); err != nil || ctx.Err() != nil {
		t.Error(err, ctx.Err())
	}
	hidden.Store(false)
	want, err := from.kadm.ListEndOffsets(t.Context(), "t")
	got, err2 := to.kadm.ListEndOffsets(t.Context(), "t")
	if err := errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	want.Each(func(o kadm.ListedOffset) {
		if there, _ := got.Lookup(o.Topic, o.Partition); there.Offset != o.Offset {
			t.Errorf("%s-%d ends at %d, and at %d there", o.Topic, o.Partition, o.Offset, there.Offset)
		}
	})
}

// TestMirrorBackAfterAKill: what the command wrote before it was killed is not written again, though the cluster does not show it yet.
func TestMirrorBackAfterAKill(t *testing.T) {
	t.Parallel()
	_, from := fake(t, "t")
	old, to := fake(t, "t")
	for c, all := range map[*Client][]string{from: {"a", "b"}, to: {"a"}} {
		producer, err := kgo.NewClient(kgo.SeedBrokers(c.o.Brokers...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		if err != nil {
			t.Fatal(err)
		}
		defer producer.Close()
		for _, v := range all {
			if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte(v)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	var asked atomic.Int32
	answerLists(old, func(*kmsg.ListOffsetsResponseTopicPartition) bool { return asked.Add(1) <= 2*3 }) // of two partitions
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := from.MirrorBack(ctx, to, Mirroring{Until: true}); err != nil || ctx.Err() != nil {
		t.Error(err, ctx.Err())
	}
	ends, err := to.kadm.ListEndOffsets(t.Context(), "t")
	if end, _ := ends.Lookup("t", 0); err != nil || end.Offset != 2 {
		t.Errorf("it ends at %d, %v", end.Offset, err)
	}
}

// place0 commits that a group is at an offset of t-0.
func place0(at int64) kadm.Offsets {
	var o kadm.Offsets
	o.AddOffset("t", 0, at, -1)
	return o
}

// TestMirrorWaitsForPlaces: a copy is not all there while the cluster does not take the places of groups.
func TestMirrorWaitsForPlaces(t *testing.T) {
	t.Parallel()
	_, from := fake(t, "t")
	target, to := fake(t, "t")
	if err := from.kadm.CommitAllOffsets(t.Context(), "billing", place0(0)); err != nil {
		t.Fatal(err)
	}
	var ready atomic.Bool
	target.ControlKey(8, func(req kmsg.Request) (kmsg.Response, error, bool) {
		target.KeepControl()
		r := req.(*kmsg.OffsetCommitRequest)
		resp := r.ResponseKind().(*kmsg.OffsetCommitResponse)
		p := kmsg.OffsetCommitResponseTopicPartition{ErrorCode: kerr.UnknownTopicOrPartition.Code}
		resp.Topics = []kmsg.OffsetCommitResponseTopic{{Topic: r.Topics[0].Topic, TopicID: r.Topics[0].TopicID, Partitions: []kmsg.OffsetCommitResponseTopicPartition{p}}}
		return resp, nil, !ready.Load()
	})
	shown := 0
	show := func(_ []MirrorRow, notes []string) {
		shown++
		ready.Store(shown > 6) // by then all records would count as copied
	}
	if err := from.MirrorBack(t.Context(), to, Mirroring{Until: true, Show: show}); err != nil {
		t.Error(err)
	}
	got, err := to.kadm.FetchOffsets(t.Context(), "billing")
	if o, ok := got.Lookup("t", 0); !ok || o.At != 0 {
		t.Errorf("the group is nowhere: %+v, %v", got, err)
	}
}

// TestMirrorLeavesGroupsThatHaveBegun: whoever has read here goes on from there, also after a moment without members.
func TestMirrorLeavesGroupsThatHaveBegun(t *testing.T) {
	t.Parallel()
	_, from := fake(t, "t")
	_, to := fake(t, "t")
	m := &mirror{from: from, to: to, parts: map[place]*copying{{"t", 0}: {next: 9}}, groups: map[string]map[string]bool{}, noted: map[string]bool{}}
	if err := from.kadm.CommitAllOffsets(t.Context(), "billing", place0(1)); err != nil {
		t.Fatal(err)
	}
	member, err := kgo.NewClient(kgo.SeedBrokers(to.o.Brokers...), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
	if err != nil {
		t.Fatal(err)
	}
	state := func(want string) {
		t.Helper()
		ctx, done := context.WithTimeout(t.Context(), time.Minute)
		defer done()
		for ; ; wait(ctx, pause) {
			if all, err := to.kadm.ListGroups(ctx); err != nil || ctx.Err() != nil {
				t.Fatal(err, ctx.Err())
			} else if all["billing"].State == want {
				return
			}
		}
	}
	state("Stable")
	m.follow(t.Context())
	member.Close()
	state("Empty")
	if err := to.kadm.CommitAllOffsets(t.Context(), "billing", place0(5)); err != nil {
		t.Fatal(err)
	}
	m.follow(t.Context())
	got, err := to.kadm.FetchOffsets(t.Context(), "billing")
	if o, ok := got.Lookup("t", 0); !ok || o.At != 5 {
		t.Errorf("the group was at 5, and is at %+v, %v", got, err)
	}
}

// takeCopies has a fake cluster take copies, as StreamBus does.
func takeCopies(cluster *kfake.Cluster) {
	cluster.ControlKey(32, func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		r := req.(*kmsg.DescribeConfigsRequest)
		resp := r.ResponseKind().(*kmsg.DescribeConfigsResponse)
		one := kmsg.NewDescribeConfigsResponseResource()
		one.ResourceType, one.ResourceName = r.Resources[0].ResourceType, r.Resources[0].ResourceName
		set := kmsg.NewDescribeConfigsResponseResourceConfig()
		set.Name, set.Value, set.Source = mirrorSetting, kadm.StringPtr("true"), kmsg.ConfigSourceDynamicTopicConfig
		one.Configs = append(one.Configs, set)
		resp.Resources = append(resp.Resources, one)
		return resp, nil, true
	})
	cluster.ControlKey(0, func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		return req.ResponseKind(), nil, true
	})
}

// behindWhatIsGone copies from a partition whose first two of three records were deleted, until done says so.
func behindWhatIsGone(t *testing.T, back bool, done func(*mirror) bool) {
	t.Helper()
	_, from := fake(t, "t")
	target, to := fake(t, "t")
	takeCopies(target)
	producer, err := kgo.NewClient(kgo.SeedBrokers(from.o.Brokers...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	for range 3 {
		if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("x")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := from.kadm.DeleteRecords(t.Context(), place0(2)); err != nil {
		t.Fatal(err)
	}
	m := &mirror{from: from, to: to, back: back, parts: map[place]*copying{{"t", 0}: {next: 1}}, groups: map[string]map[string]bool{}, noted: map[string]bool{}}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	var copying sync.WaitGroup
	defer copying.Wait()
	defer cancel()
	copying.Go(func() { m.copyAll(ctx) })
	for over := false; !over; wait(ctx, pause) {
		m.mu.Lock()
		over = done(m)
		m.mu.Unlock()
		if ctx.Err() != nil {
			t.Fatalf("it is at %d: %q", m.parts[place{"t", 0}].next, m.notes)
		}
	}
}

// TestMirrorGoesOnBehindWhatIsGone: records that expire before they are copied do not hold up the others.
func TestMirrorGoesOnBehindWhatIsGone(t *testing.T) {
	t.Parallel()
	behindWhatIsGone(t, false, func(m *mirror) bool { return m.parts[place{"t", 0}].next == 3 })
}

// TestMirrorBackNeedsAll: where records have expired before they were brought back, the offsets cannot be the same any more.
func TestMirrorBackNeedsAll(t *testing.T) {
	t.Parallel()
	behindWhatIsGone(t, true, func(m *mirror) bool { return errors.Is(m.failed, errNoWayBack) })
}

// TestMirrorInterrupted: whoever wants all to be copied is told when it is not.
func TestMirrorInterrupted(t *testing.T) {
	t.Parallel()
	_, from := fake(t, "t")
	_, to := fake(t, "t")
	for _, until := range []bool{false, true} {
		ctx, interrupt := context.WithCancel(t.Context())
		err := from.MirrorBack(ctx, to, Mirroring{Until: until, Show: func([]MirrorRow, []string) { interrupt() }})
		if (err != nil) != until {
			t.Errorf("until all is copied: %v; %v", until, err)
		}
	}
}
