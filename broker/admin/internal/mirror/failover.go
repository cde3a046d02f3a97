package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/internal/sleep"
	"github.com/streambus/streambus/internal/text"
)

// unreachableError is the failure of the first request that a snapshot sends to the source.
type unreachableError struct{ error }

func (e unreachableError) Unwrap() error { return e.error }

// failover is one forced cutover. The target's state decides what it opens. The source only adds what it can deliver in time.
type failover struct {
	*mirror
	sources  []string      // the IDs of the clusters whose mirror topics it opens
	verified *verification // nil unless every check could be made
	cause    error         // why there is no verification
	limit    deadline
	omitted  []Check // what the checks that need the source have found in any round

	// lastSeen has the source's topic from the last round that read a partition's log end offset.
	lastSeen map[partitionID]*side
}

// failOver opens the mirror topics, and reports what is uncertain. It returns nil only if every selected topic is open,
// and was current at a known time.
func (m *mirror) failOver(ctx context.Context) ([]string, error) {
	f := &failover{mirror: m, lastSeen: map[partitionID]*side{}}
	if err := retry(ctx, m.target.Timeout, func() error { return m.checkTargetRelease(ctx) }); err != nil {
		return nil, fmt.Errorf("no topic was cut over: %w", err)
	}
	if err := f.catchUp(ctx); err != nil {
		return nil, fmt.Errorf("no topic was cut over: %w", err)
	}
	var s *snapshot
	err := retry(ctx, m.target.Timeout, func() (err error) { // a partition may be electing a leader
		if s, err = f.observeTarget(ctx); err != nil {
			return permanentError{err}
		}
		for _, t := range s.with(actionOpen) {
			for _, l := range t.target.logs {
				err = cmp.Or(err, l.err)
			}
		}
		return err
	})
	if s == nil || ctx.Err() != nil { // a partition's error has its row
		return nil, fmt.Errorf("no topic was cut over: %w", cmp.Or(ctx.Err(), err))
	}
	opening, checks := s.forced(), union(f.omitted, f.inspect(ctx, forForce, s, stage{without: needsSource, forced: f}))
	switch done := namesOf(s.with(actionNone)); {
	case len(opening) == 0 && len(done) > 0:
		return nil, errors.Join(errAllCutOver, m.target.endOrphans(ctx, done))
	case len(opening) == 0 && len(s.deleted()) > 0:
		return nil, fmt.Errorf("no topic was cut over: %w", errAllDeleted)
	case len(opening) == 0:
		return nil, fmt.Errorf("no topic was cut over: %w", errors.Join(f.cause, verdict(checks),
			errors.New("the target has no record of a selected mirror topic; check --bootstrap-server, or name them with --topic")))
	}

	ctx = context.WithoutCancel(ctx) // from here on an interrupt would only leave the work half done
	o := m.open(ctx, s, opening, false)
	for _, x := range o.aborted {
		checks = append(checks, newCheck("transaction", x.partitionID.String(), "?", fmt.Sprint(x.producer.CurrentTxnStartOffset, ".."), Note,
			"aborted here; the source may have committed it, and so may other partitions"))
	}
	if slices.Contains(o.topics, schemasTopic) {
		detail := "the built-in schema registry is read-only until `streambus schema adopt`"
		if o.adopted {
			detail = "the built-in schema registry has adopted it, and skips the IDs that the source may have assigned"
		}
		checks = append(checks, newCheck("registry", schemasTopic, "?", "", Note, detail))
	}
	if m.Report != nil {
		m.Report(union(cmp.Or(f.verified, &verification{}).checks, checks))
	}
	err = verdict(checks)
	if err != nil {
		err = fmt.Errorf("cut over %s, but %w", text.Plural(len(o.topics), "topic"), err)
	}
	return o.topics, errors.Join(err, o.err)
}

