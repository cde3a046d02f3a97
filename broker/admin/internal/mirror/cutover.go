package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/streambus/streambus/internal/text"
)

// Cutover mirrors until the source is idle, verifies, and then lets producers write to the mirror topics. If
// verification finds a difference it cuts no topic over. With Force it needs nothing from the source. It returns the
// topics that it cut over.
func Cutover(ctx context.Context, source, target *Cluster, o Options) ([]string, error) {
	o.Once = true
	if o.Force {
		return newMirror(source, target, o, forForce).failOver(ctx)
	}
	return newMirror(source, target, o, forCutover).cutOver(ctx)
}

// cutOver is a planned cutover, or its rehearsal.
func (m *mirror) cutOver(ctx context.Context) ([]string, error) {
	v, err := m.run(ctx, m)
	if err == nil {
		err = m.checkFence(v.snapshot)
	}
	switch {
	case m.Rehearse:
		return nil, err
	case errors.Is(err, errAllCutOver):
		return m.resume(ctx)
	case err != nil && len(m.last.unfinished()) > 0:
		return nil, fmt.Errorf("an interrupted cutover has opened %s, but no other topic was cut over: %w",
			text.Abridge(namesOf(m.last.unfinished()), 5, ", "), err)
	case errors.As(err, new(unreachableError)):
		return nil, fmt.Errorf("no topic was cut over: %w; if the source is lost, --force cuts over without it", err)
	case errors.Is(err, ErrDifferent):
		return nil, fmt.Errorf("no topic was cut over: %w\n--waive KIND[:NAME] accepts a difference", err)
	case err != nil:
		return nil, fmt.Errorf("no topic was cut over: %w", err)
	}

	// From here on an interrupt would only leave the work half done.
	interruptible := ctx
	ctx = context.WithoutCancel(ctx)
	mirrored := v.openable()
	opened := m.open(ctx, v.snapshot, mirrored, v.matches(schemasTopic) && !schemasRestored(v.snapshot))
	for _, x := range opened.aborted {
		m.progress.noteTopic(x.topic, "aborted a transaction that a producer of the source had left open")
	}
	if len(opened.topics) == 0 && opened.err != nil {
		return nil, opened.err
	}
	errs := []error{opened.err, m.recordCurrency(ctx, v.snapshot, time.Nanosecond), m.recordStale(ctx, v)}
	for _, t := range mirrored { // a waiver overrides the refusal, but the cutover has not succeeded
		errs = append(errs, verdict(knownDefects(m.store.state, t)))
	}
	errs = append(errs, m.checkSourceIdle(ctx, v.snapshot))
	opened.topics = append(namesOf(v.unfinished()), opened.topics...)
	if opened.err == nil {
		errs = append(errs, m.finish(interruptible, v.snapshot, opened.topics))
	}
	m.show()
	return opened.topics, errors.Join(errs...)
}

// show passes on the progress and the notes after the rounds have ended.
func (m *mirror) show() {
	if m.Show != nil {
		m.Show(m.progress.rows(m.streams), m.progress.takeNotes())
	}
}

// openable returns the topics that a planned cutover opens, including those whose failures are waived.
func (s *snapshot) openable() []*topic {
	return slices.DeleteFunc(slices.Clone(s.topics), func(t *topic) bool {
		return t.target == nil || !t.target.settings.mirrored() || t.action == actionSkip
	})
}

// unfinished returns the topics that an interrupted cutover has opened. s may be nil.
func (s *snapshot) unfinished() []*topic {
	return slices.DeleteFunc(cmp.Or(s, &snapshot{}).with(actionNone), func(t *topic) bool { return t.record == nil || !t.record.Unfinished })
}

// resume takes the last steps of a cutover that was interrupted after it had opened all topics.
func (m *mirror) resume(ctx context.Context) ([]string, error) {
	err := m.target.endOrphans(ctx, namesOf(m.last.with(actionNone)))
	names := namesOf(m.last.unfinished())
	if err != nil || len(names) == 0 {
		return names, cmp.Or(err, errAllCutOver)
	}
	v, err := m.verify(ctx)
	if err != nil {
		return names, err
	}
	return names, errors.Join(verdict(v.checks), m.finish(ctx, v.snapshot, names))
}

