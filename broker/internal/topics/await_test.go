package topics

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// TestAwaitApplied checks that a request returns even if this broker cannot apply its change.
func TestCarriedOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCatalog(&progress{newer: make(chan struct{})})
		begun := time.Now()
		if err := c.carriedOut(t.Context(), 7); !errors.Is(err, ErrNotYet) || time.Since(begun) > changeTime {
			t.Errorf("%v after %v", err, time.Since(begun))
		}
		hurried, cancel := context.WithTimeout(t.Context(), changeTime/2)
		defer cancel()
		if err := c.carriedOut(hurried, 7); !errors.Is(err, ErrNotYet) {
			t.Errorf("with a shorter deadline: %v", err)
		}
		time.AfterFunc(changeTime/2, func() { c.progress.turned(7) })
		if err := c.carriedOut(t.Context(), 7); err != nil {
			t.Error(err)
		}
	})
}