// catchUp finds out which cluster is meant, and mirrors what that still delivers. The source's failures go into cause.
func (f *failover) catchUp(ctx context.Context) error {
	mirrored, err := f.mirrorTopics(ctx)
	if err != nil {
		return err
	}
	attempt, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	f.limit = deadline{source: f.source, target: f.target, expire: giveUp, faults: map[partitionID]fault{},
		rows: func() []Row { return f.progress.rows(f.streams) }}
	f.streams.sink = f.limit.watch(ctx, f.streams.sink)
	f.limit.restart()
	defer f.limit.timer.Stop()
	var source *metadata
	if m, err := f.source.metadata(attempt); err == nil {
		source = &m
	} else if errors.Is(err, context.Canceled) {
		f.cause = errors.New("the source has not responded within --timeout")
	} else {
		f.cause = err
	}
	f.sources, err = lostSources(mirrored, source, f.selection)
	switch {
	case err != nil || source == nil:
		return cmp.Or(err, ctx.Err())
	case !slices.Contains(f.sources, source.clusterID):
		f.cause = fmt.Errorf("--from is now cluster %s", source.clusterID)
		return nil
	}

	current := map[string]bool{}
	for _, t := range mirrored {
		current[t.name] = !f.store.currencyOf(t).Records.IsZero()
		f.alsoSelected[t.name] = t.name != schemasTopic || t.record.Registry
	}
	copied, observe := int64(0), f.Observe
	f.Observe = func(s Status) { // a first copy is of no use until it is complete, so it goes on while it progresses
		var sum int64
		for _, r := range s.Rows {
			if !current[r.Topic] && r.CaughtUp.IsZero() {
				sum += r.Records
			}
		}
		if sum != copied {
			copied = sum
			f.limit.restart()
		}
		if observe != nil {
			observe(s)
		}
	}
	v, err := f.run(attempt, f)
	switch {
	case ctx.Err() != nil || (errors.Is(err, errBackwards) && len(mirrored) == 0):
		return err
	case v == nil:
		f.cause = cmp.Or(context.Cause(attempt), err)
	case slices.ContainsFunc(v.checks, func(c Check) bool { return c.Result == Differs && c.Err != nil }):
		f.cause = err
	default:
		f.verified = v
	}
	if f.last == nil {
		return nil
	}
	return errors.Join(f.recordCurrency(ctx, f.last, time.Nanosecond), f.recordStale(ctx, v))
}

// reconcile is a round that also finds out what is left out, because a busy source never gets as far as a verification.
func (f *failover) reconcile(ctx context.Context, final bool) (*snapshot, error) {
	s, err := f.mirror.reconcile(ctx, final)
	// An error would end the first round's run, but only the deadline can tell which cluster is at fault.
	for err != nil && !permanent(err) && sleep.For(ctx, shortInterval) == nil {
		s, err = f.mirror.reconcile(ctx, final)
	}
	if err == nil {
		f.observeLogEnds(ctx, s)
		// A source that fails during a check is what a forced cutover expects.
		checks := f.inspect(ctx, forForce, s, stage{with: needsSource})
		f.omitted = union(f.omitted, slices.DeleteFunc(checks, func(c Check) bool { return c.Err != nil }))
	}
	return s, err
}

// recordStale puts the audits on record that a verification, which may be nil, has failed.
func (m *mirror) recordStale(ctx context.Context, v *verification) error {
	if v == nil {
		return nil
	}
	var entries []entry
	for _, t := range v.topics {
		for _, l := range cmp.Or(t.target, &side{}).logs {
			if e, ok := errors.AsType[staleError](l.err); ok {
				entries = append(entries, entry{copyKey(e.id), copyRecord{TargetID: t.target.id.String(), Stale: e.why}})
			}
		}
	}
	return m.store.write(ctx, entries)
}

// describeTarget returns the target's topics that are selected, or by default all, with their settings and records.
func (f *failover) describeTarget(ctx context.Context) (topics []*topic, err error) {
	err = retry(ctx, f.target.Timeout, func() error {
		target, err := f.target.metadata(ctx)
		if err == nil {
			err = f.store.refresh(ctx)
		}
		if err != nil {
			return err
		}
		maps.DeleteFunc(target.topics, func(name string, _ *side) bool {
			_, recorded := f.store.topics[topicKey(name)]
			return !f.selection.includes(name) && (len(f.selection) > 0 || !recorded)
		})
		f.target.describeSettings(ctx, target.topics)
		topics = nil
		for _, name := range slices.Sorted(maps.Keys(target.topics)) {
			t := &topic{name: name, source: &side{err: errSourceUnseen}, target: target.topics[name]}
			t.record = f.store.recordOf(topicKey(name), t.target)
			if t.record != nil || len(f.selection) > 0 {
				err = cmp.Or(err, t.target.err)
			}
			topics = append(topics, t)
		}
		return err
	})
	return topics, err
}

// mirrorTopics returns the target's selected mirror topics whose source is on record.
func (f *failover) mirrorTopics(ctx context.Context) ([]*topic, error) {
	topics, err := f.describeTarget(ctx)
	return slices.DeleteFunc(topics, func(t *topic) bool { return t.record == nil || !t.target.settings.mirrored() }), err
}

