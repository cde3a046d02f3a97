package mirror

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/internal/sleep"
	"github.com/streambus/streambus/internal/text"
)

// Options say what is mirrored.
type Options struct {
	Topics   []string // names, or valid patterns of path.Match
	Replicas int      // of the topics that are created; 0 is the cluster's default
	ACLs     bool
	Quotas   bool
	Once     bool // end when the target has caught up with an idle source, and verify
	Force    bool // cut over despite differences, or without the source
	Waivers  []Waiver

	// Rehearse makes a planned cutover or a switch mirror and check as usual, but accept lag and open nothing.
	Rehearse bool
	// OpenDeleted makes a forced cutover open the copies of topics that the source has deleted too.
	OpenDeleted bool
	// KeepDeleted is for how long the target keeps the copy of a topic that the source has deleted.
	KeepDeleted time.Duration

	// Show receives the progress once a second, and each note once. Report receives the verification table. Both run on
	// the caller's goroutine, and may be nil.
	Show   func(rows []Row, notes []string)
	Report func([]Check)
	// Observe receives the status once a second, like Show.
	Observe func(Status)
}

const (
	// quietPeriod is how long the source's end offsets must stand still before its producers count as stopped.
	quietPeriod = 3 * time.Second
	// A running mirror pauses for minInterval to maxInterval between rounds. shortInterval applies when a stream has
	// failed or the caller is waiting.
	minInterval   = 3 * time.Second
	maxInterval   = 20 * time.Second
	shortInterval = 500 * time.Millisecond
	// stallTimeouts is for how many request timeouts Once waits out errors while nothing progresses.
	stallTimeouts = 6
)

// mirror is one process's work on a pair of clusters. Only the goroutine that runs the rounds uses its fields, except
// streams, progress and what audit reads.
type mirror struct {
	Options
	selection      selection
	source, target *Cluster
	purpose        purpose
	writer         string // identifies this process in claims
	targetChecked  bool   // see checkTargetRelease

	store    *store
	streams  *replicator
	theirs   *store // the source's state, which it only reads
	progress progress

	audits       map[partitionID]*auditRun // whose results are outstanding
	auditSlots   chan struct{}
	rebuildSlots chan struct{}
	auditKeys    int                     // maxAuditKeys
	auditFetches atomic.Int64            // since the last round
	rebuilds     map[topicID]*rebuildRun // of the target topics that are being set aside

	created         map[string]bool       // topics that this process found missing
	diverged        map[string]string     // from checkTails to recordOf
	refused         map[string]bool       // whether the target refuses a KEY=VALUE
	ends            map[partitionID]int64 // the target's, in the previous round
	last            *snapshot             // of the last round that reached the records
	found           findings
	offsetsCaughtUp time.Time
	offsetsRenewed  time.Time
	usersCompared   time.Time
	// reportedSince has, by this process's monotonic clock, the time from which each copy of a deleted topic counts as reported.
	reportedSince map[stateKey]time.Time
	// keepsRecords is set in an operator's rehearsal, which neither moves nor deletes records. A switch's own rehearsal does
	// that work, so that the fence need not wait for it.
	keepsRecords bool
	// fenced has the source's topics that this process has fenced. It is nil except in the cutover of a switch.
	fenced map[topicID]bool

	alsoSelected map[string]bool // topics that the default selection includes although their names begin with _
}

func newMirror(source, target *Cluster, o Options, p purpose) *mirror {
	return &mirror{
		Options: o, purpose: p, selection: o.Topics, source: source, target: target, writer: rand.Text()[:12],
		store:        &store{state: newState(), cluster: target, replicas: o.Replicas},
		keepsRecords: o.Rehearse,
		streams:      newReplicator(source, mirrorSink(target)),
		created:      map[string]bool{}, diverged: map[string]string{}, refused: map[string]bool{},
		auditSlots: make(chan struct{}, maxAudits), auditKeys: maxAuditKeys, rebuildSlots: make(chan struct{}, maxRebuilds),
		progress: progress{status: Status{MissingUsers: -1}},
		theirs:   &store{state: newState(), cluster: source},
		found:    findings{transient: map[string]error{}, since: map[string]time.Time{}},
		// After a cutover, the old registry's clients keep using it for a while, and the target needs the schemas that they add.
		alsoSelected: map[string]bool{schemasTopic: p != forCutover},
	}
}

