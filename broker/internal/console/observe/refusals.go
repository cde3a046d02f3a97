package observe

import (
	"container/list"
	"strings"
	"sync"
	"time"
)

// Limits of Refusals.
const (
	maxRefusals    = 1000
	maxNameBytes   = 256
	maxReasonBytes = 1024
	explainEvery   = 10 * time.Second // the reason for a repeated refusal may change, as when an ACL is added
)

// Clip truncates a name that a client chose, and copies it so that it does not pin a larger string.
func Clip(name string) string { return clip(name, maxNameBytes) }

func clip(s string, n int) string { return strings.Clone(s[:min(len(s), n)]) }

// Refusals keeps the latest distinct refusals of a broker. The zero value is empty. It is safe for concurrent use.
type Refusals struct {
	mu    sync.Mutex
	byKey map[refusalKey]*list.Element
	order list.List // of *refusalEntry, the latest first
}

// refusalKey omits the client ID, which some clients regenerate for each attempt.
type refusalKey struct {
	kind                                                        RefusalKind
	principal, host, listener, operation, resource, name, class string
}

type refusalEntry struct {
	Refusal
	key       refusalKey
	explained time.Time
}

// Add records a refusal without its Reason and Fix. Refusals that are equal, also in class, are counted as one. It calls
// explain only now and then, since clients retry at a high rate.
func (s *Refusals) Add(now time.Time, r Refusal, class string, explain func() (reason, fix string)) {
	short := func(s string) string { return s[:min(len(s), maxNameBytes)] }
	key := refusalKey{r.Kind, short(r.Principal), r.Host, r.Listener, r.Operation, r.Resource, short(r.Name), short(class)}
	s.mu.Lock()
	defer s.mu.Unlock()
	element := s.byKey[key]
	if element == nil {
		key.principal, key.name, key.class = Clip(r.Principal), Clip(r.Name), Clip(class)
		r.Principal, r.Name, r.ClientID, r.First = key.principal, key.name, Clip(r.ClientID), now
		element = s.insert(&refusalEntry{Refusal: r, key: key})
	}
	s.order.MoveToFront(element)
	e := element.Value.(*refusalEntry)
	e.Count, e.Last = e.Count+1, now
	if now.Sub(e.explained) >= explainEvery {
		reason, fix := explain()
		e.Reason, e.Fix, e.explained = clip(reason, maxReasonBytes), clip(fix, maxReasonBytes), now
	}
}

func (s *Refusals) insert(e *refusalEntry) *list.Element {
	if s.byKey == nil {
		s.byKey = map[refusalKey]*list.Element{}
	}
	if len(s.byKey) == maxRefusals {
		delete(s.byKey, s.order.Remove(s.order.Back()).(*refusalEntry).key)
	}
	s.byKey[e.key] = s.order.PushFront(e)
	return s.byKey[e.key]
}

// List returns the refusals, the latest first.
func (s *Refusals) List() (all []Refusal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for e := s.order.Front(); e != nil; e = e.Next() {
		all = append(all, e.Value.(*refusalEntry).Refusal)
	}
	return all
}
