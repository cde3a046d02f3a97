package coordination

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// slowVerifier completes at its third call.
type slowVerifier struct{ calls atomic.Int32 }

func (v *slowVerifier) VerifyOffsets(context.Context) bool { return v.calls.Add(1) >= 3 }

func TestVerificationRunsOnlyWhileItIsDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var rounds atomic.Int32
		q, v := newVerifyQueue(), new(slowVerifier)
		go q.run(t.Context(), func() { rounds.Add(1) })
		want := func(wantRounds, wantCalls int32) {
			t.Helper()
			time.Sleep(time.Hour)
			if rounds.Load() != wantRounds || v.calls.Load() != wantCalls {
				t.Fatalf("%d rounds and %d calls, want %d and %d", rounds.Load(), v.calls.Load(), wantRounds, wantCalls)
			}
		}
		want(0, 0)
		q.add(v)
		want(3, 3)
		q.signal()
		want(4, 3)
	})
}
