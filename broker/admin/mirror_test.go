package admin

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// fake starts a cluster with topics of two partitions.
func fake(t *testing.T, topics ...string) (*kfake.Cluster, *Client) {
	t.Helper()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, topics...))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	return cluster, connect(t, Options{Brokers: cluster.ListenAddrs(), Timeout: time.Minute})
}

// answerLists makes a cluster respond to ListOffsets with offset 0, or what f changes it to, while f returns true.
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

// TestMirrorBackEnds: a failback without new records ends at once.
func TestMirrorBackEnds(t *testing.T) {
	t.Parallel()
	_, from := fake(t, "t")
	_, to := fake(t, "t")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := from.MirrorBack(ctx, to, MirrorOptions{Until: true}); err != nil || ctx.Err() != nil {
		t.Error(err, ctx.Err())
	}
}

// TestMirrorBackOnce: records whose acknowledgement was late are not written again, although they are above the high
// watermark.
func TestMirrorBackOnce(t *testing.T) {
	t.Parallel()
	_, from := fake(t, "t")
	old, to := fake(t, "t")
	for _, v := range []string{"a", "b", "c"} {
		if err := from.kgo.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte(v)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	var tries atomic.Int32 // the second is the first one, forwarded; the third is the retry
	answerLists(old, func(*kmsg.ListOffsetsResponseTopicPartition) bool { return tries.Load() < 3 })
	behind := connect(t, Options{Brokers: old.ListenAddrs()}) // forwards the request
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
	if err := from.MirrorBack(ctx, to, MirrorOptions{Until: true}); err != nil || ctx.Err() != nil {
		t.Error(err, ctx.Err())
	}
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

// TestMirrorBackAfterAKill: what the command wrote before it was killed is not written again, although it is above the
// high watermark.
func TestMirrorBackAfterAKill(t *testing.T) {
	t.Parallel()
	_, from := fake(t, "t")
	old, to := fake(t, "t")
	written := time.Now()
	for c, all := range map[*Client][]string{from: {"a", "b"}, to: {"a"}} {
		producer, err := kgo.NewClient(kgo.SeedBrokers(c.o.Brokers...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		if err != nil {
			t.Fatal(err)
		}
		defer producer.Close()
		for _, v := range all {
			if err := producer.ProduceSync(t.Context(),
				&kgo.Record{Topic: "t", Value: []byte(v), Timestamp: written}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	var asked atomic.Int32
	answerLists(old, func(*kmsg.ListOffsetsResponseTopicPartition) bool { return asked.Add(1) <= 2*3 }) // of two partitions
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := from.MirrorBack(ctx, to, MirrorOptions{Until: true}); err != nil || ctx.Err() != nil {
		t.Error(err, ctx.Err())
	}
	ends, err := to.kadm.ListEndOffsets(t.Context(), "t")
	if end, _ := ends.Lookup("t", 0); err != nil || end.Offset != 2 {
		t.Errorf("it ends at %d, %v", end.Offset, err)
	}
}

// commitAt is a commit for t-0.
func commitAt(at int64) kadm.Offsets {
	var o kadm.Offsets
	o.AddOffset("t", 0, at, -1)
	return o
}

// TestMirrorWaitsForOffsets: a mirror has not caught up while the target refuses commits.
func TestMirrorWaitsForOffsets(t *testing.T) {
	t.Parallel()
	_, from := fake(t, "t")
	target, to := fake(t, "t")
	if err := from.kadm.CommitAllOffsets(t.Context(), "billing", commitAt(0)); err != nil {
		t.Fatal(err)
	}
	var ready atomic.Bool
	target.ControlKey(8, func(req kmsg.Request) (kmsg.Response, error, bool) {
		target.KeepControl()
		r := req.(*kmsg.OffsetCommitRequest)
		resp := r.ResponseKind().(*kmsg.OffsetCommitResponse)
		p := kmsg.OffsetCommitResponseTopicPartition{ErrorCode: kerr.UnknownTopicOrPartition.Code}
		resp.Topics = []kmsg.OffsetCommitResponseTopic{{Topic: r.Topics[0].Topic, TopicID: r.Topics[0].TopicID,
			Partitions: []kmsg.OffsetCommitResponseTopicPartition{p}}}
		return resp, nil, !ready.Load()
	})
	shown := 0
	show := func(_ []MirrorRow, notes []string) {
		shown++
		ready.Store(shown > 6) // by then all records would count as copied
	}
	if err := from.MirrorBack(t.Context(), to, MirrorOptions{Until: true, Show: show}); err != nil {
		t.Error(err)
	}
	got, err := to.kadm.FetchOffsets(t.Context(), "billing")
	if o, ok := got.Lookup("t", 0); !ok || o.At != 0 {
		t.Errorf("the group has no offset: %+v, %v", got, err)
	}
}

// TestMirrorInterrupted: an interrupt is an error only for a caller that waits for the end.
func TestMirrorInterrupted(t *testing.T) {
	t.Parallel()
	_, from := fake(t, "t")
	_, to := fake(t, "t")
	for _, until := range []bool{false, true} {
		ctx, interrupt := context.WithCancel(t.Context())
		err := from.MirrorBack(ctx, to, MirrorOptions{Until: until, Show: func([]MirrorRow, []string) { interrupt() }})
		if (err != nil) != until {
			t.Errorf("until all is copied: %v; %v", until, err)
		}
	}
}

// TestMirrorLagIsUnknown: progress is not shown as complete while a partition's offsets cannot be read.
func TestMirrorLagIsUnknown(t *testing.T) {
	t.Parallel()
	_, from := fake(t, "t")
	target, to := fake(t, "t")
	var readable atomic.Bool
	answerLists(target, func(p *kmsg.ListOffsetsResponseTopicPartition) bool {
		if p.Partition == 1 {
			p.ErrorCode = kerr.OffsetNotAvailable.Code
		}
		return !readable.Load()
	})
	var last MirrorRow
	show := func(rows []MirrorRow, _ []string) {
		if last = rows[0]; !readable.Swap(true) && (!last.LagUnknown || last.Lag == 0 || last.Error == "") {
			t.Errorf("progress: %+v", last)
		}
	}
	if err := from.MirrorBack(t.Context(), to, MirrorOptions{Until: true, Show: show}); err != nil || last.LagUnknown || last.Lag != 0 {
		t.Errorf("%v; progress: %+v", err, last)
	}
}

// TestMirrorNamesSourceFlags: advice about the connection to the source names the source's flags.
func TestMirrorNamesSourceFlags(t *testing.T) {
	t.Parallel()
	_, c := fake(t)
	err := c.asSource().Explain("list topics", kerr.SaslAuthenticationFailed)
	if !errors.Is(err, kerr.SaslAuthenticationFailed) || !strings.Contains(err.Error(), "--from-sasl-user") {
		t.Error(err)
	}
}
