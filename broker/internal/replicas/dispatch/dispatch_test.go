package dispatch

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestBatcher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start, sent := time.Now(), make(chan string, 10)
		b := &Batcher[string, int]{MaxCalls: 2, MaxSize: 7, Size: func(n int) int { return n }, Send: func(to string, batch []int) {
			sent <- fmt.Sprint(time.Since(start), " ", to, batch)
			time.Sleep(time.Duration(batch[0]) * time.Second)
		}}
		for n := 1; n <= 6; n++ {
			b.Add("a", n)
			synctest.Wait()
		}
		b.Add("b", 1) // a busy destination does not delay another
		b.Close()
		for _, want := range []string{"0s a[1]", "0s a[2]", "0s b[1]", "1s a[3 4]", "2s a[5 6]"} {
			if got := <-sent; got != want {
				t.Errorf("sent %s, want %s", got, want)
			}
		}
		if b.Add("a", 1) || len(sent) > 0 || len(b.queues) > 0 {
			t.Error("a closed Batcher takes items, or keeps some")
		}
	})
}

func TestBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pauses := func(ctx context.Context, b Backoff, wake chan struct{}) (all []time.Duration) {
			for start := time.Now(); len(all) < 4 && b.Wait(ctx, wake); start = time.Now() {
				all = append(all, time.Since(start))
			}
			return all
		}
		soon, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
		defer cancel()
		woken := make(chan struct{})
		close(woken)
		got := fmt.Sprint(pauses(soon, Backoff{Min: time.Second}, nil), pauses(t.Context(), Backoff{Min: time.Second}, nil),
			pauses(t.Context(), Backoff{Min: time.Second, Max: 3 * time.Second}, nil), pauses(t.Context(), Backoff{Min: time.Second}, woken))
		if want := "[1s] [1s 1s 1s 1s] [1s 2s 3s 3s] [0s 0s 0s 0s]"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}