// cutsOver reports whether the command opens topics, or rehearses that.
func (m *mirror) cutsOver() bool {
	return m.purpose == forCutover || m.purpose == forSwitch || m.purpose == forForce
}

// Run mirrors until ctx ends. With Once it returns when the target has caught up, and nil only if verification finds no
// difference. It resumes where any earlier run has stopped, and waits out transient errors of either cluster.
func Run(ctx context.Context, source, target *Cluster, o Options) error {
	m := newMirror(source, target, o, forOnce)
	_, err := m.run(ctx, m)
	return err
}

// A job is what a mirror does in one direction.
type job interface {
	// reconcile is one round. final says that the source receives no more records.
	reconcile(ctx context.Context, final bool) (*snapshot, error)
	verify(ctx context.Context) (*verification, error)
}

// run runs rounds and shows their progress. With Once it returns the last verification, even beside ErrDifferent.
func (m *mirror) run(parent context.Context, j job) (v *verification, err error) {
	ctx, cancel := context.WithCancel(parent)
	defer m.streams.wg.Wait()
	defer cancel()
	done := make(chan struct{})
	go func() {
		defer close(done)
		v, err = m.rounds(ctx, j)
	}()
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for running := true; running; {
		select {
		case <-ticker.C:
		case <-done:
			running = false
		}
		rows := m.progress.rows(m.streams)
		if rows != nil && m.Show != nil {
			m.Show(rows, m.progress.takeNotes())
		}
		if m.Observe != nil {
			m.Observe(m.progress.statusWith(rows))
		}
	}
	switch {
	case parent.Err() != nil && m.Once:
		return nil, fmt.Errorf("interrupted before the target had caught up (%w); the same command resumes", context.Cause(parent))
	case parent.Err() != nil:
		return nil, nil
	case err != nil:
		return nil, err
	}
	if m.Report != nil && m.purpose != forForce { // a failover adds to the table
		m.Report(v.checks)
	}
	return v, verdict(v.checks)
}

func (m *mirror) rounds(ctx context.Context, j job) (*verification, error) {
	activity := activity{sourceChanged: time.Now(), progressed: time.Now()}
	attempts := 0 // verifications that found a difference although the round had no transient error
	for first := true; ; first = false {
		began := time.Now()
		m.found.round = nil
		clear(m.found.transient)
		fenced := m.last != nil && !slices.ContainsFunc(m.last.with(actionFollow), func(t *topic) bool { return !t.handingOver() })
		final := m.Once && !m.Rehearse && (activity.quiet(began) || (m.purpose == forSwitch && fenced))
		s, err := j.reconcile(ctx, final)
		if first && err == nil {
			err = m.nothingToMirror(s)
		}
		if m.auditFetches.Swap(0) > 0 {
			activity.progressed = time.Now()
		}
		stalled := time.Since(activity.progressed) > stallTimeouts*m.source.Timeout
		if ctx.Err() != nil || err != nil && (first || m.Once && (permanent(err) || stalled)) {
			return nil, err
		}
		m.report("topic", err)
		if err == nil || permanent(err) { // otherwise the round has ended early, and the last differences stand
			m.publishDifferences(time.Now())
			m.progress.update(func(s *Status) { s.OffsetsCaughtUp = m.offsetsCaughtUp })
		}
		took := time.Since(began)

		if m.Once && err == nil {
			changed := activity.update(m.awaited(s), time.Now())
			stalled = stalled && !changed
			if settled := m.settled(s); settled && !first && !m.Rehearse && activity.sourceChanged.After(began) {
				m.progress.note("the source is still receiving records; waiting until its producers have stopped")
			} else if (settled && (final || m.Rehearse)) || stalled {
				v, err := j.verify(ctx)
				if len(m.found.transient) == 0 {
					attempts++
				}
				if err == nil && (verdict(v.checks) == nil || attempts >= 2) || stalled || permanent(err) {
					return v, err
				}
				m.report("topic", err)
			}
		}

		// Pausing in proportion to a round keeps the load on a large source low.
		if sleep.For(ctx, shortInterval) != nil {
			return nil, ctx.Err()
		}
		if !m.Once {
			select {
			case <-time.After(min(max(4*took, minInterval), maxInterval)):
			case <-m.streams.wake:
				_ = sleep.For(ctx, min(took, minInterval))
			case <-ctx.Done():
			}
		}
	}
}

