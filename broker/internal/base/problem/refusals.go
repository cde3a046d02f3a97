package problem

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// refusalLifetime is how long a refusal is reported.
const refusalLifetime = time.Minute

// Refusals reports the limits that have refused a client recently. The zero value is ready, and a nil Refusals records
// nothing. It is safe for concurrent use.
type Refusals struct {
	mu     sync.Mutex
	latest map[string]refusal
}

type refusal struct {
	at  time.Time
	why string
}

// Add records a refusal. what is a constant plural, such as "new connections". why has the cause and the remedy, and must
// name no user or topic, because anyone may read /readyz.
func (r *Refusals) Add(what, why string) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.latest == nil {
		r.latest = map[string]refusal{}
	}
	r.latest[what] = refusal{time.Now(), why}
}

// Problems implements Reporter.
func (r *Refusals) Problems() (all []Problem) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, what := range slices.Sorted(maps.Keys(r.latest)) {
		if x := r.latest[what]; time.Since(x.at) < refusalLifetime {
			all = append(all, Problem{Code: CapacityExhausted, Message: what + " are refused: " + x.why})
		}
	}
	return all
}
