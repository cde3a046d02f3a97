package fair

import (
	"context"
	"slices"
	"sync"
)

// Slots bounds concurrent work of one kind. It is safe for concurrent use.
type Slots struct {
	limit int64

	mu      sync.Mutex
	held    Ledger
	waiting []*waiter // in order of arrival
}

type waiter struct {
	holder  string
	granted chan struct{}
}

// NewSlots returns that many free slots.
func NewSlots(limit int) *Slots { return &Slots{limit: int64(limit)} }

// Limit returns the number of slots.
func (s *Slots) Limit() int { return int(s.limit) }

// TryAcquire takes a slot if Ledger.Admits allows it.
func (s *Slots) TryAcquire(holder string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	ok := s.held.Admits(holder, 1, s.limit)
	if ok {
		s.held.Add(holder, 1)
	}
	return ok
}

// Acquire waits for a slot within the limit. Holders take turns, however many waiters each has. Errors: ctx's cause.
func (s *Slots) Acquire(ctx context.Context, holder string) error {
	w := &waiter{holder, make(chan struct{})}
	s.mu.Lock()
	s.waiting = append(s.waiting, w)
	s.grant()
	s.mu.Unlock()
	select {
	case <-w.granted:
		return nil
	case <-ctx.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.Index(s.waiting, w)
	if i < 0 {
		return nil // granted in the same moment
	}
	s.waiting = slices.Delete(s.waiting, i, i+1)
	return context.Cause(ctx)
}

// Release returns a holder's slot. Its other waiters move to the end of the queue.
func (s *Slots) Release(holder string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.held.Add(holder, -1)
	var others, own []*waiter
	for _, w := range s.waiting {
		if w.holder == holder {
			own = append(own, w)
		} else {
			others = append(others, w)
		}
	}
	s.waiting = append(others, own...)
	s.grant()
}

// grant gives the free slots to the head of the queue. The caller holds mu.
func (s *Slots) grant() {
	for ; len(s.waiting) > 0 && s.held.Used() < s.limit; s.waiting = s.waiting[1:] {
		s.held.Add(s.waiting[0].holder, 1)
		close(s.waiting[0].granted)
	}
}

// Largest returns the holder of the most slots.
func (s *Slots) Largest() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	holder, _ := s.held.Largest()
	return holder
}
