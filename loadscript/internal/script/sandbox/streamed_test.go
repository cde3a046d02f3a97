package sandbox

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/records/gen"
	"github.com/streambus/streambus/loadscript/internal/script"
)

func TestLargeFileIsStreamed(t *testing.T) {
	const thirds = 333_334
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "rows"), []byte(strings.Repeat("a\nb\nc\n", thirds)), 0o600); err != nil {
		t.Fatal(err)
	}
	var printed strings.Builder
	s, err := Read(t.Context(), script.Options{Path: filepath.Join(dir, "x.star"), Print: &printed, Source: []byte(`print("once")
scenario("s", produce("t", key = gen.file("rows"), value = [gen.file("rows")]), executor = records(1))`)})
	if err != nil || strings.Count(printed.String(), "once") != 1 {
		t.Fatalf("%v, and the script printed %q", err, &printed)
	}
	flow := &s.Plan.Scenarios[0].Produce[0]
	if v := flow.Key.Value; v.Pool != nil || v.Rows() != 3*thirds || !flow.OrdersRows() {
		t.Fatalf("%d of %d rows are in the plan", len(v.Pool), v.Rows())
	}
	// The second of 100 workers reads the file twice.
	records, err := gen.NewRecords(flow, 1, 0, 1, 100)
	if err != nil {
		t.Fatal(err)
	}
	for row := 1; row < 6*thirds; row += 100 {
		if got, want := records.Sample(0), "abc"[row%3:][:1]; string(got.Key) != want || string(got.Value) != `["`+want+`"]` {
			t.Fatalf("row %d is %q", row, got)
		}
	}
}

func TestTableIsHeldOnce(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"a.csv": "x,y,z\n1,2,3\n4,5,6\n", "b.csv": "x\n7\n8\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	s, err := Read(t.Context(), script.Options{Path: filepath.Join(dir, "x.star"), Source: []byte(`
def send(name):
    row = gen.file("a.csv", json = True)
    scenario(name, produce("t", value = dict(row, b = gen.file("b.csv", json = True)["x"])), executor = records(1))
send("one")
send("two")`)})
	if err != nil {
		t.Fatal(err)
	}
	uses, copies := s.Plan.Pools(), map[*[]byte]bool{}
	for _, pool := range uses {
		copies[&(*pool)[0]] = true
	}
	if len(uses) != 8 || len(copies) != 2 {
		t.Errorf("%d uses have %d copies of the two tables", len(uses), len(copies))
	}
	records, err := gen.NewRecords(&s.Plan.Scenarios[1].Produce[0], 1, 0, 1, 2)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := string(records.Sample(0).Value), `{"x":4,"y":5,"z":6,"b":8}`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestLargeTableIsNotConvertedInTheSandbox(t *testing.T) {
	const rows = 4200
	dir, cell := t.TempDir(), strings.Repeat("x", 4000)
	if err := os.WriteFile(filepath.Join(dir, "a.csv"), []byte("a,b\n"+strings.Repeat(cell+","+cell+"\n", rows)), 0o600); err != nil {
		t.Fatal(err)
	}
	s, err := Read(t.Context(), script.Options{Path: filepath.Join(dir, "x.star"), Source: []byte(
		`scenario("s", produce("t", value = dict(gen.file("a.csv", json = True), id = gen.uuid())), executor = records(1))`)})
	if err != nil {
		t.Fatal(err)
	}
	if table := s.Plan.Scenarios[0].Produce[0].Value.Fields[1].Value.List[0]; table.Pool != nil || table.Rows() != rows {
		t.Errorf("%d of %d rows are in the plan", len(table.Pool), table.Rows())
	}
}
