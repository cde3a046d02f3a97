package console

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"html"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// failedQueue is a topic, a share group of the same name, and its dead-letter topic.
type failedQueue struct {
	t    *testing.T
	root *admin.Client
	name string
}

// newFailedQueue produces jobs to a new topic with two partitions, and rejects them all.
func newFailedQueue(t *testing.T, addr, name string, copies bool, jobs ...*kgo.Record) failedQueue {
	t.Helper()
	q := failedQueue{t, harness.Connect(t, addr), name}
	_, err := q.root.CreateTopics(t.Context(), admin.NewTopic{Partitions: 2, Replication: 1}, name)
	q.must(err)
	_, err = q.root.CreateTopics(t.Context(), admin.NewTopic{Partitions: 1, Replication: 1,
		Settings: map[string]string{"errors.deadletterqueue.group.enable": "true"}}, "dlq."+name)
	q.must(err)
	_, err = q.root.AlterSettings(t.Context(), admin.Resource{Group: name}, map[string]string{"share.auto.offset.reset": "earliest",
		"errors.deadletterqueue.topic.name": "dlq." + name, "errors.deadletterqueue.copy.record.enable": fmt.Sprint(copies)}, nil, false)
	q.must(err)
	worker := harness.Client(t, addr, kgo.ShareGroup(name), kgo.ConsumeTopics(name), kgo.DefaultProduceTopic(name),
		kgo.ProducerBatchMaxBytes(16<<20),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	defer worker.Close()
	for i, job := range jobs { // one at a time, so that the letters are in this order
		q.must(worker.ProduceSync(t.Context(), job).FirstErr())
		got := worker.PollFetches(harness.Context(t))
		q.must(got.Err())
		worker.MarkAcks(kgo.AckReject, got.Records()...)
		q.must(worker.FlushAcks(t.Context()))
		testenv.Eventually(t, "the dead letter is written", func() bool {
			all, _ := q.root.Partitions(t.Context(), "dlq."+name)
			return len(all) == 1 && all[0].End == int64(i+1)
		})
	}
	return q
}

func (q failedQueue) must(err error) {
	q.t.Helper()
	if err != nil {
		q.t.Fatal(err)
	}
}

// redrive expects the letters with the first word of their statuses. It must fail exactly if one of them does.
func (q failedQueue) redrive(o admin.RedriveOptions, want string) {
	q.t.Helper()
	o.Group = q.name
	rows, err := q.root.Redrive(q.t.Context(), o)
	var got []string
	for _, r := range rows {
		got = append(got, r.Letter+" "+strings.Fields(r.Status)[0])
	}
	if strings.Join(got, ", ") != want || (err != nil) != strings.Contains(want, "failed") {
		q.t.Fatalf("got %v, %v; want %s", rows, err, want)
	}
}

func (q failedQueue) records(topic string) (all []*kgo.Record) {
	q.t.Helper()
	_, err := q.root.Consume(q.t.Context(), admin.ConsumeOptions{Topic: topic, From: admin.Position{Kind: admin.AtStart}, ToEnd: true},
		func(r *admin.Record) error { all = append(all, r); return nil })
	q.must(err)
	return all
}

// TestShareRedrive checks that every kind of job returns unchanged, with and without a copy in its letter.
func TestShareRedrive(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, testenv.MemDir(t), "offsets.topic.num.partitions=1")
	largest := make([]byte, 1048400) // just below max.message.bytes
	rand.Read(largest)
	content := func(r *kgo.Record) string {
		return fmt.Sprintf("%d %q %v %q %v %#v", r.Partition, r.Key, r.Key == nil, r.Value[:min(len(r.Value), 40)], r.Value == nil, r.Headers) +
			fmt.Sprint(len(r.Value))
	}
	for _, copies := range []bool{true, false} {
		jobs := []*kgo.Record{
			{Key: []byte("json"), Value: []byte("{\n  \"image\": 1\n}"), Headers: []kgo.RecordHeader{{Key: "a", Value: []byte("1")}, {Key: "a"}}},
			{Partition: 1, Key: []byte{}, Value: []byte("\x0a\x05a.png\x10\x0a")},
			{Partition: 1, Key: []byte("tombstone")},
			{},
			{Value: []byte("a letter of another group"), Headers: []kgo.RecordHeader{{Key: "__dlq.errors.topic", Value: []byte("other")}}},
			{Value: bytes.Repeat([]byte(`{"id": 1, "name": "row"}`), 100_000)},
			{Value: largest},
		}
		q := newFailedQueue(t, b.Endpoint, fmt.Sprint("copies-", copies), copies, jobs...)
		if letters := q.records("dlq." + q.name); copies && (!bytes.Equal(letters[5].Value, jobs[5].Value) || !bytes.Equal(letters[6].Value, largest)) {
			t.Error("a large job has no exact dead letter")
		}
		q.redrive(admin.RedriveOptions{DryRun: true, Max: 2}, "0:0 pending, 0:1 pending")
		q.redrive(admin.RedriveOptions{Filter: func(r *admin.Record) bool { return string(r.Key) == "tombstone" }}, "0:2 redriven")
		q.redrive(admin.RedriveOptions{Letters: admin.Letters{{First: 1, Last: 3}}}, "0:1 redriven, 0:3 redriven")
		q.redrive(admin.RedriveOptions{Topic: "other"}, "")
		q.redrive(admin.RedriveOptions{}, "0:0 redriven, 0:4 redriven, 0:5 redriven, 0:6 redriven")
		q.redrive(admin.RedriveOptions{}, "")
		q.redrive(admin.RedriveOptions{DryRun: true, Again: true, From: admin.Position{Offset: 6}}, "0:6 pending")
		seen := map[string]int{}
		for _, r := range q.records(q.name) {
			seen[content(r)]++
		}
		for _, job := range jobs {
			if seen[content(job)] != 2 || len(seen) != len(jobs) {
				t.Fatalf("copies %v: the topic should hold each job twice, and %s is one: %v", copies, content(job), seen)
			}
		}
	}
	producer := b.Client(kgo.ProducerBatchMaxBytes(16<<20), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "dlq.copies-true", Value: make([]byte, 1<<20+100)}).FirstErr(); err == nil ||
		!strings.Contains(err.Error(), kerr.MessageTooLarge.Message) {
		t.Errorf("a producer may use the headroom of dead letters: %v", err)
	}
}

