package output

import (
	"testing"

	"github.com/streambus/streambus/loadscript/internal/report"
)

func TestNamesStayTextInTheSeries(t *testing.T) {
	for name, want := range map[string]string{"=1+1": "'=1+1", "\t@SUM(A1)": "'\t@SUM(A1)", "-10%": "'-10%", "step-1": "step-1"} {
		if row := csvRow(name, name, report.Second{}); row[0] != want || row[2] != want {
			t.Errorf("%q became scenario %q and stage %q, want %q", name, row[0], row[2], want)
		}
	}
}
