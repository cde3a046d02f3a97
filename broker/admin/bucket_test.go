package admin

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/tier/status"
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
