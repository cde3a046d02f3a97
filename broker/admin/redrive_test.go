package admin

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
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