// lostSources returns the IDs of the clusters that --from stands for. source is what answers there, or nil. A primary that
// has lost its disks answers with a new ID, and its clients may have created some of its topics again.
func lostSources(mirrored []*topic, source *metadata, selected selection) ([]string, error) {
	bySource, meant := map[string][]string{}, map[string]bool{}
	for _, t := range mirrored {
		id := t.record.SourceCluster
		bySource[id] = append(bySource[id], t.name)
		if source != nil && id == source.clusterID {
			meant[id] = true
		}
	}
	hasOthers := false
	if source != nil {
		for _, t := range mirrored {
			if id := t.record.SourceCluster; source.topics[t.name] != nil {
				meant[id] = true
			}
		}
		hasOthers = slices.ContainsFunc(slices.Collect(maps.Keys(source.topics)), selected.includes)
	}
	ids := slices.Sorted(maps.Keys(bySource))
	switch {
	case len(meant) > 0:
		return slices.Sorted(maps.Keys(meant)), nil
	case len(ids) == 0 && source != nil:
		return []string{source.clusterID}, nil
	case len(ids) <= 1 && !hasOthers:
		return ids, nil
	}
	var lists []string
	for _, id := range ids {
		lists = append(lists, fmt.Sprintf("cluster %s: %s", id, text.Abridge(bySource[id], 5, ", ")))
	}
	return nil, permanentf("--from may stand for several sources; select the topics of the lost one with --topic. The target mirrors:\n  %s",
		strings.Join(lists, "\n  "))
}

// seen returns the topics of the last round, by name.
func (f *failover) seen() map[string]*topic {
	seen := map[string]*topic{}
	for _, t := range cmp.Or(f.last, &snapshot{}).topics {
		seen[t.name] = t
	}
	return seen
}

// observeTarget takes a snapshot of the topics that the failover concerns. What the source has shown of a topic while the
// failover caught up can only add a defect.
func (f *failover) observeTarget(ctx context.Context) (*snapshot, error) {
	topics, err := f.describeTarget(ctx)
	if err != nil {
		return nil, err
	}
	seen := f.seen()
	s, sides := &snapshot{}, map[string]*side{}
	if len(f.sources) > 0 {
		s.sourceCluster = f.sources[0]
	}
	for _, t := range topics {
		cluster := s.sourceCluster
		if t.record != nil {
			cluster = t.record.SourceCluster
		}
		t.history = historyOf(t.name, cluster, "", f.store.state, newState())
		for key, r := range f.store.reversals {
			if key.Name == t.name && r.Pending == t.target.id.String() {
				t.sourceCluster, t.reversal = key.Cluster, r
			}
		}
		t.decide(commandForce)
		switch live := seen[t.name]; {
		case t.phase == phaseUnrelated || t.phase == phaseUnknown:
			continue // the target's own, unless the source has shown one of that name
		case t.phase == phaseCutOver:
		case len(f.sources) > 0 && !slices.Contains(f.sources, t.sourceCluster):
			continue
		case t.name == schemasTopic && len(f.selection) == 0 && (t.record == nil || !t.record.Registry):
			s.unselected = append(s.unselected, t.name)
			continue
		case live != nil && (live.phase == phaseStopped || live.phase == phaseRecreated) && t.sourceCluster == f.last.sourceCluster:
			t.phase, t.action, t.err = live.phase, actions[live.phase][commandForce], live.err
		case t.phase == phaseDeleted && (f.OpenDeleted || slices.Contains(f.selection.literals(), t.name)):
			t.action, t.err = actionOpen, nil
		}
		delete(seen, t.name)
		s.topics, sides[t.name] = append(s.topics, t), t.target
	}
	for _, name := range f.selection.literals() {
		if sides[name] == nil && !f.store.topics[topicKey(name)].Deleted.recorded() {
			return nil, permanentf("the target has no mirror topic %s", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(seen)) {
		if t := seen[name]; t.action != actionSkip && actions[t.phase][commandForce] == actionRefuse {
			s.topics = append(s.topics, &topic{name: name, action: actionRefuse,
				err: cmp.Or(t.err, fmt.Errorf("topic %s does not exist on the target", name))})
		}
	}
	f.target.listOffsets(ctx, logsOf(sides))
	return s, ctx.Err()
}

// forced returns the topics that a forced cutover opens.
func (s *snapshot) forced() []*topic { return slices.Concat(s.with(actionOpen), s.with(actionSalvage)) }
