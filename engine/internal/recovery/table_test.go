package recovery

import (
	"fmt"
	"iter"
	"os"
	"strings"
	"testing"
)

// allFacts yields every combination of facts, including those that no survey reports.
func allFacts() iter.Seq[Facts] {
	return func(yield func(Facts) bool) {
		for defect := range BadCommitLog + 1 {
			for mode := range Truncating + 1 {
				for rest := range LaterSegments + 1 {
					for bits := range 1 << 9 {
						bit := func(n int) bool { return bits>>n&1 != 0 }
						if !yield(Facts{Defect: defect, Mode: mode, Rest: rest, Frames: bit(0), Batches: bit(1), OneFrame: bit(2),
							Sealed: bit(3), Marked: bit(4), Killed: bit(5), Accepted: bit(6), Exact: bit(7), Nonzero: bit(8)}) {
							return
						}
					}
				}
			}
		}
	}
}

// TestTable checks what must hold for any facts, stated without regard to the order of the rows.
func TestTable(t *testing.T) {
	used := map[string]bool{}
	for f := range allFacts() {
		r := Decide(f)
		used[r.Case] = true
		opens := r.Verdict != Offline && r.Verdict != Refuse && r.Verdict != Remove
		own := opens && f.Mode != Truncating // what follows the end of a truncated log is not its own
		unasked := own && !f.Accepted
		logged := f.Mode != Unlogged
		// what a crash leaves, and what a killed process leaves in an unlogged log
		torn := (f.Rest <= Invalid || (f.Rest == Corrupt && f.Mode == Placing)) && !f.Sealed && (!f.Batches || (f.Mode == Placing && f.OneFrame))
		normal := map[Mode]bool{Closed: !f.Batches && f.Rest == NoRest, Logged: torn, Placing: torn, Truncating: true,
			Unlogged: !f.Sealed && (!f.Killed || f.Rest <= Partial)}[f.Mode]
		for property, violated := range map[string]bool{
			"only the shared files refuse a start":          (r.Verdict == Refuse) != (f.Defect >= BadCheckpoint),
			"only a drop removes a log":                     (r.Verdict == Remove) != (f.Defect == Dropped),
			"a log that lacks durable bytes never opens":    opens && (f.Defect == NoDirectory || f.Defect == MissingBytes),
			"a defect needs an operator":                    opens && f.Defect != NoDefect && !f.Accepted,
			"a crash alone needs no operator":               f.Defect == NoDefect && normal && !opens,
			"an operator can accept any damage at an end":   f.Defect == NoDefect && f.Accepted && !opens,
			"an offline log has a remedy":                   r.Verdict == Offline && f.Defect == NoDefect && r.remedy == ofDefect,
			"synced bytes are never discarded":              own && f.Sealed && f.excess() && r.Verdict != Salvaged,
			"a salvage destroys nothing":                    own && f.Accepted && f.excess() && (r.Verdict != Salvaged || !r.suspect),
			"a log never opens with a rest":                 opens && f.Rest != NoRest && (r.Verdict == Keep || r.Verdict == Replay),
			"intact batches are kept or removed":            opens && f.Batches && !r.adopts && r.Verdict != Discard && r.Verdict != SetAside,
			"an unlogged log keeps its intact batches":      own && !logged && f.Batches && !r.adopts,
			"a logged log adopts only exact placed batches": unasked && logged && r.adopts && (f.Mode != Placing || !f.Exact),
			"exact batches are never removed":               own && f.Batches && f.Exact && !r.adopts,
			"only a proven torn write goes without a copy": own && logged && f.Rest != NoRest && f.Nonzero && !r.copies(f) &&
				(f.Mode != Placing || !f.Marked),
			"what follows a truncation may be a later append": opens && f.Mode == Truncating && f.excess() && !r.copies(f),
			"only a proven torn frame destroys batches": own && f.Batches && !r.adopts && r.Verdict == Discard &&
				(f.Mode != Placing || !f.OneFrame || !f.Marked),
			"only a power cut costs an unlogged log a whole batch": unasked && !logged && f.Killed && f.Rest >= Invalid,
			"a logged log never loses a later segment":             unasked && logged && f.Rest == LaterSegments,
			"corruption is not taken for a torn write":             unasked && f.Mode == Logged && f.Rest == Corrupt,
			"frames are never ignored":                             f.Frames && r.Verdict == Keep,
		} {
			if violated {
				t.Fatalf("%s: case %s (%s) for %+v", property, r.Case, r.Verdict, f)
			}
		}
	}
	for _, r := range Table {
		if !used[r.Case] {
			t.Errorf("case %s never applies", r.Case)
		}
	}
}

func TestFormatShowsTheTable(t *testing.T) {
	var want strings.Builder
	want.WriteString("| Case | Facts | Verdict |\n|---|---|---|\n")
	for _, r := range Table {
		fmt.Fprintf(&want, "| %s | %s | %s |\n", r.Case, r.When, r.Verdict)
	}
	page, err := os.ReadFile("../../FORMAT.md")
	if err != nil || !strings.Contains(string(page), want.String()+"\n") {
		t.Errorf("engine/FORMAT.md must contain this table (%v):\n%s", err, &want)
	}
}
