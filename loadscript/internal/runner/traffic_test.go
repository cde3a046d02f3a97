package runner

import (
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/loadscript/internal/script"
)

// scripted returns the plan of a scenario with the given arguments, in which t is a topic of 24 partitions.
func scripted(t *testing.T, args string, defaults plan.Defaults) *plan.Plan {
	t.Helper()
	source := `t = topic("t", partitions = 24, keep = True)` + "\n" + `scenario("s", ` + args + ")"
	s, err := script.Load(t.Context(), script.Options{Path: filepath.Join(t.TempDir(), "s.star"), Source: []byte(source), Defaults: defaults})
	if err != nil {
		t.Fatal(err)
	}
	return s.Plan
}

// traffic runs a plan in virtual time, and returns its result and the records of topic t.
func traffic(t *testing.T, p *plan.Plan) (result report.Scenario, records []*kgo.Record) {
	t.Helper()
	bubble(t, func(t *testing.T) {
		c := fake(t)
		res := run(t, c, p)
		expect(t, res, plan.ExitPass)
		result, records = res.Scenarios[0], storedRecords(t, c, "t")
	})
	return result, records
}

func TestKeylessRecordsFillTheirBatches(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		args                           string
		batchSize, batches, partitions int
	}{
		// A linger has 48 records, or 5.1 kB, so the fourth batch passes 16 KiB.
		{`linger = "47.5ms"`, 0, 25, 7},
		{`linger = "47.5ms"`, 50_000, 25, 3},
		{`linger = "47.5ms", partitioner = "rotate"`, 0, 25, 24},
		{`linger = "4.5ms"`, 0, 240, 8},
	} {
		p := scripted(t, `produce(t, value = gen.bytes(100), `+c.args+`), rate = 1000, duration = "1.2s"`, plan.Defaults{BatchBytes: c.batchSize})
		p.Scenarios[0].Produce[0].NoProbes = true
		s, records := traffic(t, p)
		reached := map[int32]bool{}
		for _, r := range records {
			reached[r.Partition] = true
		}
		noted := strings.Contains(fmt.Sprint(s.Notes), fmt.Sprintf("reached %d of the 24", len(reached)))
		if extra := int(s.Wire.Batches) - c.batches; extra < -2 || extra > 2 || len(reached) != c.partitions || noted != (c.partitions < 24) {
			t.Errorf("%+v: %d batches in %d partitions, notes %q", c, s.Wire.Batches, len(reached), s.Notes)
		}
	}
}

func TestBatchSizeCountsCompressedBytes(t *testing.T) {
	t.Parallel()
	for args, larger := range map[string]bool{
		`t`: true, `t, batch = "16KiB"`: false, `topic("t", keep = True, config = {"max.message.bytes": "16384"})`: false,
	} {
		s, _ := traffic(t, scripted(t, `produce(`+args+`, value = gen.bytes(1000, compressible = 0.8)), rate = 500, duration = "1s"`,
			plan.Defaults{BatchBytes: 16384, Compression: "snappy", Linger: time.Second}))
		if got := s.Wire.MaxBatchBytes; (larger && (got < 20_000 || got > 5*16384)) || (!larger && got > 16384) {
			t.Errorf("%s: the largest batch had %d bytes before compression", args, got)
		}
	}
}

func TestLargeRecordsAndBatchesFitTheirTopic(t *testing.T) {
	t.Parallel()
	const small = `value = gen.bytes(100000), linger = "1s"`
	for _, c := range []struct {
		flows     string
		batchSize int
		capped    bool
	}{
		{`produce("t", value = gen.bytes("1MiB"), rate = 2)`, 0, false},
		{`produce("t", value = gen.bytes("1MiB"), rate = 2)`, 16384, false},
		{`produce("t", value = gen.bytes("1MiB"), rate = 3, batch = "4MiB", linger = "1s")`, 0, false},
		{`produce("t", ` + small + `, rate = 25, partition = 0)`, 2_000_000, true},
		{`produce("t", ` + small + `, rate = 25, partition = 0, compression = "lz4")`, 2_000_000, true},
		{`produce("t", ` + small + `, rate = 25, partition = 0, batch = "4MiB")`, 0, true},
	} {
		p := scripted(t, c.flows+`, duration = "1s"`, plan.Defaults{BatchBytes: c.batchSize})
		s, _ := traffic(t, p)
		if capped := strings.Contains(fmt.Sprint(s.Notes), "limited to 1048588 bytes"); capped != c.capped {
			t.Errorf("%+v: notes %q", c, s.Notes)
		}
	}
}

