package script

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
)

func TestLifecyclePredictsItsLoad(t *testing.T) {
	s := load(t, `scenario("s", lifecycle(
    step("login", "t", value = "in", next = "click"),
    step("click", "t", value = "click", after = "1s", next = {"click": 80, None: 20}),
    key = gen.entity(gen.uuid()), weight = 1), produce("u", weight = 3), rate = "400/s", duration = "10m")`).Plan.Scenarios[0]
	// By Little's law, 100 sessions a second that last 5 s on average leave 500 open.
	open, _ := s.OpenEntities()
	rate := s.Due(5*time.Minute+time.Second) - s.Due(5*time.Minute)
	if visits := s.Produce[1].Step.Visits; visits != 5 || math.Abs(open-500) > 10 || math.Abs(rate-900) > 1e-6 || s.RecordRate(400) != 900 {
		t.Errorf("%v clicks, %v open, %v records/s, peak %v", visits, open, rate, s.RecordRate(400))
	}
	if got := s.LabelRate(800, plan.FormatRate); got != "800/s (200 entities/s, 1.8k records/s)" {
		t.Errorf("twice the rate is %s", got)
	}
}

func TestLifecycleRateOmitsTheStepsAfterAnAbort(t *testing.T) {
	s := load(t, `scenario("s", lifecycle(step("a", "t", value = "a", next = "b"), step("b", "t", value = "b", next = "c", transaction = None),
    step("c", "t", value = "c"), key = gen.entity(gen.uuid()), transaction = txn(5, abort = 0.3)), rate = "100/s", duration = "1m")`).Plan.Scenarios[0]
	if got := s.LabelRate(100, plan.FormatRate); got != "100 entities/s (240 records/s)" {
		t.Errorf("the rate is %s", got)
	}
}

func TestEntityFieldsLastThroughTheSteps(t *testing.T) {
	dir := t.TempDir()
	var fields []string
	for _, name := range strings.Fields("id one two picked a event again") {
		fields = append(fields, `{"name": "`+name+`", "type": "string"}`)
	}
	schema := `{"type": "record", "name": "Order", "fields": [` + strings.Join(fields, ", ") + `]}`
	if err := os.WriteFile(filepath.Join(dir, "order.avsc"), []byte(schema), 0o600); err != nil {
		t.Fatal(err)
	}
	loaded, err := Load(t.Context(), Options{Path: filepath.Join(dir, "x.star"), Source: []byte(`
row = gen.json({"a": gen.uuid(), "b": gen.uuid()})
whole, twice, event = gen.entity(row), gen.shared(gen.uuid()), gen.shared(gen.uuid())
order = gen.entity({"id": gen.uuid(), "one": twice, "two": twice, "picked": gen.json({"x": gen.uuid()})["x"]})
value = dict(order, a = whole["a"], event = event, again = event)
scenario("s", lifecycle(step("a", "t", value = value, next = "b"), step("b", "u", value = gen.avro("order.avsc", value)),
    key = gen.template("order-{{id}}", {"id": order["id"]})), rate = "10/s", duration = "1s")`)})
	if err != nil {
		t.Fatal(err)
	}
	s := loaded.Plan.Scenarios[0]
	var steps [2]*gen.Records
	for i := range steps {
		steps[i], err = gen.NewRecords(&s.Produce[i], 1, i, 0, 1)
		if err != nil {
			t.Fatal(err)
		}
	}
	seen := map[string]bool{}
	for range 3 {
		var values [2]struct{ ID, One, Two, Picked, A, Event, Again string }
		var fields []byte
		for i, step := range steps {
			var sample gen.Sample
			sample, fields = step.SampleStep(gen.SampleTime, fields)
			v := &values[i]
			if err := json.Unmarshal(sample.Value, v); err != nil || string(sample.Key) != "order-"+v.ID || v.One != v.Two ||
				v.Event != v.Again || seen[v.Event] {
				t.Fatalf("key %s, value %s: %v", sample.Key, sample.Value, err)
			}
			seen[v.Event], v.Event, v.Again = true, "", ""
		}
		if values[0] != values[1] {
			t.Errorf("the fields changed: %+v", values)
		}
		for _, id := range []string{values[0].ID, values[0].One, values[0].Picked, values[0].A} {
			if seen[id] {
				t.Errorf("%q was drawn twice", id)
			}
			seen[id] = true
		}
	}
}

func TestEverythingThatProducesTakesTheSameArguments(t *testing.T) {
	const args = `producers = 3, headers = {"h": "v"}, timestamp = "-5m", acks = "all", idempotent = True, compression = "lz4",
    linger = "7ms", batch = "2MiB", transaction = transaction, partition = 1, client_id = "c"`
	loaded, err := Load(t.Context(), Options{Path: "testdata/design/x.star", Source: []byte(`
id, transaction = gen.entity(gen.uuid()), txn(5)
args = dict(` + args + `)
scenario("s", produce(topic("t", partitions = 2), **args), lifecycle(step("own", "t", value = None, **args), key = id),
    lifecycle(step("inherited", "t", value = "v", next = "other"), step("other", "t", value = "v", timestamp = None, linger = "1ms"), key = id, **args),
    replay("lib/orders.kcat", to = "t", **args), rate = "10/s", duration = "1s")`)})
	if err != nil {
		t.Fatal(err)
	}
	flows := loaded.Plan.Scenarios[0].Produce
	for i, p := range flows {
		got := fmt.Sprintln(p.Producers, len(p.Headers), p.EventAge(time.Time{}), p.Acks, p.Idempotent, p.Compression, p.Linger, p.BatchBytes,
			p.Transaction.Records, p.Pinned, p.Partition, p.ClientID)
		want := "3 1 5m0s all true lz4 7ms 2097152 5 true 1 c\n"
		if i == 3 {
			want = strings.NewReplacer("5m0s", "0s", "7ms", "1ms").Replace(want)
		}
		if got != want || len(flows) != 5 {
			t.Errorf("flow %d of %d: %s", i, len(flows), got)
		}
	}
}

func TestSweepMeasuresOnlyOnceEveryStepRuns(t *testing.T) {
	// The last step begins 9.5 s after a constant rate does. want has the warm-up and the duration.
	for args, want := range map[string]string{
		`rate = "50/s", duration = "4s"`:                                     "10s 14s",
		`rate = "50/s", duration = "7s", warmup = "3s"`:                      "10s 14s",
		`rate = "50/s", duration = "34s", warmup = "30s"`:                    "30s 34s",
		`stages = [ramp("20s", "50/s"), hold("9s", "50/s")], warmup = "25s"`: "30s 34s",
	} {
		s := load(t, `scenario("s", lifecycle(step("a", "t", value = "a", next = {"b": 1, None: 1}), step("b", "t", value = "b", after = "9.5s"),
    key = gen.entity(gen.uuid())), `+args+`)`).Plan.Scenarios[0]
		s.MeasureAllSteps()
		first := s.Due(s.Warmup+time.Second) - s.Due(s.Warmup)
		if got := fmt.Sprint(s.Warmup, s.Duration()); got != want || math.Abs(first-75) > 1e-6 {
			t.Errorf("%s: %s, with %v records in the first second", args, got, first)
		}
	}
}
