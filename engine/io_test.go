package engine

import (
	"strings"
	"testing"
)

// TestRingAskedFor checks that IO "uring" either works or suggests an alternative, and that "auto" always opens.
func TestRingAskedFor(t *testing.T) {
	ring, how, err := chooseIO(&Options{IO: "uring"})
	switch {
	case err != nil && !strings.Contains(err.Error(), "`auto`"):
		t.Errorf("the error suggests no alternative: %v", err)
	case err == nil && how.backEnd != ringDescription:
		t.Errorf("it is opened with %s", how.backEnd)
	case err == nil:
		if err := ring.Close(); err != nil {
			t.Error(err)
		}
	}
	ring, how, err = chooseIO(&Options{IO: "auto"})
	if err != nil || how.backEnd != IO() {
		t.Fatalf("%s, want %s: %v", how.backEnd, IO(), err)
	}
	if err := ring.Close(); err != nil {
		t.Error(err)
	}
}
