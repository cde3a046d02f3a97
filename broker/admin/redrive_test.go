package admin

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// letterOf returns the dead letter that a broker writes for a job at offset 0 of a partition.
func letterOf(topic string, partition int, job Record) *Record {
	job.Headers = slices.Clone(job.Headers)
	for i, value := range []string{topic, fmt.Sprint(partition), "0", "workers", "1", "Offset rejected by client."} {
		job.Headers = append(job.Headers, Header{Key: deadLetterHeader + deadLetterFields[i], Value: []byte(value)})
	}
	return &job
}

func TestDeadLetterKeepsJobHeaders(t *testing.T) {
	for _, headers := range [][]Header{
		{{Key: "trace"}, {Key: deadLetterHeader + "reason", Value: []byte("the application's own")}},
		{{Key: deadLetterHeader + "copy.missing"}},
		letterOf("earlier", 3, Record{}).Headers,
	} {
		for _, marks := range [][]Header{nil, {{Key: deadLetterHeader + "copy.missing"}}} {
			rec := letterOf("jobs", 1, Record{Headers: headers})
			rec.Headers = append(rec.Headers, marks...)
			l, group, ok := parseDeadLetter(rec)
			if !ok || group != "workers" || l.Topic != "jobs" || l.job == nil || fmt.Sprint(l.job.Headers) != fmt.Sprint(headers) {
				t.Errorf("the letter of a job with the headers %v parses as %+v", headers, l)
			}
		}
	}
}

func TestRedriveClaims(t *testing.T) {
	now := time.Now()
	var holder claim
	for _, step := range []struct {
		name    string
		x       receipt
		age     time.Duration
		want    string
		expired bool
	}{
		{"the first claim wins", receipt{Claim: "a", Seconds: 60}, 0, "a", false},
		{"the second loses", receipt{Claim: "b", Seconds: 60}, 0, "a", false},
		{"the loser ends nothing", receipt{Ends: "b"}, 0, "a", false},
		{"nor does an earlier release", receipt{Letters: "0:1"}, 0, "a", false},
		{"a claim replaces an expired one", receipt{Claim: "c", Seconds: 60, Ends: "a"}, 90 * time.Second, "c", false},
		{"but only the first", receipt{Claim: "d", Seconds: 60, Ends: "a"}, 0, "c", false},
		{"a receipt ends it", receipt{Ends: "c"}, 0, "", true},
		{"an old claim needs no wait", receipt{Claim: "e", Seconds: 60}, 2*time.Minute + time.Second, "e", true},
	} {
		holder.observe(step.x, now.Add(-step.age), now)
		if holder.id != step.want || holder.expires.After(now) == step.expired {
			t.Fatalf("%s: the holder is %+v", step.name, holder)
		}
	}
}

func TestJobTrace(t *testing.T) {
	for name, c := range map[string]struct {
		trace jobTrace
		want  string
	}{
		"all are in the log":                {jobTrace{committed: 5, gap: true}, "5"},
		"the others were never sent":        {jobTrace{committed: 2, next: 9, end: 9}, "2"},
		"the leader confirms that":          {jobTrace{committed: 2, remembered: true, appended: 2, gap: true}, "2"},
		"the leader knows of deleted ones":  {jobTrace{remembered: true, appended: 3, trimmed: true}, "3"},
		"the leader has uncommitted ones":   {jobTrace{committed: 2, remembered: true, appended: 3}, "not replicated yet"},
		"later records were deleted":        {jobTrace{committed: 2, gap: true, next: 9, end: 9}, "2 or more"},
		"the last records were deleted":     {jobTrace{committed: 2, next: 7, end: 9}, "2 or more"},
		"the leader has later intents' too": {jobTrace{remembered: true, appended: 8, trimmed: true}, "5"},
	} {
		c.trace.jobs = 5
		n, certain, err := c.trace.produced()
		got := fmt.Sprint(n)
		if !certain {
			got += " or more"
		}
		if (err == nil && got != c.want) || (err != nil && !strings.Contains(err.Error(), " "+c.want+";")) {
			t.Errorf("%s: got %s, %v; want %s", name, got, err, c.want)
		}
	}
}

func TestKeyPlacement(t *testing.T) {
	for i, partitioner := range keyPartitioners {
		for partitions, want := range map[int32]bool{3: false, 4: true} {
			var p keyPlacement
			var moved bool
			for k := range 20 {
				key := fmt.Append(nil, k)
				moved = p.add(key, int32(partitioner(key, 3)), partitions)
			}
			if moved != want {
				t.Errorf("partitioner %d, from 3 to %d partitions: moved is %v", i, partitions, moved)
			}
		}
	}
}

