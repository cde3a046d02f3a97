package script

import (
	"strings"
	"testing"

	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

func TestCaretAlignsUnderWideCharacters(t *testing.T) {
	d := Diagnostic{Pos: plan.Pos{Line: 1, Column: 9}, Width: 3, Source: `f("決済", "注")`}
	if _, pad, width := d.window(windowWidth); len(pad) != 10 || width != 4 {
		t.Errorf("%d carets after %d columns, want 4 after 10", width, len(pad))
	}
}

func TestDiagnosticFitsATerminal(t *testing.T) {
	long := strings.Repeat("several words ", 12)
	for _, filler := range []string{"x", "語", "\t"} {
		side := strings.Repeat(filler, 90)
		d := Diagnostic{Pos: plan.Pos{File: "a.star", Line: 1, Column: 91}, Width: 5, Source: side + "wrong" + side,
			Message: long + "\n" + long, Suggest: long, Example: long, Notes: []string{long}}
		word, caret := -1, -2
		for line := range strings.SplitSeq(d.format(80), "\n") {
			if columns.Width(line) > 80 {
				t.Errorf("%d columns: %s", columns.Width(line), line)
			}
			if before, _, ok := strings.Cut(line, "wrong"); ok {
				word = columns.Width(before)
			}
			caret = max(caret, strings.Index(line, "^^^^^"))
		}
		if word != caret {
			t.Errorf("with %q, the word is in column %d and the caret in %d", filler, word, caret)
		}
	}
}
