package runner

import (
	"fmt"
	"strings"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// The 1,500 records outgrow a decimal of three digits, and fit one of four.
func TestSchemaMismatchInvalidatesTheRun(t *testing.T) {
	t.Parallel()
	for precision, code := range map[int]plan.ExitCode{3: plan.ExitInvalid, 4: plan.ExitPass} {
		v := plan.Value{Kind: "encoded", Size: 3, List: []plan.Value{{Kind: "seq"}},
			Schema: &plan.Schema{Kind: "avro",
				Text: fmt.Sprintf(`{"type": "bytes", "logicalType": "decimal", "precision": %d}`, precision)}}
		res := runVirtual(t, load(func(sc *plan.Scenario) {
			sc.Produce[0].Value, sc.Produce[0].Key = v, plan.Key{Kind: "generated", Value: &v}
		}))
		expect(t, res, code)
		if reasons := strings.Join(res.Verdict.Reasons, "\n"); code != plan.ExitPass && !strings.Contains(reasons,
			"1000 replaced by an earlier value; topic orders: 100") {
			t.Errorf("reasons: %s", reasons)
		}
	}
}