// A letter that cannot be redriven stays pending, and holds back no other.
func TestShareRedriveFailures(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	b := harness.Start(t, testenv.MemDir(t), "offsets.topic.num.partitions=1")
	large := make([]byte, 5000)
	rand.Read(large)
	q := newFailedQueue(t, b.Endpoint, "jobs", false, &kgo.Record{Value: []byte("deleted")}, &kgo.Record{Value: large}, &kgo.Record{Value: []byte("fine")})
	limit := func(bytes string) {
		_, err := q.root.AlterSettings(t.Context(), admin.Resource{Topic: "jobs"}, map[string]string{"max.message.bytes": bytes}, nil, false)
		q.must(err)
	}
	limit("1000")
	_, err := b.Admin().DeleteRecords(t.Context(), offsetsOfJobs(1))
	q.must(err)
	duplicate, forged := q.records("dlq.jobs")[2], q.records("dlq.jobs")[2]
	forged.Headers[0].Value = []byte("payments")
	q.must(b.Client().ProduceSync(t.Context(), duplicate, forged, &kgo.Record{Topic: "dlq.jobs", Value: []byte("no letter")}).FirstErr())
	q.redrive(admin.RedriveOptions{}, "0:0 failed:, 0:1 failed:, 0:2 redriven, 0:3 duplicate, 0:4 failed:")
	limit("10000")
	q.redrive(admin.RedriveOptions{Max: 1}, "0:0 failed:, 0:1 redriven")
	if n := len(q.records("jobs")); n != 4 {
		t.Errorf("the topic has %d records, want two old and two new ones", n)
	}

	t.Log("the receipts do not cover the letters of a recreated topic")
	_, err = q.root.DeleteTopics(t.Context(), false, "jobs", "dlq.jobs")
	q.must(err)
	q = newFailedQueue(t, b.Endpoint, "jobs", true, &kgo.Record{Value: []byte("a")}, &kgo.Record{Value: []byte("b")})
	q.redrive(admin.RedriveOptions{}, "0:0 redriven, 0:1 redriven")
}

