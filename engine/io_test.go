package engine

import (
	"strings"
	"testing"
)

// TestRingAskedFor: an engine that is to use io_uring does, or says what to do instead; one that may choose opens either way.
func TestRingAskedFor(t *testing.T) {
	ring, how, err := chooseIO(&Options{IO: "uring"})
	switch {
	case err != nil && !strings.Contains(err.Error(), "`auto`"):
		t.Errorf("it does not say what to do: %v", err)
	case err == nil && how.backEnd != ringWords:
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
