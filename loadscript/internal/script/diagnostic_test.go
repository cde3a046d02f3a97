package script

import (
	"testing"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

func TestCaretAlignsUnderWideCharacters(t *testing.T) {
	d := Diagnostic{Pos: plan.Pos{Line: 1, Column: 9}, Width: 3, Source: `f("決済", "注")`}
	if _, pad, width := d.window(); len(pad) != 10 || width != 4 {
		t.Errorf("%d carets after %d columns, want 4 after 10", width, len(pad))
	}
}
