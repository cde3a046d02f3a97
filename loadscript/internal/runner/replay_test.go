package runner

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/cluster/recorder"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
	"github.com/streambus/streambus/loadscript/internal/records/mask"
	"github.com/streambus/streambus/loadscript/internal/script"
)

// recording is a broker whose topic "source" was captured, apart from its first and last 3 records.
type recording struct {
	fakeBroker
	file string
	// records holds the 60 captured ones, sorted by partition. The first is also the oldest.
	records []*kgo.Record
}

func sortedByPartition(records []*kgo.Record) []*kgo.Record {
	slices.SortStableFunc(records, func(a, b *kgo.Record) int { return int(a.Partition - b.Partition) })
	return records
}

func newRecording(t *testing.T) *recording {
	r := &recording{fakeBroker: fake(t, kfake.SeedTopics(3, "source")), file: filepath.Join(t.TempDir(), "c")}
	client, start := r.client(t, kgo.RecordPartitioner(kgo.ManualPartitioner())), time.Now().Add(-time.Hour)
	var all []*kgo.Record
	for i := range 66 {
		data := [][]byte{nil, {}, {0, 0xff}, fmt.Appendf(nil, `{"user":"ada","n":%d}`, i)}
		all = append(all, &kgo.Record{Topic: "source", Partition: int32(i % 3), Key: data[i%3], Value: data[i%4],
			Timestamp: start.Add(time.Duration(2*i*i) * time.Millisecond),
			Headers:   []kgo.RecordHeader{{Key: "h", Value: data[i/4%4]}, {Key: "h", Value: []byte("again")}}})
		if err := client.ProduceSync(t.Context(), all[i]).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	client.Close()
	var recorded atomic.Bool
	r.Control(func(request kmsg.Request) (kmsg.Response, error, bool) {
		reads := []kmsg.Key{kmsg.ApiVersions, kmsg.Metadata, kmsg.ListOffsets, kmsg.Fetch, kmsg.DescribeConfigs}
		if !recorded.Load() && !slices.Contains(reads, kmsg.Key(request.Key())) {
			t.Errorf("the capture sent a %T", request)
		}
		return nil, nil, false
	})
	var file bytes.Buffer
	_, err := recorder.Record(t.Context(), &file, recorder.Options{Client: kclient.Config{Brokers: r.ListenAddrs(), Dial: r.dial},
		Topics: []string{"source"}, From: all[3].Timestamp, To: all[63].Timestamp, Timeout: time.Minute, Progress: func(float64) {}})
	if err = errors.Join(err, os.WriteFile(r.file, file.Bytes(), 0o600)); err != nil {
		t.Fatal(err)
	}
	recorded.Store(true)
	r.records = sortedByPartition(all[3:63])
	return r
}

// plan returns a scenario with the given arguments, in which the variable copy is a topic that the run keeps.
func (r *recording) plan(t *testing.T, args string) *plan.Plan {
	t.Helper()
	source := `copy = topic("copy", keep = True)` + "\n" + `scenario("replay", ` + args + ")"
	s, err := script.Load(t.Context(), script.Options{Path: r.file + ".star", Source: []byte(source)})
	if err != nil {
		t.Fatal(err)
	}
	return s.Plan
}

func (r *recording) replay(t *testing.T, args string) []*kgo.Record {
	t.Helper()
	expect(t, run(t, r.fakeBroker, r.plan(t, args)), plan.ExitPass)
	return sortedByPartition(storedRecords(t, r.fakeBroker, "copy"))
}

func TestReplayEqualsTheCapture(t *testing.T) {
	t.Parallel()
	// age is how much older the first record's copy is than the run, and speed divides the gaps between timestamps.
	for args, want := range map[string]struct{ age, speed time.Duration }{
		`producers = 2), consume("copy")`:                                           {0, 1},
		`speed = 2), produce("other", rate = 5)`:                                    {0, 2},
		`speed = "max", timestamps = "recorded")`:                                   {time.Hour, 1},
		`speed = 4, timestamps = "shifted")`:                                        {0, 1},
		`shift = "-1h", transaction = txn(records = 7)), stages = [ramp("2s", 60)]`: {2 * time.Hour, 1},
	} {
		t.Run(args, func(t *testing.T) {
			t.Parallel()
			bubble(t, func(t *testing.T) {
				r := newRecording(t)
				got := r.replay(t, `replay("c", to = copy, `+args)
				if age := time.Since(got[0].Timestamp).Round(time.Minute); len(got) != len(r.records) || age != want.age {
					t.Fatalf("%d records, which are %s old", len(got), age)
				}
				for i, a := range r.records {
					b := got[i]
					drift := b.Timestamp.Sub(got[0].Timestamp) - a.Timestamp.Sub(r.records[0].Timestamp)/want.speed
					if drift != 0 || !reflect.DeepEqual([]any{a.Partition, a.Key, a.Value, a.Headers},
						[]any{b.Partition, b.Key, b.Value, b.Headers[:len(b.Headers)-1]}) {
						t.Fatalf("%+v became %+v", a, b)
					}
				}
			})
		})
	}
}

func TestReplayReplacesKeysFieldsAndHeaders(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		r := newRecording(t)
		p := r.plan(t, `replay("c", to = copy, key = gen.uuid(), fields = {"user": "x"}, headers = {"h": "new"}), rate = 90, duration = "1s"`)
		p.Scenarios[0].Produce[0].Replay.SkipUnmaskable = true
		expect(t, run(t, r.fakeBroker, p), plan.ExitPass)
		got := storedRecords(t, r.fakeBroker, "copy")
		keys, replaced := map[string]bool{}, 0
		for _, r := range got {
			keys[string(r.Key)] = true
			replaced += bytes.Count(r.Value, []byte(`{"user":"x","n":`))
			if r.Partition != gen.Partition(r.Key, 3) || len(r.Headers) != 2 || string(r.Headers[0].Value) != "new" {
				t.Fatalf("got %+v", r)
			}
		}
		// Without the binary values, two passes have two captured keys, and 30 records without one.
		if len(got) != 90 || len(keys) != 32 || replaced != 30 {
			t.Errorf("%d records with %d keys and %d replaced fields", len(got), len(keys), replaced)
		}
	})
}

