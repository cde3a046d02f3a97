package change

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func numbered(prefix string, n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprint(prefix, i))
	}
	return names
}

// countingCluster starts a cluster with topics of two partitions, the first of which has three records. It counts
// the requests from then on.
func countingCluster(t *testing.T, topics []string) (*admin.Client, *atomic.Int64) {
	t.Helper()
	cluster := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, topics...))
	t.Cleanup(cluster.Close)
	a, err := admin.Connect(admin.Options{Brokers: cluster.ListenAddrs(), Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(a.Close)
	_, err = a.Produce(t.Context(), admin.ProduceOptions{Topic: topics[0], Layout: "%v\n"}, strings.NewReader("a\nb\nc\n"))
	if err != nil {
		t.Fatal(err)
	}
	requests := new(atomic.Int64)
	cluster.Control(func(kmsg.Request) (kmsg.Response, error, bool) {
		requests.Add(1)
		return nil, nil, false
	})
	return a, requests
}

func planAndApply(t *testing.T, a *admin.Client, change Planned, want string) {
	t.Helper()
	plan, err := change.Plan(t.Context(), a)
	if err != nil {
		t.Fatal(err)
	}
	report, err := change.Apply(t.Context(), a, plan.Token)
	if err != nil || !strings.Contains(report.Summary, want) {
		t.Fatalf("got %q, %v; want %q", report.Summary, err, want)
	}
}

// The number of requests does not depend on the number of topics.
func TestChangesOfManyTopics(t *testing.T) {
	t.Parallel()
	topics := numbered("t", 200)
	a, requests := countingCluster(t, topics)
	for _, c := range []struct {
		change Planned
		want   string
	}{
		{ResetOffsets{Group: "g", Topics: topics, To: "end"}, "400 offsets of the new consumer group g, for a lag of 0 records"},
		{ResetOffsets{Group: "g", To: "-1h"}, "400 offsets of group g, for a lag of 3 records"},
		{ResetOffsets{Group: "g", To: "+1"}, "400 offsets of group g, for a lag of 2 records"},
		{DeleteOffsets{Group: "g", Topics: topics}, "400 committed offsets"},
		{DeleteTopics{Names: append(topics, numbered("missing", 200)...), IfExists: true}, "with 3 records"},
	} {
		requests.Store(0)
		planAndApply(t, a, c.change, c.want)
		if n := requests.Load(); n == 0 || n > 100 {
			t.Errorf("%s: %d requests", c.want, n)
		}
	}
}