// nothingToMirror returns an error if waiting is pointless. With Force or a waiver, failed topics can still be cut over.
func (m *mirror) nothingToMirror(s *snapshot) error {
	force := m.Force || slices.ContainsFunc(m.Waivers, func(w Waiver) bool { return w.kind == "topic" })
	var failures []string
	for _, t := range s.topics {
		switch {
		case t.action == actionNone || t.action == actionSkip:
		case !permanent(t.err) || force:
			return nil
		default:
			failures = append(failures, t.err.Error())
		}
	}
	switch {
	case len(failures) > 0:
		return fmt.Errorf("no topic can be mirrored:\n  %s", text.Abridge(failures, 5, "\n  "))
	case len(s.with(actionNone)) > 0:
		return errAllCutOver
	case slices.ContainsFunc(s.topics, func(t *topic) bool { return t.phase == phaseBackwards }):
		return errBackwards
	case len(s.deleted()) > 0 && m.purpose == forOnce && !m.Once:
		return nil
	case len(s.deleted()) > 0:
		return errAllDeleted
	}
	return errNoTopics
}

// awaited returns the topics whose progress the command waits for. The source of a rehearsal is busy, so a topic is done
// once it has caught up and keeps following.
func (m *mirror) awaited(s *snapshot) []*topic {
	return slices.DeleteFunc(slices.Clone(s.topics), func(t *topic) bool {
		return m.Rehearse && t.action == actionFollow && !s.caughtUp[t.name].IsZero() && m.streams.errorOf(t) == nil
	})
}

// settled reports whether every topic has caught up or failed permanently, and no audit or rebuild is running.
func (m *mirror) settled(s *snapshot) bool {
	for _, t := range m.awaited(s) {
		switch {
		case t.action == actionNone || t.action == actionSkip || permanent(m.streams.errorOf(t)):
		case t.action != actionFollow || !t.caughtUp() || m.Rehearse:
			return false
		}
	}
	for _, run := range m.rebuilds {
		if !run.blocked() {
			return false
		}
	}
	return len(m.audits) == 0
}

// activity tracks when the end offsets of the mirrored topics last changed.
type activity struct {
	sourceEnds, targetEnds    map[partitionID]int64
	sourceChanged, progressed time.Time
}

func (a *activity) quiet(now time.Time) bool {
	return a.sourceEnds != nil && now.Sub(a.sourceChanged) >= quietPeriod
}

// update reports whether the target has changed since the last snapshot.
func (a *activity) update(topics []*topic, now time.Time) (progressed bool) {
	sourceEnds, targetEnds := map[partitionID]int64{}, map[partitionID]int64{}
	for _, t := range topics {
		if t.action != actionFollow {
			continue
		}
		t.pairs(func(source, target *partitionLog) {
			sourceEnds[source.partitionID], targetEnds[target.partitionID] = source.end, target.end
		})
	}
	maps.DeleteFunc(a.sourceEnds, func(id partitionID, _ int64) bool { // a partition that has failed has not grown
		_, ok := sourceEnds[id]
		return !ok
	})
	if a.sourceEnds == nil || !maps.Equal(sourceEnds, a.sourceEnds) {
		a.sourceChanged = now
	}
	if progressed = !maps.Equal(targetEnds, a.targetEnds); progressed {
		a.progressed = now
	}
	a.sourceEnds, a.targetEnds = sourceEnds, targetEnds
	return progressed
}
