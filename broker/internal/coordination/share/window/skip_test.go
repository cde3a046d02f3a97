package window

import "testing"

// An empty range says nothing about the records before it.
func TestSkipIgnoresARangeBeyondTheWindow(t *testing.T) {
	w := New(10)
	if n := w.Skip(Range{11, 20}); n != 0 || w.Start() != 10 || w.End() != 10 {
		t.Errorf("after a gap: %d offsets are finished, and the window is [%d, %d)", n, w.Start(), w.End())
	}
	if n := w.Skip(Range{10, 20}); n != 10 || w.Start() != 20 {
		t.Errorf("at the end: %d offsets are finished, and the window starts at %d", n, w.Start())
	}
}
