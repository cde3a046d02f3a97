package segment

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestTrustAheadLastsLonger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var x trust
		x.set(0, 1, trustAheadFor)
		x.set(1, 2, trustFor) // must not inherit the longer time
		x.set(2, 3, trustAheadFor)
		want := func(margin time.Duration, want [3]bool) {
			t.Helper()
			runs := x.lasting(margin)
			if got := [3]bool{runs.has(0), runs.has(1), runs.has(2)}; got != want {
				t.Errorf("trusted: %v, want %v", got, want)
			}
		}
		want(0, [3]bool{true, true, true})
		want(trustFor, [3]bool{true, false, true})
		time.Sleep(trustFor)
		want(0, [3]bool{true, false, true})
		time.Sleep(trustAheadFor - trustFor)
		want(0, [3]bool{})
	})
}
