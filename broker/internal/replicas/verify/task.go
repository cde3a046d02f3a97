package verify

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/placement"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/internal/backoff"
)

const (
	// quietPeriod is how long the members of a partition must stay the same before the background compares them. A rolling
	// restart then causes one comparison, and a broker that returns with an old disk is found soon.
	quietPeriod = 5 * time.Minute
	// requestLifetime is how long after the admin client's last request a comparison for it continues.
	requestLifetime = 15 * time.Second
	// After a result that is not clean, the next comparison follows after minBackoff, which doubles each time. A
	// reassignment waits at most maxBackoff.
	minBackoff = time.Second
	maxBackoff = 10 * time.Minute
	// maxInquiryBackoff is maxBackoff for an inquiry, which holds up nothing but the deletion of an old copy.
	maxInquiryBackoff = 6 * time.Hour
	// differenceBackoff replaces minBackoff after a difference, which a remedy ends sooner by changing the members.
	differenceBackoff = time.Minute
)

// members are the replicas that can take part in a comparison, with their broker epochs. What one has proved holds while
// they and the leader epoch stay the same.
type members map[int32]int64

// membersOf returns the in-sync replicas.
func membersOf(i *meta.Image, at meta.Replicas) members {
	m := members{}
	for _, id := range at.ISR {
		if b := i.Registered[id]; b != nil {
			m[id] = b.Epoch
		}
	}
	return m
}

func (m members) ids() []int32 { return slices.Sorted(maps.Keys(m)) }

// task schedules the comparisons of a partition that this broker leads.
type task struct {
	partition decisions.Partition
	interval  time.Duration // between comparisons in the background; 0: none

	at       meta.Replicas
	members  members
	run      *Run     // in progress, or nil
	last     *outcome // the last awaited comparison of these members, or nil
	proof    *outcome // the comparison that let the last reassignment complete, or nil; it outlasts the leader epoch
	proved   time.Time
	differs  bool    // the last comparison that could tell found a difference
	majority []int32 // the majority in that difference, or nil

	due     time.Time    // when the next comparison in the background starts; zero means never
	agreed  batch.Offset // the members agree below it, so the background does not read a plain log there again
	backoff time.Duration
	retry   time.Time // when the comparison for a reassignment may be repeated

	requested, polled time.Time // the newest ticket of the admin client or an inquiry, and the last request
	reassigning       time.Time // since when a reassignment waits only for a comparison; zero: none does
}

// Run is a Comparison in progress. Only the goroutine of its kind, awaited or not, uses the Comparison.
type Run struct {
	*Comparison
	Leadership decisions.Leadership

	awaited   bool
	began     time.Time
	notBefore time.Time     // the earliest time of its next step
	abandoned chan struct{} // closed when its result is no longer wanted
	read      atomic.Int64  // bytes of the local log
}

// outcome is a Result with its circumstances.
type outcome struct {
	Result
	at    meta.Replicas
	began time.Time
}

// update applies the partition's metadata. suspect says that another leader has found a difference.
func (t *task) update(now time.Time, at meta.Replicas, m members, suspect bool) {
	// With a new leader epoch or other members, the earlier results no longer hold.
	if at.Epoch != t.at.Epoch || !maps.Equal(m, t.members) {
		t.abandon()
		t.last = nil
		t.agreed = 0
		t.backoff = 0
		t.retry = now
		t.due = time.Time{}
		if suspect || t.differs {
			t.due = now
		} else if t.interval > 0 {
			t.due = now.Add(min(quietPeriod, t.interval))
		}
		// A difference ends when only its majority is left.
		t.differs = t.differs && (t.majority == nil || !contains(t.majority, m.ids()))
	}

	t.at, t.members = at, m
	if !awaitsComparison(at) {
		t.reassigning = time.Time{}
	} else if t.reassigning.IsZero() {
		t.reassigning = now
		t.retry = now
		t.backoff = 0
	}
}

// awaitsComparison reports whether a reassignment removes replicas, and has all those that stay in sync.
func awaitsComparison(at meta.Replicas) bool {
	return len(at.Removing) > 0 && contains(at.ISR, placement.Without(at.Brokers, at.Removing...))
}

func (t *task) abandon() {
	if t.run != nil {
		close(t.run.abandoned)
		t.run = nil
	}
}

// request notes that a caller waits for a comparison that begins at or after a time.
func (t *task) request(now, since time.Time) {
	t.polled = now
	if since.After(t.requested) {
		t.requested = since
	}
}

// answers reports whether the last awaited comparison began at or after a time.
func (t *task) answers(since time.Time) bool { return t.last != nil && !t.last.began.Before(since) }

// verified reports whether a reassignment may complete (V5). A difference without a majority blocks the reassignment
// even after one side has left the ISR.
func (t *task) verified() bool {
	return !t.reassigning.IsZero() && t.answers(t.reassigning) && (!t.differs || t.majority != nil) &&
		t.last.AllowsRemoval(t.at, placement.Without(t.members.ids(), t.at.Removing...))
}

// claim returns the run whose next step is due, if it is of the given kind. It starts and abandons runs as needed.
func (t *task) claim(now time.Time, awaited bool) *Run {
	requested := now.Sub(t.polled) < requestLifetime && !t.answers(t.requested)
	if awaited != (requested || (!t.reassigning.IsZero() && !t.verified())) {
		return nil
	}
	if t.run != nil && t.run.awaited != awaited {
		t.abandon()
	}
	switch {
	case t.run != nil:
	case awaited && (requested || !now.Before(t.retry)):
		t.start(now, true, 0)
	case !awaited && len(t.members) > 1 && !t.due.IsZero() && !now.Before(t.due):
		t.start(now, false, t.agreed)
	}
	if t.run == nil || now.Before(t.run.notBefore) {
		return nil
	}
	return t.run
}

func (t *task) start(now time.Time, awaited bool, from batch.Offset) {
	t.run = &Run{Comparison: NewComparison(t.members.ids(), from), Leadership: decisions.Leadership{Partition: t.partition, Epoch: t.at.Epoch},
		awaited: awaited, began: now, abandoned: make(chan struct{})}
}

// finish ends the run with its result. compact is the topic's policy. It reports whether a difference is news.
func (t *task) finish(now time.Time, r Result, compact bool) (o *outcome, news bool) {
	o, news = &outcome{r, t.at, t.run.began}, r.Differs() && !t.differs
	if t.run.awaited {
		t.last = o
	}
	t.run = nil
	t.agreed = 0
	t.due = time.Time{}

	// An incomplete comparison, or one of a single replica, cannot tell whether a difference remains.
	if r.Differs() || (r.Clean() && len(t.members) > 1) {
		t.differs, t.majority = r.Differs(), r.Majority(t.at)
	}

	// A clean result is repeated after the interval, and any other after a backoff.
	wait := t.interval
	if r.Clean() {
		t.backoff = 0
		if !compact {
			t.agreed = r.End
		}
	} else {
		t.backoff = backoff.Next(t.backoff, minBackoff, max(t.interval, maxBackoff))
		if r.Differs() {
			t.backoff = max(t.backoff, differenceBackoff)
		}
		wait = min(wait, t.backoff)
	}
	t.retry = now.Add(min(t.backoff, maxBackoff))
	if t.interval > 0 {
		t.due = now.Add(wait)
	}
	return o, news
}
