package timerqueue

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// TestAgainstModel sets, moves and cancels timers at random while Run sleeps. Each key must fire exactly at its latest
// deadline, and never after Cancel.
func TestAgainstModel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, r := New[int](), rand.New(rand.NewPCG(1, 1))
		var mu sync.Mutex
		want, fired := map[int]time.Time{}, 0
		go q.Run(t.Context(), func(key int) {
			mu.Lock()
			defer mu.Unlock()
			if at, ok := want[key]; !ok || !at.Equal(time.Now()) {
				t.Errorf("key %d fired at %v, want %v (scheduled: %t)", key, time.Now(), at, ok)
			}
			delete(want, key)
			fired++
		})
		for range 5000 {
			mu.Lock()
			if q.Len() != len(want) {
				t.Errorf("%d keys are scheduled, want %d", q.Len(), len(want))
			}
			if key := r.IntN(20); r.IntN(4) == 0 {
				delete(want, key)
				q.Cancel(key)
			} else {
				want[key] = time.Now().Add(time.Duration(r.IntN(200)) * time.Minute) // also beyond maxSleep
				q.Set(key, want[key])
			}
			mu.Unlock()
			time.Sleep(time.Duration(r.IntN(10)) * time.Minute)
			synctest.Wait()
		}
		time.Sleep(200 * time.Minute)
		synctest.Wait()
		mu.Lock()
		defer mu.Unlock()
		if len(want) > 0 || q.Len() > 0 || fired < 1000 {
			t.Errorf("%d timers fired; %v did not, and %d are still scheduled", fired, want, q.Len())
		}
	})
}

// TestRunStopsWithTimersDue reschedules an overdue key from fire, so Run never sleeps.
func TestRunStopsWithTimersDue(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	q, fired := New[string](), 0
	q.Set("key", time.Time{})
	q.Run(ctx, func(key string) {
		fired++
		if fired == 3 {
			cancel()
		} else if fired > 3 {
			t.Fatal("a timer fired after the context ended")
		}
		q.Set(key, time.Time{})
	})
	if fired != 3 || q.Len() != 1 {
		t.Errorf("fired %d times with %d keys left, want 3 and 1", fired, q.Len())
	}
}
