package script

import (
	"fmt"
	"strings"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/records/gen"
)

func TestSharedKeyIsInKeyValueAndHeader(t *testing.T) {
	for distribution, quote := range map[string]string{
		`keys.zipf(1000, s = 2)`: `"`, `keys.hot(1000, hot = 0.001, format = "decimal")`: ``, `keys.sequential(2)`: `"`,
	} {
		s, err := evaluate(t, nil, "id = gen.shared("+distribution+")", `key = id, value = {"id": id}, headers = {"h": id}`)
		counts, most := map[string]int{}, 0
		for _, line := range sampled(t, s, err, 1000) {
			key, _, _ := strings.Cut(line, "|")
			if want := fmt.Sprintf(`%s|{"id":%s%[1]s%[2]s}|%[1]s`, key, quote); line != want {
				t.Fatalf("%s: got %s, want %s", distribution, line, want)
			}
			counts[key]++
			most = max(most, counts[key])
		}
		if most < 500 || len(counts) < 2 {
			t.Errorf("%s: the most frequent of %d keys has %d of 1,000 records", distribution, len(counts), most)
		}
	}
}

func TestKeyDistributionInAValueDoesNotAllocate(t *testing.T) {
	s, err := evaluate(t, nil, "id = gen.shared(keys.zipf(1000))", `key = id, value = {"id": id}`)
	if err != nil {
		t.Fatal(err)
	}
	r, err := gen.NewRecords(&s.Plan.Scenarios[0].Produce[0], 1, 0, 0, 1)
	if err != nil {
		t.Fatal(err)
	}
	buf := make([]byte, 0, 100)
	if n := testing.AllocsPerRun(100, func() {
		r.Begin(0)
		r.Keys.Append(buf, 0)
		r.Values.Append(buf, 0)
	}); n != 0 {
		t.Errorf("%v allocations per record", n)
	}
}

// The records of a seed depend on the form of the key in the plan, and on the numbers of the links.
func TestKeyDistributionLeavesSeededRecordsAlone(t *testing.T) {
	flows := scenariosOf(t, `
k = keys.zipf(10, format = "int64")
id = gen.shared(gen.uuid())
scenario("s", produce("a", key = k, value = id), produce("b", key = keys.uniform(5), value = id), rate = 5, duration = "5s")`)[0].Produce
	if a, b := flows[0].Key, flows[1].Key; a.Kind != "zipf" || a.Format != "int64" || b.Kind != "uniform" || flows[0].Value.Link != 2 {
		t.Errorf("keys %+v and %+v, link %d", a, b, flows[0].Value.Link)
	}
}
