package admin

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/tier/status"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestMergeBucket(t *testing.T) {
	view := status.Broker{URL: "/b", State: status.Owner, BackupMs: 1, BackupAgeMs: 300_000, BackupIntervalMs: 60_000, UploadIntervalMs: 1000}
	controller := view
	controller.MissingObjects, controller.Failures = 2, []string{"backup failed: 503"}
	down := bucketReport{id: 4, err: errors.New("timeout")}
	b, err := mergeBucket([]bucketReport{
		{id: 1, Broker: status.Broker{State: status.Off}},
		{id: 2, Broker: view, topics: map[string]status.Topic{"t": {RemoteBytes: 1, LagBytes: 10, LagMs: 90_000}}},
		{id: 3, controller: true, Broker: controller, topics: map[string]status.Topic{"t": {RemoteBytes: 2, LagBytes: 20, LagMs: 500}}},
		down,
	})
	if err != nil || !slices.Equal(b.Topics, []BucketTopic{{"t", 3, 30, 90}}) || b.BackupAgeSeconds != 300 {
		t.Errorf("%+v, %v", b, err)
	}
	want := []string{"backup is 5m0s old", "1m30s behind", "lacks 2", "503", "broker 4 leads: timeout", "Broker 1 has another"}
	if !slices.EqualFunc(b.Warnings, want, strings.Contains) {
		t.Errorf("the warnings: %q", b.Warnings)
	}
	if _, err := mergeBucket([]bucketReport{down}); err != down.err {
		t.Errorf("without any report: %v", err)
	}
}

func TestWhatABackupWaitsFor(t *testing.T) {
	paused := status.Topic{LagBytes: 7, Hold: status.Hold{Setting: "remote.log.copy.disable=true"}}
	open := status.Topic{LagBytes: 7, Hold: status.Hold{Reason: "an open transaction"}}
	for _, c := range []struct {
		name           string
		topic          status.Topic
		except         []string
		lag            int64
		exclusions     int
		pending, fails bool
	}{
		{name: "not tiered", topic: status.Topic{UntieredBytes: 7}, exclusions: 1},
		{name: "behind", topic: status.Topic{LagBytes: 7}, lag: 7, pending: true},
		{name: "paused", topic: paused, lag: 7, exclusions: 1, pending: true, fails: true},
		{name: "paused and excepted", topic: paused, except: []string{"t"}, lag: 7, exclusions: 1},
		{name: "open transaction", topic: open, lag: 7, pending: true},
		{name: "open transaction and excepted", topic: open, except: []string{"t"}, lag: 7},
	} {
		b, err := mergeBucket([]bucketReport{{Broker: status.Broker{State: status.Owner}, topics: map[string]status.Topic{"t": c.topic}}})
		if err != nil || b.LagBytes != c.lag || len(b.Exclusions) != c.exclusions || b.Topics[0].LagBytes != 7 {
			t.Errorf("%s: %+v, %v", c.name, b, err)
		}
		if pending, err := b.pending(c.except); pending != c.pending || (err != nil) != c.fails {
			t.Errorf("%s: pending is %t, %v", c.name, pending, err)
		}
	}
}

func TestLeaderlessTopics(t *testing.T) {
	topic := func(name string, leader int32) kmsg.MetadataResponseTopic {
		return kmsg.MetadataResponseTopic{Topic: &name, Partitions: []kmsg.MetadataResponseTopicPartition{{Leader: 1}, {Leader: leader}}}
	}
	got := leaderlessTopics([]kmsg.MetadataResponseTopic{topic("a", 0), topic("b", -1), topic("c", -1)}, []string{"c"})
	if !slices.Equal(got, []string{"b"}) {
		t.Errorf("got %q", got)
	}
}