// Redrives at the same time produce each job once, and warn of what would change the order of its key.
func TestShareRedriveConcurrently(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	b := harness.Start(t, testenv.MemDir(t), "offsets.topic.num.partitions=1")
	var jobs []*kgo.Record
	for i := range 8 { // all in one partition, as before the second was added
		jobs = append(jobs, &kgo.Record{Key: fmt.Append(nil, i)})
	}
	q := newFailedQueue(t, b.Endpoint, "jobs", true, jobs...)
	var running sync.WaitGroup
	for range 4 {
		running.Go(func() {
			if _, err := q.root.Redrive(t.Context(), admin.RedriveOptions{Group: q.name}); err != nil {
				t.Error(err)
			}
		})
	}
	running.Wait()
	if len(q.records("jobs")) != 2*len(jobs) {
		t.Errorf("%d jobs came back as %d", len(jobs), len(q.records("jobs"))-len(jobs))
	}

	t.Log("a redrive that was killed long ago holds up no other")
	q.must(b.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "dlq.jobs.redriven", Timestamp: time.Now().Add(-time.Hour),
		Value: []byte(`{"claim": "killed", "seconds": 60}`)}).FirstErr())
	q.redrive(admin.RedriveOptions{Again: true, Max: 1}, "0:0 redriven")

	_, err := q.root.AlterSettings(t.Context(), admin.Resource{Topic: "jobs"}, map[string]string{"cleanup.policy": "compact"}, nil, false)
	q.must(err)
	var warnings []string
	_, err = q.root.Redrive(t.Context(), admin.RedriveOptions{Group: q.name, Again: true, DryRun: true,
		Warn: func(text string) { warnings = append(warnings, text) }})
	q.must(err)
	if len(warnings) != 2 || !strings.Contains(warnings[0], "compacted") || !strings.Contains(warnings[1], "partitions were added") {
		t.Errorf("the warnings are %q", warnings)
	}

	t.Log("a redrive that times out behind another says so")
	q.must(b.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "dlq.jobs.redriven", Value: []byte(`{"claim": "held", "seconds": 60}`)}).FirstErr())
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err = q.root.Redrive(timedOut{ctx}, admin.RedriveOptions{Group: q.name, Again: true, Warn: func(text string) {
		if strings.Contains(text, "taking turns") {
			cancel()
		}
	}})
	if err == nil || !strings.Contains(err.Error(), "another redrive is running") {
		t.Errorf("the error is %v", err)
	}
}

// timedOut reports the cancellation of a context as a timeout.
type timedOut struct{ context.Context }

func (c timedOut) Err() error {
	if c.Context.Err() != nil {
		return context.DeadlineExceeded
	}
	return nil
}

func offsetsOfJobs(at int64) (all kadm.Offsets) {
	all.AddOffset("jobs", 0, at, -1)
	return all
}

// The console and group describe show a queue without workers, and the console redrives what it has previewed.
func TestConsoleQueue(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, testenv.MemDir(t), harness.AnyWeb, harness.AnyHTTP, "offsets.topic.num.partitions=1")
	q := newFailedQueue(t, b.Endpoint, "jobs", true, &kgo.Record{Key: []byte("<b>"), Value: []byte("a")}, &kgo.Record{Value: []byte("b")})
	v, form := b.Visitor(), harness.FormURL("redrive", "group", "jobs")
	v.Shows("/console/group?name=jobs", "Redrive dead letters")
	page := v.Post(form, "letters", "0:0").Want(http.StatusOK, "jobs 0 0 1 rejected <b> pending", "group redrive jobs --letters 0:0")
	plan := regexp.MustCompile(`name="plan" value="([^"]*)"`).FindStringSubmatch(page.HTML)
	v.Post(form, "plan", html.UnescapeString(plan[1])).Want(http.StatusSeeOther)
	q.redrive(admin.RedriveOptions{DryRun: true}, "0:1 pending")

	old := time.Now().Add(-6 * 24 * time.Hour)
	q.must(b.Client(kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(t.Context(), &kgo.Record{Topic: "jobs", Timestamp: old}).FirstErr())
	_, err := b.Admin().DeleteRecords(t.Context(), offsetsOfJobs(3))
	q.must(err)
	v.Shows("/console/group?name=jobs", "has lost 1 record", "jobs-0 has used 85 % of the topic's retention", "Lag 1 ")
	lags, err := q.root.Lags(t.Context(), "jobs")
	q.must(err)
	if got := q.root.ShareLags(t.Context(), lags)[0]; got.Lag != 1 || got.Lost != 1 || got.OldestSeconds/3600 != 6*24 {
		t.Errorf("group describe shows %+v", got)
	}
	const labels = `{group="jobs",partition="0",topic="jobs"} `
	_, metrics := harness.HTTPGet(t, b.HTTPAddr(), "/metrics")
	for _, sample := range []string{"lost_records_total 1\n", "group_lost_records_total" + labels + "1\n", "group_lag" + labels + "1\n",
		"group_oldest_unfinished_age_seconds" + labels + "518", "group_retention_used_ratio" + labels + "0.857"} {
		if !strings.Contains(metrics, "\nstreambus_share_"+sample) {
			t.Errorf("the metrics lack %s", sample)
		}
	}
}
