package work

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

type jobFunc func()

func (f jobFunc) Run() { f() }

func TestQueueRunsFunctionsFirstAndDrainsWhenStopped(t *testing.T) {
	q := NewQueue()
	var ran []string
	note := func(name string) func() { return func() { ran = append(ran, name) } }
	q.Add(jobFunc(note("job 1")))
	q.Do(note("function 1"))
	q.Do(note("function 2"))

	q.Close()
	if q.Do(note("refused")) {
		t.Error("a closed queue accepted a function")
	}
	q.Add(jobFunc(note("job 2")))

	stopped := make(chan struct{})
	close(stopped)
	q.Run(stopped)
	if want := []string{"function 1", "function 2", "job 1", "job 2"}; !slices.Equal(ran, want) {
		t.Errorf("ran %q, want %q", ran, want)
	}
}

func TestCallersDuringARunShareTheNextOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, resume, errSecond := NewCoalescer(), make(chan struct{}), errors.New("the second run failed")
		var runs atomic.Int32
		operation := func() error {
			if runs.Add(1) > 1 {
				return errSecond
			}
			<-resume
			return nil
		}

		var callers sync.WaitGroup
		for _, want := range []error{nil, errSecond, errSecond, errSecond} {
			callers.Go(func() {
				if err := c.Do(operation); err != want {
					t.Errorf("Do returned %v, want %v", err, want)
				}
			})
			synctest.Wait()
		}
		close(resume)
		callers.Wait()
		if runs.Load() != 2 {
			t.Errorf("the operation ran %d times, want 2", runs.Load())
		}
	})
}

func TestLockAllWaitsForHoldersAndBlocksNewOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := NewNameLocks()
		var all, late atomic.Bool
		expect := func(when string, wantAll, wantLate bool) {
			t.Helper()
			synctest.Wait()
			if all.Load() != wantAll || late.Load() != wantLate {
				t.Errorf("%s: LockAll has returned: %v, and the later Lock: %v; want %v and %v",
					when, all.Load(), late.Load(), wantAll, wantLate)
			}
		}

		n.Lock("a")
		go func() { n.LockAll(); all.Store(true) }()
		synctest.Wait()
		go func() { n.Lock("b"); late.Store(true) }()
		expect("while a name is locked", false, false)
		n.Unlock("a")
		expect("after Unlock", true, false)
		n.UnlockAll()
		expect("after UnlockAll", true, true)
	})
}
