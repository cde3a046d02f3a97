package sandbox

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/plan/script"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
)

func TestLargeFileIsStreamed(t *testing.T) {
	const thirds = 333_334
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "rows"), []byte(strings.Repeat("a\nb\nc\n", thirds)), 0o600); err != nil {
		t.Fatal(err)
	}
	var printed strings.Builder
	s, err := Read(t.Context(), script.Options{Path: filepath.Join(dir, "x.star"), Print: &printed, Source: []byte(`print("once")
scenario("s", produce("t", key = keys.file("rows"), value = [gen.file("rows")]), executor = records(1))`)})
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