func TestARefusedCaptureHasWrittenNothing(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		b := fake(t, kfake.SeedTopics(1, "source"))
		client := b.client(t)
		// The value exceeds the writer's buffer.
		err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "source", Value: fmt.Appendf(nil, `{"user":"%500000s"}`, "ada")}).FirstErr()
		client.Close()
		rules, ruleErr := mask.ParseRules([]string{"value.usr?"})
		if err := errors.Join(err, ruleErr); err != nil {
			t.Fatal(err)
		}
		var file bytes.Buffer
		_, err = recorder.Record(t.Context(), &file, recorder.Options{Client: kclient.Config{Brokers: b.ListenAddrs(), Dial: b.dial},
			Topics: []string{"source"}, Mask: rules, Timeout: time.Minute, Progress: func(float64) {}})
		if !errors.Is(err, recorder.ErrMask) || file.Len() > 0 {
			t.Errorf("%d bytes, %v", file.Len(), err)
		}
	})
}

func TestReplayGuardsItsDestination(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		r := newRecording(t)
		p := r.plan(t, `replay("c", speed = 8)`)
		expect(t, run(t, r.fakeBroker, p), plan.ExitConfig)
		if n := len(storedRecords(t, r.fakeBroker, "source")); n != 66 {
			t.Errorf("the captured topic has %d records", n)
		}
		expect(t, Run(t.Context(), p, options(r.fakeBroker, Options{AllowCapturedTopic: true})), plan.ExitPass)
		for id, want := range map[string]plan.ExitCode{"another": plan.ExitPass, "": plan.ExitConfig} {
			p.Scenarios[0].Produce[0].Replay.ClusterID = id
			expect(t, run(t, r.fakeBroker, p), want)
		}
		expect(t, run(t, r.fakeBroker, r.plan(t, `replay("c", to = topic("t", partitions = 2))`)), plan.ExitConfig)
		expect(t, run(t, r.fakeBroker, r.plan(t, `replay("c", to = topic("t", partitions = 2), partitioner = "key")`)), plan.ExitPass)
	})
}

func TestChangedFileEndsTheLoad(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		r := newRecording(t)
		time.AfterFunc(5*time.Second, func() { _ = os.Truncate(r.file, 100) })
		res := run(t, r.fakeBroker, r.plan(t, `replay("c", to = copy), rate = 60, duration = "1m"`))
		expect(t, res, plan.ExitInvalid)
		n := len(storedRecords(t, r.fakeBroker, "copy"))
		if n%60 != 0 || n > 600 || !strings.Contains(fmt.Sprint(res.Verdict.Reasons), "the file has changed") {
			t.Errorf("%d records: %q", n, res.Verdict.Reasons)
		}
	})
}

func TestCaptureRetriesIfTheBrokerIsDownWhenItsRangeEnds(t *testing.T) {
	t.Parallel()
	for downtime, want := range map[time.Duration]error{30 * time.Second: nil, time.Hour: kclient.ErrUnreachable} {
		bubble(t, func(t *testing.T) {
			r, end := newRecording(t), time.Now().Add(time.Minute)
			r.Control(func(kmsg.Request) (kmsg.Response, error, bool) {
				if since := time.Since(end); since < 0 || since > downtime {
					return nil, nil, false
				}
				r.KeepControl()
				return nil, errors.New("the broker is down"), true
			})
			got, err := recorder.Record(t.Context(), new(bytes.Buffer), recorder.Options{
				Client: kclient.Config{Brokers: r.ListenAddrs(), Dial: r.dial},
				Topics: []string{"source"}, To: end, Timeout: time.Minute, Progress: func(float64) {},
			})
			if !errors.Is(err, want) || (err == nil && got.Records != 66) {
				t.Errorf("down for %s: %d records, error %v, want %v", downtime, got.Records, err, want)
			}
		})
	}
}

func TestReplayTakesTheArgumentsOfAProducer(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		got := newRecording(t).replay(t, `replay("c", to = copy, partition = 1, timestamp = "-3h")`)
		misplaced := func(r *kgo.Record) bool {
			return r.Partition != 1 || time.Since(r.Timestamp).Round(time.Minute) != 3*time.Hour
		}
		if i := slices.IndexFunc(got, misplaced); len(got) != 60 || i >= 0 {
			t.Errorf("record %d of %d has another partition or time", i, len(got))
		}
	})
}
