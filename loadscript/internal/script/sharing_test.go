package script

import (
	"slices"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
)

// firstKeys returns the keys of a flow's first 60 records, which the given number of workers generate in turn.
func firstKeys(t *testing.T, s *plan.Scenario, flow, workers int) []string {
	t.Helper()
	keys := make([]string, 60)
	for worker := range workers {
		records, err := gen.NewRecords(&s.Produce[flow], s.RecordSeed(), flow, worker, workers)
		if err != nil {
			t.Fatal(err)
		}
		for i := worker; i < len(keys); i += workers {
			keys[i] = string(records.Sample(gen.SampleTime).Key)
		}
	}
	return keys
}

func scenariosOf(t *testing.T, source string) []plan.Scenario {
	t.Helper()
	s, err := Load(t.Context(), Options{Path: "test.star", Source: []byte(source)})
	if err != nil {
		t.Fatal(err)
	}
	return s.Plan.Scenarios
}

func distinctKeys(lists ...[]string) int {
	return len(slices.Compact(slices.Sorted(slices.Values(slices.Concat(lists...)))))
}

func TestFlowsShareIDs(t *testing.T) {
	for _, id := range []string{"gen.shared(gen.uuid())", `gen.shared(gen.bytes(16))`, `gen.shared({"id": gen.uuid()})["id"]`,
		`gen.shared(gen.json({"id": gen.uuid()})["id"])`, `gen.shared(gen.template("{{seq}}-{{uuid}}"))`} {
		s := scenariosOf(t, "id = "+id+`
payments = produce("payments", key = id, value = {"other": gen.shared(gen.uuid()), "id": id})
scenario("a", produce("orders", key = id), payments, executor = records(9), seed = 7)
scenario("same-seed", payments, executor = records(9), seed = 7)
scenario("other", produce("orders", key = id), payments, executor = records(9))`)
		orders := firstKeys(t, &s[0], 0, 1)
		if !slices.Equal(orders, firstKeys(t, &s[0], 1, 3)) || !slices.Equal(orders, firstKeys(t, &s[1], 0, 2)) {
			t.Errorf("%s: the payments do not have the IDs of the orders", id)
		}
		if n := distinctKeys(orders, firstKeys(t, &s[2], 0, 1)); n != 2*len(orders) {
			t.Errorf("%s: two scenarios have only %d distinct IDs", id, n)
		}
	}
}

func TestOrderIDsDoNotRepeatBetweenScenarios(t *testing.T) {
	s := scenariosOf(t, `load("@std/payloads.star", "order_event")
order = order_event()
orders = produce("orders", value = order, key = order["id"])
scenario("a", orders, executor = records(9))
scenario("b", orders, executor = records(9))`)
	a, b := firstKeys(t, &s[0], 0, 1), firstKeys(t, &s[1], 0, 1)
	if a[0] != "0" || distinctKeys(a, b) != len(a)+len(b) {
		t.Errorf("the IDs are %v and %v", a, b)
	}
}