// finish frees the names of deleted topics, which an interrupt stops, and records that the cutover of some topics is complete.
func (m *mirror) finish(ctx context.Context, s *snapshot, names []string) error {
	if err := m.freeNames(ctx, s); err != nil {
		return fmt.Errorf("the topics are cut over; run the command again to move the copies of deleted topics: %w", err)
	}
	var entries []entry
	for _, name := range names {
		r := m.store.topics[topicKey(name)]
		r.Unfinished = false
		entries = append(entries, entry{topicKey(name), r})
	}
	return m.store.write(context.WithoutCancel(ctx), entries)
}

// checkOpening has the target validate the requests that open the topics, so that it accepts all of them or gets none.
func (in *inspection) checkOpening(ctx context.Context) []Check {
	plans := map[string]settingsPlan{}
	for _, t := range in.s.openable() {
		plans[t.name], _ = in.openingPlan(t, true)
	}
	return refusals("mirror/open/", in.target.alterState(ctx, plans, true))
}

// refusals returns a row for each topic whose state cannot be changed.
func refusals(prefix string, failures map[string]error) (checks []Check) {
	for _, name := range slices.Sorted(maps.Keys(failures)) {
		checks = append(checks, newCheck("access", prefix+name, "", "refused", Differs, failures[name].Error()))
	}
	return checks
}

// openingPlan returns the plan that opens a topic, and whether the built-in schema registry adopts it.
func (m *mirror) openingPlan(t *topic, schemasVerified bool) (p settingsPlan, adopts bool) {
	p = t.withoutRetention(mirrorPlan(false))
	if t.name != schemasTopic {
		return p, false
	}
	if schemasVerified { // the broker counts a takeover unless the request has the count
		p = p.withState(registryTakeovers, t.target.settings[registryTakeovers].value)
	}
	if (m.purpose == forForce || m.purpose == forSwitch) && t.record != nil && t.record.Registry {
		return p.withState(registryManaged, "true"), true
	}
	return p, false
}

// restoredEpoch is the least leader epoch that a restore gives a partition (meta.GenerationEpochs).
const restoredEpoch = 100_000

// schemasRestored reports whether the source's schemasTopic has been restored from a backup. Even a complete copy may then
// lack IDs that were assigned, because the source skips them only at its next registration.
func schemasRestored(s *snapshot) bool {
	return slices.ContainsFunc(s.topics, func(t *topic) bool {
		return t.name == schemasTopic && t.source != nil && len(t.source.logs) > 0 && t.source.logs[0].epoch >= restoredEpoch
	})
}

// opening is the result of mirror.open.
type opening struct {
	topics  []string // that accept producers now
	aborted []transaction
	adopted bool // the built-in schema registry has taken schemasTopic over
	err     error
}

// open records where some mirror topics of a snapshot end, lets producers write to them, and ends the transactions that
// the source has left open. Unless schemasVerified, the schema registry then skips the IDs that the source may have
// assigned. In a failover or a switch, a built-in registry continues the source's.
func (m *mirror) open(ctx context.Context, s *snapshot, topics []*topic, schemasVerified bool) (o opening) {
	var names []string
	var records []entry
	plans := map[string]settingsPlan{}
	for _, t := range topics {
		if t.phase == phaseReversing { // abandoned, so that a later Reverse does not fence the topic again
			abandoned := reversal{Generation: t.reversal.Generation, SourceID: t.reversal.SourceID}
			records = append(records, entry{reversalKey(t.sourceCluster, t.name), abandoned})
		}
		r := *cmp.Or(t.record, &topicRecord{TargetID: t.target.id.String(), Inherited: true})
		r.SourceCluster = cmp.Or(t.sourceCluster, r.SourceCluster)
		r.CutoverEnds, r.Unfinished, r.Deleted, r.Retention = endsOf(t.target), !m.Force, deletion{}, nil
		names, records = append(names, t.name), append(records, entry{topicKey(t.name), r})
		plan, adopts := m.openingPlan(t, schemasVerified)
		plans[t.name], o.adopted = plan, o.adopted || adopts
	}
	if err := m.intend(ctx, kindOpening, topics, m.mayOpen); err != nil {
		return opening{err: fmt.Errorf("no topic was cut over: %w", err)}
	}
	if err := m.store.write(ctx, records); err != nil {
		return opening{err: fmt.Errorf("no topic was cut over: %w", err)}
	}
	open, _ := m.target.orphans(ctx, names) // only for the report: endOrphans looks again, and returns the error
	failures := m.target.alterState(ctx, plans, false)
	var errs []error
	for _, name := range names {
		errs = append(errs, failures[name])
		if failures[name] == nil {
			o.topics = append(o.topics, name)
		}
	}
	if len(failures) > 0 {
		errs = append(errs, errors.New("run the command again to open the remaining topics"))
	}
	errs = append(errs, m.checkNotReplaced(ctx, s, o.topics))
	o.aborted = slices.DeleteFunc(open, func(x transaction) bool { return failures[x.topic] != nil })
	o.err = errors.Join(append(errs, m.target.endOrphans(ctx, slices.Concat(o.topics, namesOf(s.with(actionNone)))))...)
	return o
}

