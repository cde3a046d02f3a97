package measure

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// maxEvents limits the events kept for the results. The sink receives all events.
const maxEvents = 10_000

// Timeline records a scenario's events and serializes its calls to the sink. It is safe for concurrent use.
type Timeline struct {
	sink    report.Sink // may be nil
	clocks  *Clocks
	onFault func(report.Event) // called at the start and the end of each fault and incident

	mu     sync.Mutex
	name   string         // the scenario's name in the sink; guarded by mu
	events []report.Event // guarded by mu; in the order added
}

// NewTimeline returns an empty timeline. sink and onFault may be nil.
func NewTimeline(sink report.Sink, clocks *Clocks, onFault func(report.Event)) *Timeline {
	return &Timeline{sink: sink, clocks: clocks, onFault: onFault}
}

// Begin tells the sink that a scenario starts.
func (t *Timeline) Begin(name string, started time.Time) {
	t.Finish()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.name = name
	if t.sink != nil {
		t.sink.Begin(name, started)
	}
}

// Finish tells the sink that the scenario has ended. It is idempotent.
func (t *Timeline) Finish() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.sink != nil && t.name != "" {
		t.sink.End(t.name)
	}
	t.name = ""
}

// Publish passes a row to the sink.
func (t *Timeline) Publish(row report.Second, latencies map[string]*hist.Histogram) {
	if t.sink != nil {
		t.mu.Lock()
		t.sink.Second(t.name, row, latencies)
		t.mu.Unlock()
	}
}

// Add records an event and passes it to the sink. It returns an index for End, or -1 if the list is full.
func (t *Timeline) Add(e report.Event) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.sink != nil {
		t.sink.Event(t.name, e)
	}
	if len(t.events) == maxEvents {
		return -1
	}
	t.events = append(t.events, e)
	return len(t.events) - 1
}

// End replaces event i with its finished form e and passes that to the sink.
func (t *Timeline) End(i int, e report.Event) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.sink != nil {
		t.sink.Event(t.name, e)
	}
	if i >= 0 && i < len(t.events) {
		t.events[i] = e
	}
}

// Put records the latest state of an incident, which has its own times. i is -1 at first, and then what Put returned.
func (t *Timeline) Put(i int, e report.Event) int {
	if i < 0 {
		i = t.Add(e)
	} else {
		t.End(i, e)
	}
	t.notify(e)
	return i
}

// Len returns the number of events.
func (t *Timeline) Len() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.events)
}

// Keep discards all events but those with indexes in [lo, hi). No event may be in progress.
func (t *Timeline) Keep(lo, hi int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.events = slices.Clone(t.events[lo:hi])
}

// Events returns the events in time order.
func (t *Timeline) Events() []report.Event {
	t.mu.Lock()
	defer t.mu.Unlock()
	events := slices.Clone(t.events)
	slices.SortStableFunc(events, func(a, b report.Event) int { return cmp.Compare(a.TNs, b.TNs) })
	return events
}

// Faults returns the faults and incidents by index.
func (t *Timeline) Faults() map[int]report.Event {
	t.mu.Lock()
	defer t.mu.Unlock()
	var faults map[int]report.Event
	for i, e := range t.events {
		if e.Disrupts() {
			if faults == nil {
				faults = map[int]report.Event{}
			}
			faults[i] = e
		}
	}
	return faults
}

// ActiveFaults names the faults and incidents in progress.
func (t *Timeline) ActiveFaults() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	var names []string
	for _, e := range t.events {
		if e.Disrupts() && e.EndNs == 0 && e.Error == "" {
			names = append(names, e.Name)
		}
	}
	return strings.Join(names, ", ")
}

// Start records that an event begins now. The caller calls over when it ends, with optional detail, or never for an
// instantaneous event. Events before the load starts are ignored. A "fault" event without an error has its recovery
// measured and is excluded from thresholds outside faults.
func (t *Timeline) Start(e report.Event) (over func(detail string)) {
	now, ok := t.clocks.Elapsed()
	if !ok {
		return func(string) {}
	}
	e.TNs = max(int64(now), 1)
	i := t.Add(e)
	t.notify(e)
	var once sync.Once
	return func(detail string) {
		once.Do(func() {
			end, _ := t.clocks.Elapsed()
			e.EndNs = max(int64(end), e.TNs)
			if detail != "" {
				e.Detail = detail
			}
			t.End(i, e)
			t.notify(e)
		})
	}
}

func (t *Timeline) notify(e report.Event) {
	if e.Disrupts() && t.onFault != nil {
		t.onFault(e)
	}
}
