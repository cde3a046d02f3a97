package mirror

import (
	"flag"
	"fmt"
	"strings"
	"testing"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/tools/pages"
)

var rewrite = flag.Bool("rewrite", false, "regenerate the manual's table of checks")

// TestDocs checks that the manual has the table of checks.
func TestDocs(t *testing.T) {
	page := "# Checks of the mirror\n\nGenerated from the program by `make docs`; do not edit. " +
		"[Verification](mirror.md#verification) explains the results.\n\n" +
		"| Kind | Finding | `--once` | `verify` | `/readyz` | `cutover` | `switch` | `cutover --force` | `back --once` | `reverse` |\n" +
		strings.Repeat("|---", 2+int(purposeCount)) + "|\n"
	for _, row := range checkTable {
		cells := []string{"Any", row.finds}
		if row.kinds != "" {
			cells[0] = "`" + strings.ReplaceAll(row.kinds, " ", "`, `") + "`"
		}
		for _, s := range row.severity {
			cells = append(cells, map[severity]string{notes: "note", fails: "fails", always: "always", lasting: "lasting"}[s])
		}
		page += "| " + strings.Join(cells, " | ") + " |\n"
	}
	pages.Same(t, "../../../../docs/reference/mirror-checks.md", []byte(page), *rewrite)
}

// Whatever blocks a cutover fails verification, a switch and a rehearsal, and --once at least notes it.
func TestOneVerdict(t *testing.T) {
	difference, waiver := Check{Kind: "topic", Result: Differs}, Options{Waivers: []Waiver{{"topic", "*"}}}
	for _, row := range checkTable {
		blocks := func(c Check, p purpose, o Options) bool {
			return row.severity[p] != skips && row.judge(c, p, o).Result == Differs
		}
		if !blocks(difference, forCutover, Options{}) {
			continue
		}
		for rule, holds := range map[string]bool{
			"verify fails":               blocks(difference, forVerify, Options{}),
			"a switch fails":             blocks(difference, forSwitch, Options{}),
			"a rehearsal fails":          blocks(difference, forCutover, Options{Rehearse: true}),
			"a rehearsal accepts lag":    !blocks(difference.lagging(), forCutover, Options{Rehearse: true}),
			"a cutover refuses lag":      blocks(difference.lagging(), forCutover, Options{}),
			"--once makes the check":     row.severity[forOnce] != skips,
			"a waiver applies as listed": blocks(difference, forCutover, waiver) == (row.severity[forCutover] == always),
		} {
			if !holds {
				t.Errorf("%s: it is not true that %s", row.finds, rule)
			}
		}
	}
}

func TestPartialRoundKeepsDifferences(t *testing.T) {
	row := func(name, detail string) Check { return newCheck("acl", name, "", "", Differs, detail) }
	earlier, found := []Check{row("a", "old"), row("b", "old"), row("waived", "old")}, []Check{row("b", "new"), row("c", "new")}
	for transient, want := range []string{"[acl b: new acl c: new]", "[acl a: old acl b: new acl c: new]"} {
		if got := fmt.Sprint(nextDifferences(earlier, found, transient, []Waiver{{"acl", "waived"}})); got != want {
			t.Errorf("with %d transient errors: %s, want %s", transient, got, want)
		}
	}
}

func TestLagHidesNoLoss(t *testing.T) {
	e := evidence{heads: map[partitionID]fetched{{}: {chunk: chunk{batches: batch.Placeholder(0)}}}}
	for start, lag := range map[int64]bool{0: true, 5: false} {
		if c := comparePartition(&partitionLog{end: 20}, &partitionLog{start: start, end: 10}, e, false); c.Result != Differs || c.lag != lag {
			t.Errorf("the target starts at %d: %v, lag: %t", start, c, c.lag)
		}
	}
}
