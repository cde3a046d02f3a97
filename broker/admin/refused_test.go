package admin

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestFetcherOfADeletedTopic: a fetcher that looks for its leaders after the topic was deleted returns that error.
func TestFetcherOfADeletedTopic(t *testing.T) {
	t.Parallel()
	_, c := fake(t, "t")
	f := &fetcher{c: c, topic: "deleted", next: map[int32]int64{0: 0}}
	err := f.run(t.Context(), func(chunk) error { return nil }, func() error { return nil })
	if !errors.Is(err, kerr.UnknownTopicOrPartition) {
		t.Error(err)
	}
}

// TestMirrorWriteIsRefused: the mirror does not advance past batches that the destination has refused.
func TestMirrorWriteIsRefused(t *testing.T) {
	t.Parallel()
	target, to := fake(t, "t")
	target.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := req.ResponseKind().(*kmsg.ProduceResponse)
		resp.Topics = []kmsg.ProduceResponseTopic{
			{Topic: "t", Partitions: []kmsg.ProduceResponseTopicPartition{{ErrorCode: kerr.PolicyViolation.Code}}},
		}
		return resp, nil, true
	})
	at := place{"t", 0}
	m := &mirror{to: to, parts: map[place]*copying{at: {next: 1}}}
	err := m.write(t.Context(), &route{}, map[place]run{at: {bytes: []byte("a batch"), next: 2, records: 1}})
	if !errors.Is(err, kerr.PolicyViolation) || m.parts[at].next != 1 {
		t.Errorf("%v; the next offset is %d, want 1", err, m.parts[at].next)
	}
}