func TestDefaultBatchFitsASmallLimitWithAnyCodec(t *testing.T) {
	t.Parallel()
	const flow = `produce(topic("small", partitions = 1, config = {"max.message.bytes": "65536"}), linger = "1s", compression = %q, %s)`
	// zstd is missing because its decoder's finalizer cannot run outside the bubble that made it.
	for _, codec := range []string{"none", "gzip", "snappy", "lz4"} {
		for _, value := range []string{`value = gen.bytes(1000)`, `value = gen.bytes(sizes.lognormal(p50 = 900, p99 = 2000))`} {
			s, _ := traffic(t, scripted(t, fmt.Sprintf(flow, codec, value)+`, rate = 200, duration = "1s"`, plan.Defaults{}))
			if s.Totals.Acked != 200 || s.Wire.MaxBatchBytes > 65536 {
				t.Errorf("%s, %s: %d acknowledged, in batches of up to %d bytes", codec, value, s.Totals.Acked, s.Wire.MaxBatchBytes)
			}
		}
	}

	// The script's own batch may fit once it is compressed.
	own := fmt.Sprintf(flow, "gzip", `value = gen.bytes(1000, compressible = 0.9), batch = "256KiB"`)
	if s, _ := traffic(t, scripted(t, own+`, rate = 200, duration = "1s"`, plan.Defaults{})); s.Wire.MaxBatchBytes <= 65536 {
		t.Errorf("the script's batch was limited to %d bytes", s.Wire.MaxBatchBytes)
	}
}

func TestMessageLimitsFollowTheRecords(t *testing.T) {
	t.Parallel()
	p := scripted(t, `produce("a", value = gen.bytes("2MiB")), produce("small"), process("a", to = "b", group = "g"), rate = 1, duration = "1s"`,
		plan.Defaults{})
	if got := p.MessageLimits(); len(got) != 2 || got["a"] != 2<<20+plan.BatchOverhead || got["b"] <= got["a"] {
		t.Errorf("limits %v", got)
	}
}

func TestAnUnsetLingerIsNoted(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		args     string
		defaults plan.Defaults
		noted    bool
	}{
		{"", plan.Defaults{}, true},
		{`linger = "0s"`, plan.Defaults{}, false},
		{`linger = "5ms"`, plan.Defaults{}, false},
		{"", plan.Defaults{NoLinger: true}, false},
		{`value = gen.bytes("16KiB")`, plan.Defaults{}, false},
	} {
		s, _ := traffic(t, scripted(t, `produce("t", `+c.args+`), rate = 20, duration = "1s"`, c.defaults))
		if noted := strings.Contains(fmt.Sprint(s.Notes), "1.0 records per batch, because linger is not set"); noted != c.noted {
			t.Errorf("%+v: notes %q", c, s.Notes)
		}
	}
}

func TestScenariosThatNeedEveryPartitionRotate(t *testing.T) {
	t.Parallel()
	const faults = `faults = [fault.pause(target.random(), at = "1s", duration = "1s")]`
	for args, want := range map[string]string{
		`produce(t), consume(t, group = "g", members = 2)`:                     plan.Sticky,
		`produce(t), consume(t, group = "g", members = 2, think_time = "1ms")`: plan.Rotate,
		`produce(t), watch("g")`:                                               plan.Rotate,
		`produce(t, partitioner = "sticky"), watch("g")`:                       plan.Sticky,
		`produce(t), thresholds = ["produce.unavailable.max < 1s"]`:            plan.Rotate,
		`produce(t), ` + faults:                                                plan.Rotate,

		`produce(t), rate = 5, duration = "9s"); scenario("b", produce("u"), beside = "s", ` + faults: plan.Rotate,
		`produce(t), rate = 5, duration = "9s"); scenario("b", produce("u"), ` + faults:               plan.Sticky,
	} {
		p := scripted(t, args+`, rate = 5, duration = "9s"`, plan.Defaults{})
		if got := p.WithPartitioners(false).Scenarios[0].Produce[0].Partitioner; got != want {
			t.Errorf("%s: %s, want %s", args, got, want)
		}
	}
}