func TestRedriveStatuses(t *testing.T) {
	a, b := []byte("a"), []byte("b")
	cases := []struct {
		name   string
		letter *Record
		want   string
	}{
		{"a partition that is gone", letterOf("jobs", 2, Record{Value: a}), "failed: the job's partition does not exist"},
		{"a topic that is gone", letterOf("deleted", 0, Record{Value: a}), "failed: the job's topic does not exist"},
		{"a foreign topic", letterOf("payments", 0, Record{Value: a}), "failed: the group has no offsets"},
		{"a job", letterOf("jobs", 0, Record{Value: a}), StatusPending},
		{"the same job", letterOf("jobs", 0, Record{Value: a}), StatusDuplicate},
		{"another partition", letterOf("jobs", 1, Record{Value: a}), StatusPending},
		{"another value at the same offset", letterOf("jobs", 0, Record{Value: b}), StatusPending},
		{"the value as the key", letterOf("jobs", 0, Record{Key: a}), StatusPending},
		{"an empty key", letterOf("jobs", 0, Record{Key: []byte{}, Value: a}), StatusPending},
		{"another header", letterOf("jobs", 0, Record{Value: a, Headers: []Header{{Key: "id"}}}), StatusPending},
	}
	r := &redriver{o: RedriveOptions{Group: "workers", DryRun: true}, receipts: &receipts{end: map[int32]int64{0: 1}},
		first:  map[jobIdentity]*deadLetter{},
		topics: map[string]bool{"jobs": true, "deleted": true}, partitions: map[string]int32{"jobs": 2}}
	for _, c := range cases {
		r.add(c.letter)
	}
	if err := r.flush(t.Context()); err != nil || len(r.rows) != len(cases) {
		t.Fatalf("got %v, %v; want a row for each letter", r.rows, err)
	}
	for i, c := range cases {
		if got := r.rows[i].Status; !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: the status is %q, want %q", c.name, got, c.want)
		}
	}
}

// interleavedLetters starts a cluster whose topic jobs has a number of jobs in each partition. The topic dlq has their
// letters without copies, and consecutive letters are for different partitions.
func interleavedLetters(t *testing.T, partitions, jobs int) (*kfake.Cluster, *Client) {
	t.Helper()
	cluster := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(int32(partitions), "jobs"), kfake.SeedTopics(1, "dlq"))
	t.Cleanup(cluster.Close)
	producer, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	var records []*Record
	for offset := range jobs {
		for p := range partitions {
			letter := letterOf("jobs", p, Record{Topic: "dlq"})
			letter.Headers[slices.Index(deadLetterFields, "offset")].Value = fmt.Append(nil, offset)
			records = append(records, &Record{Topic: "jobs", Partition: int32(p), Value: fmt.Append(nil, p, offset)}, letter)
		}
	}
	if err := producer.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	return cluster, connect(t, Options{Brokers: cluster.ListenAddrs(), Timeout: time.Minute})
}

// redriveJobs redrives the letters of interleavedLetters, and requires each partition to get its jobs once, in order.
func redriveJobs(t *testing.T, c *Client, partitions, jobs int) {
	t.Helper()
	if _, err := c.Redrive(t.Context(), RedriveOptions{Group: "workers", DeadLetterTopic: "dlq", Topic: "jobs"}); err != nil {
		t.Fatal(err)
	}
	n, err := c.Consume(t.Context(), ConsumeOptions{Topic: "jobs", ToEnd: true}, func(rec *Record) error {
		if want := fmt.Sprint(rec.Partition, rec.Offset%int64(jobs)); string(rec.Value) != want {
			return fmt.Errorf("offset %d of partition %d is %q, want %q", rec.Offset, rec.Partition, rec.Value, want)
		}
		return nil
	})
	if want := int64(2 * partitions * jobs); err != nil || n != want {
		t.Fatalf("got %d records, %v; want %d", n, err, want)
	}
}

// The partitions of a topic share the requests that read and produce their jobs.
func TestRedriveOfManyPartitions(t *testing.T) {
	t.Parallel()
	const partitions, jobs = 200, 10
	cluster, c := interleavedLetters(t, partitions, jobs)
	var requests atomic.Int64
	cluster.Control(func(kmsg.Request) (kmsg.Response, error, bool) {
		requests.Add(1)
		return nil, nil, false
	})
	redriveJobs(t, c, partitions, jobs)
	if n := requests.Load(); n == 0 || n >= partitions {
		t.Errorf("the redrive took %d requests", n)
	}
}

// If one partition refuses its batch while the outcome of another's is unknown, that one is not produced twice.
func TestRedriveRefusedBesideTimeout(t *testing.T) {
	t.Parallel()
	cluster, c := interleavedLetters(t, 2, 3)
	other := connect(t, Options{Brokers: cluster.ListenAddrs(), Timeout: time.Minute})
	var answered atomic.Bool
	cluster.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r := req.(*kmsg.ProduceRequest)
		if len(r.Topics[0].Partitions) < 2 || answered.Swap(true) {
			return nil, nil, false
		}
		resp := r.ResponseKind().(*kmsg.ProduceResponse)
		resp.Topics = []kmsg.ProduceResponseTopic{{Topic: r.Topics[0].Topic, TopicID: r.Topics[0].TopicID,
			Partitions: []kmsg.ProduceResponseTopicPartition{
				{Partition: 0, ErrorCode: kerr.InvalidRecord.Code}, {Partition: 1, ErrorCode: kerr.RequestTimedOut.Code}}}}
		appended := kmsg.NewPtrProduceRequest()
		appended.Topics = []kmsg.ProduceRequestTopic{r.Topics[0]}
		appended.Topics[0].Partitions = r.Topics[0].Partitions[1:]
		cluster.SleepControl(func() {
			if _, err := other.kgo.Request(t.Context(), appended); err != nil {
				t.Error(err)
			}
		})
		return resp, nil, true
	})
	redriveJobs(t, c, 2, 3)
	if !answered.Load() {
		t.Error("no request had both partitions")
	}
}
