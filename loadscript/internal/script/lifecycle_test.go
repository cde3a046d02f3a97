package script

import (
	"encoding/json"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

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