// The test changes GOMAXPROCS, so it is not parallel.
func TestRecordsDoNotDependOnCores(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	var runs [2][]string
	for i, cores := range []int{1, 8} {
		runtime.GOMAXPROCS(cores)
		_, records := traffic(t, scripted(t, `produce(t, producers = 12, key = gen.uuid(), value = [gen.seq(), gen.int(1, 9999)]),
			rate = 200, duration = "1s", arrivals = "poisson", seed = 7`, plan.Defaults{}))
		for _, r := range records {
			runs[i] = append(runs[i], string(r.Key)+string(r.Value))
		}
		slices.Sort(runs[i])
	}
	if len(runs[0]) < 100 || !slices.Equal(runs[0], runs[1]) {
		t.Errorf("the %d records on one core differ from the %d on eight", len(runs[0]), len(runs[1]))
	}
}

func TestEventTime(t *testing.T) {
	t.Parallel()
	p := scripted(t, `produce(t, value = gen.now("unix_ms"), linger = "20ms", timestamp = timestamps.mix({"-1h": 4, "-3h": 1})), consume(t),
		rate = 500, duration = "1s", thresholds = ["errors.rate <= 0%", "e2e.latency.max < 1s"]`, plan.Defaults{})
	s, records := traffic(t, p)
	ages := map[time.Duration]int{}
	for _, r := range records {
		ages[s.Started.Sub(r.Timestamp).Round(time.Hour)]++
		if string(r.Value) != strconv.FormatInt(r.Timestamp.UnixMilli(), 10) {
			t.Fatalf("gen.now() is %s in a record with the timestamp %d", r.Value, r.Timestamp.UnixMilli())
		}
	}
	// The probes are among the records, and none may have the send time.
	if late := ages[3*time.Hour]; late < 70 || late > 130 || late+ages[time.Hour] != len(records) {
		t.Errorf("records by age: %v", ages)
	}
	for retention, want := range map[string]bool{"7200000": true, "14400000": false} {
		topic := flow.Topic{Plan: plan.Topic{Name: "t"}, Settings: workload.Settings{"retention.ms": retention}}
		if topic.Expires(&p.Scenarios[0], time.Second) != want {
			t.Errorf("retention.ms=%s: want expiry to be %t", retention, want)
		}
	}
	p.Scenarios[0].Produce[0].Topic.Config = []plan.Config{{Name: "message.timestamp.type", Value: "LogAppendTime"}}
	if s, _ := traffic(t, p); !strings.Contains(fmt.Sprint(s.Notes), "the broker replaced the timestamps") {
		t.Errorf("notes with LogAppendTime: %q", s.Notes)
	}
}

func TestDeliveryTimeoutCountsFromTheSendTime(t *testing.T) {
	t.Parallel()
	for _, args := range []string{``, `timestamp = "-1h"`, `timestamp = "30m"`, `timestamp = "-1h", idempotent = False`} {
		for timeout, want := range map[time.Duration]int64{2 * time.Second: 0, time.Minute: 10} {
			p := scripted(t, `produce(t, `+args+`), rate = 10, duration = "1s", drain = "2m"`, plan.Defaults{DeliveryTimeout: timeout})
			p.Scenarios[0].Produce[0].NoProbes = true
			bubble(t, func(t *testing.T) {
				c, begun := fake(t), time.Now()
				c.Fault(kfake.Fault{
					Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.NotEnoughReplicas, Count: 1 << 20,
					When: func(kmsg.Request) bool { return time.Since(begun) < 20*time.Second },
				})
				s := run(t, c, p).Scenarios[0]
				timedOut := strings.Contains(fmt.Sprint(s.Notes), kgo.ErrRecordTimeout.Error())
				if s.Totals.Acked != want || s.Totals.Unknown != 10-want || timedOut != (want == 0) {
					t.Errorf("%s with a timeout of %v: totals %+v, notes %q", args, timeout, s.Totals, s.Notes)
				}
			})
		}
	}
}
