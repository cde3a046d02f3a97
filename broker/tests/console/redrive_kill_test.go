package console

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// doomedConn sends nothing from the first request on for which dies returns true, like a process that was killed.
type doomedConn struct {
	net.Conn
	dead *atomic.Bool
	dies func(request []byte) bool
}

func (c doomedConn) Write(b []byte) (int, error) {
	if c.dead.Load() || c.dies(b) {
		c.dead.Store(true)
		return 0, net.ErrClosed
	}
	return c.Conn.Write(b)
}

// killRedrive runs a redrive until dies returns true for a request, and lets its claim expire.
func killRedrive(t *testing.T, b harness.WebBroker, group string, dies func(request []byte) bool) {
	t.Helper()
	var dead atomic.Bool
	doomed, err := admin.Connect(admin.Options{Timeout: 3 * time.Second, Dial: func(context.Context) (net.Conn, error) {
		conn, err := net.Dial("tcp", b.Endpoint)
		return doomedConn{conn, &dead, dies}, err
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer doomed.Close()
	if _, err := doomed.Redrive(t.Context(), admin.RedriveOptions{Group: group}); err == nil || !dead.Load() {
		t.Fatalf("the redrive was not killed: %v", err)
	}

	var last struct{ Claim string }
	receipts := admin.ReceiptTopic("dlq." + group)
	for _, r := range (failedQueue{t: t, root: b.Root}).records(receipts) {
		if err := json.Unmarshal(r.Value, &last); err != nil {
			t.Fatal(err)
		}
	}
	end := &kgo.Record{Topic: receipts, Value: fmt.Appendf(nil, `{"ends": %q}`, last.Claim)}
	if err := b.Client().ProduceSync(t.Context(), end).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// Wherever a redrive is killed, the next ones produce exactly the missing jobs.
func TestRedriveAfterKill(t *testing.T) {
	t.Parallel()
	const letters = 1200
	for name, c := range map[string]struct {
		before   string
		produced int // -1: a part of the first chunk
	}{
		"before the jobs":           {"job 0", 0},
		"between two batches":       {"job 999", -1},
		"before the receipt":        {`"resolved"`, 1000},
		"before the second receipt": {`"letters":"0:1000-1199","newest"`, letters},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := harness.StartWeb(t)
			q := failedQueue{t, b.Root, "jobs"}
			b.SeedDeadLetters("jobs", 3, letters)
			if c.produced < 0 { // a partition's jobs then need several batches
				_, err := b.Root.AlterSettings(t.Context(), admin.Resource{Topic: "jobs"}, map[string]string{"max.message.bytes": "2000"}, nil, false)
				q.must(err)
			}
			killRedrive(t, b, "jobs", func(request []byte) bool {
				return bytes.Contains(request, []byte(c.before)) && (c.produced >= 0 || len(request) < 3*2000)
			})
			if n := len(q.records("jobs")); (c.produced >= 0 && n != c.produced) || (c.produced < 0 && n%1000 == 0) {
				t.Fatalf("the killed redrive produced %d jobs, want %d", n, c.produced)
			}
			// An application's job with the same content is not a redriven one.
			_, err := b.Root.Produce(t.Context(), admin.ProduceOptions{Topic: "jobs", Layout: `%v\n`}, strings.NewReader("job 999\n"))
			q.must(err)

			var running sync.WaitGroup
			for range 2 {
				running.Go(func() {
					if _, err := b.Root.Redrive(t.Context(), admin.RedriveOptions{Group: "jobs"}); err != nil {
						t.Error(err)
					}
				})
			}
			running.Wait()
			got, want := []string{}, []string{"job 999"}
			for _, r := range q.records("jobs") {
				got = append(got, string(r.Value))
			}
			for i := range letters {
				want = append(want, fmt.Sprint("job ", i))
			}
			if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
				t.Errorf("the topic has %d jobs, want each of %d once", len(got), len(want))
			}
			q.redrive(admin.RedriveOptions{}, "")
		})
	}
}

// If a killed redrive's jobs are deleted, and the leader forgets their producer, nothing shows whether they ran.
func TestRedriveAfterKillAndDeletion(t *testing.T) {
	t.Parallel()
	trim := func(q failedQueue) {
		_, err := q.root.Trim(q.t.Context(), "jobs", nil, admin.Position{Kind: admin.AtEnd})
		q.must(err)
	}
	recreate := func(q failedQueue) {
		_, err := q.root.DeleteTopics(q.t.Context(), false, "jobs")
		q.must(err)
		_, err = q.root.CreateTopics(q.t.Context(), admin.NewTopic{Partitions: 1, Replication: 1}, "jobs")
		q.must(err)
	}
	compact := func(q failedQueue) {
		_, err := q.root.AlterSettings(q.t.Context(), admin.Resource{Topic: "jobs"},
			map[string]string{"cleanup.policy": "compact", "max.compaction.lag.ms": "1", "segment.ms": "1"}, nil, false)
		q.must(err)
		testenv.Eventually(q.t, "compaction has deleted the jobs", func() bool {
			_, err := q.root.Produce(q.t.Context(), admin.ProduceOptions{Topic: "jobs", Layout: `%k %v\n`}, strings.NewReader("k newer\n"))
			q.must(err)
			return !slices.ContainsFunc(q.records("jobs"), isJob)
		})
	}
	const found, inDoubt = "0:0 redriven, 0:1 redriven", "0:0 failed:, 0:1 failed:"
	for name, c := range map[string]struct {
		before  string
		forgets bool
		deletes func(failedQueue)
		want    string
		jobs    int // that the topic then has
	}{
		"the leader remembers them": {`"resolved"`, false, trim, found, 0},
		"the log still has them":    {`"resolved"`, true, func(failedQueue) {}, found, 2},
		"nothing was produced":      {"job 0", true, trim, found, 2},
		"retention":                 {`"resolved"`, true, trim, inDoubt, 0},
		"compaction":                {`"resolved"`, true, compact, inDoubt, 0},
		"a recreated topic":         {`"resolved"`, false, recreate, inDoubt, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := harness.StartWeb(t, "log.retention.check.interval.ms=50")
			q := failedQueue{t, b.Root, "jobs"}
			b.SeedDeadLetters("jobs", 1, 2)
			killRedrive(t, b, "jobs", func(request []byte) bool { return bytes.Contains(request, []byte(c.before)) })
			if c.forgets {
				forgetProducers(q, kadm.NewClient(b.Client()))
			}
			c.deletes(q)

			expect := func(o admin.RedriveOptions, want string, jobs int) {
				t.Helper()
				o.Topic = "jobs" // The group has no offsets in a recreated topic.
				q.redrive(o, want)
				if got := slices.DeleteFunc(q.records("jobs"), func(r *kgo.Record) bool { return !isJob(r) }); len(got) != jobs {
					t.Fatalf("the topic has %d jobs, want %d", len(got), jobs)
				}
			}
			expect(admin.RedriveOptions{}, c.want, c.jobs)
			if c.want == inDoubt {
				_, err := q.root.Redrive(t.Context(), admin.RedriveOptions{Group: "jobs", Topic: "jobs", DryRun: true})
				if err == nil || !strings.HasSuffix(err.Error(), "--again --letters 0:0-1") {
					t.Errorf("the error does not say how to redrive the letters: %v", err)
				}
				expect(admin.RedriveOptions{Again: true, Letters: admin.Letters{{First: 1, Last: 1}}}, "0:1 redriven", 1)
				expect(admin.RedriveOptions{}, "0:0 failed:", 1)
			}
		})
	}
}

func isJob(r *kgo.Record) bool { return bytes.HasPrefix(r.Value, []byte("job ")) }

// forgetProducers lets the producers of a queue's topic expire.
func forgetProducers(q failedQueue, cluster *kadm.Client) {
	const setting = "producer.id.expiration.ms"
	broker := admin.Resource{Broker: "1"}
	_, err := q.root.AlterSettings(q.t.Context(), broker, map[string]string{setting: "1"}, nil, false)
	q.must(err)
	testenv.Eventually(q.t, "the producers have expired", func() bool {
		all, err := cluster.DescribeProducers(q.t.Context(), kadm.TopicsSet{q.name: {0: {}}})
		return err == nil && len(all.SortedProducers()) == 0
	})
	_, err = q.root.AlterSettings(q.t.Context(), broker, nil, []string{setting}, false)
	q.must(err)
}