// checkNotReplaced returns an error if a rebuild has replaced one of the opened topics since the snapshot. Settings are
// changed by name, so the cutover may then have opened the new, incomplete copy.
func (m *mirror) checkNotReplaced(ctx context.Context, s *snapshot, opened []string) error {
	var now metadata
	if err := retry(ctx, m.target.Timeout, func() (err error) {
		now, err = m.target.metadata(ctx)
		return err
	}); err != nil {
		return err
	}
	var errs []error
	for _, t := range s.topics {
		if current := now.topics[t.name]; slices.Contains(opened, t.name) && current != nil && current.err == nil && current.id != t.target.id {
			errs = append(errs, fmt.Errorf("%w: topic %s was replaced during the cutover, and may lack records; a rebuild keeps "+
				"its earlier copy in topic %s", ErrDifferent, t.name, siblingName(t.name, t.target.id)))
		}
	}
	return errors.Join(errs...)
}

// endsOf returns the end offset of each partition, or -1 where it is unknown.
func endsOf(t *side) []int64 {
	ends := make([]int64, len(t.logs))
	for i, l := range t.logs {
		ends[i] = l.end
		if l.err != nil {
			ends[i] = -1
		}
	}
	return ends
}

func namesOf(topics []*topic) (names []string) {
	for _, t := range topics {
		names = append(names, t.name)
	}
	return names
}

// checkSourceIdle returns an error if a producer wrote to the source between verification and cutover.
func (m *mirror) checkSourceIdle(ctx context.Context, verified *snapshot) error {
	before, known := sourcesOf(verified.with(actionFollow)), map[string]bool{}
	for _, t := range verified.topics {
		known[t.name] = t.source != nil
	}
	var grown []string
	err := retry(ctx, m.source.Timeout, func() error {
		now, err := m.source.metadata(ctx)
		if err != nil {
			return err
		}
		sides := now.topics
		maps.DeleteFunc(sides, func(name string, _ *side) bool {
			created := !known[name] && m.includes(name) && !slices.Contains(verified.unselected, name)
			return before[name] == nil && !created
		})
		m.source.listOffsets(ctx, logsOf(sides))
		failures := m.source.listLogEnds(ctx, logsOf(sides))
		grown = nil
		for _, name := range slices.Sorted(maps.Keys(sides)) {
			for i, l := range sides[name].logs {
				// The target has nothing of a new partition, or of a new or re-created topic.
				var was partitionLog
				if t := before[name]; t != nil && i < len(t.logs) && t.id == sides[name].id {
					was = t.logs[i]
				}
				if failure := failures[l.partitionID]; !errors.Is(failure, errNoLogEnd) {
					err = cmp.Or(err, failure)
				}
				if l.err == nil && (l.end > was.end || l.logEnd > max(was.end, was.logEnd)) {
					grown = append(grown, fmt.Sprintf("%s from offset %d", l.partitionID, was.end))
				}
			}
		}
		return err
	})
	if len(grown) > 0 {
		return fmt.Errorf("%w: a producer wrote to the source during the cutover, and the target lacks %s; "+
			"stop it, and send those records again", ErrDifferent, text.Abridge(grown, 5, ", "))
	}
	if err != nil {
		return fmt.Errorf("the topics are cut over, but the last check failed; run `streambus mirror verify`: %w", err)
	}
	return nil
}
