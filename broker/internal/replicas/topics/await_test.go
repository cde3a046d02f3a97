package topics

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// TestAwaitApplied checks that a request returns even if this broker cannot apply its change.
func TestAwaitApplied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCatalog(true)
		begun := time.Now()
		if err := c.awaitApplied(t.Context(), 7); !errors.Is(err, ErrNotApplied) || time.Since(begun) > applyTimeout {
			t.Errorf("%v after %v", err, time.Since(begun))
		}
		short, cancel := context.WithTimeout(t.Context(), applyTimeout/2)
		defer cancel()
		if err := c.awaitApplied(short, 7); !errors.Is(err, ErrNotApplied) {
			t.Errorf("with a shorter deadline: %v", err)
		}
		time.AfterFunc(applyTimeout/2, func() { c.progress.advance(7) })
		if err := c.awaitApplied(t.Context(), 7); err != nil {
			t.Error(err)
		}
	})
}
