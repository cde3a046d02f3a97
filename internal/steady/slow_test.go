package steady

import (
	"testing"
	"time"
)

// A clock falls behind, and the machine crashes an hour after it has saved that.
func TestFilesAreRedatedAfterACrash(t *testing.T) {
	m := newMachine(MaxSkew)
	m.advance(0, -year)
	if !m.TakeUnsaved() {
		t.Fatal("the clock does not ask to be saved")
	}
	saved, _ := m.State(m.reading())
	m.advance(time.Hour, 0)
	if m.TakeUnsaved() {
		t.Error("it asks again, although the saved state covers the files")
	}
	modified, corrected := m.now, Reading{Wall: m.now.Add(year)}
	c := New(corrected, MaxSkew)
	c.Resume(corrected, saved)
	for _, file := range []time.Time{modified, corrected.Wall} {
		if got := c.RedateFile(file); !got.Equal(corrected.Wall) {
			t.Errorf("a file of %v is dated %v, want %v", file, got, corrected.Wall)
		}
	}
}
