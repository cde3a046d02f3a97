//go:build race

package lock

import "testing"

func TestTooManyMutexesPanic(t *testing.T) {
	var a, b, c Mutex
	a.Lock()
	b.Lock()
	defer func() {
		if recover() == nil {
			t.Error("locking a third mutex did not panic")
		}
		b.Unlock()
		a.Unlock()
		c.Lock()
		c.Unlock()
		if Seen() != MaxHeld {
			t.Errorf("%d were held at once, want %d", Seen(), MaxHeld)
		}
	}()
	c.Lock()
}
