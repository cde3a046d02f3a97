package harness

import (
	"context"
	"testing"
	"time"
)

// Timeout bounds the wait for something that must happen. It only ends hangs, and is generous for busy machines.
// Tests set a timeout to Forever to show that an operation does not wait for it.
const (
	Timeout = 2 * time.Minute
	Forever = 5 * Timeout
)

// Context returns a context that ends after Timeout or with the test.
func Context(t *testing.T) context.Context { return Within(t, Timeout) }

// Within returns a context that ends after d or with the test.
func Within(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// Must fails the test at once if err is not nil.
func Must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
