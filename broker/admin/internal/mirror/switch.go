package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
)

func handoverKey(cluster, topic string) stateKey {
	return stateKey{Kind: kindHandover, Cluster: cluster, Name: topic}
}

// Switch exchanges the roles of a primary and its standby, and returns the topics that have switched. It
//
//	S1  rehearses, while the source still accepts producers,
//	S2  records a handover on the source, fences its topics, and waits for their open transactions,
//	S3  cuts over, and
//	S4  reverses the source.
//
// No topic accepts producers on both clusters at once, so running producers lose no acknowledged record. If S1 to S3 fail
// before a topic may have been opened, Switch lifts the fence. Each step can be repeated.
func Switch(ctx context.Context, source, target *Cluster, o Options) (switched []string, err error) {
	o.Once = true
	if err := handOver(ctx, source, target, o); err != nil || o.Rehearse {
		return nil, err
	}
	rows, err := Reverse(ctx, target, source, ReverseOptions{Options: o})
	for _, r := range rows {
		switched = append(switched, r.Topic)
	}
	if err != nil {
		err = fmt.Errorf("the target has taken over, but the source cannot follow it yet; run the command again, or "+
			"`streambus mirror reverse` with the clusters exchanged:\n%w", err)
	}
	return switched, err
}

// handOver is S1 to S3.
func handOver(ctx context.Context, source, target *Cluster, o Options) error {
	rehearsal, m := newMirror(source, target, o, forSwitch), newMirror(source, target, o, forSwitch)
	rehearsal.Rehearse, rehearsal.Report = true, nil
	v, err := rehearsal.run(ctx, rehearsal)
	if v != nil && o.Report != nil && (err != nil || o.Rehearse) {
		o.Report(v.checks)
	}
	if o.Rehearse || rehearsal.last == nil {
		return err
	}
	s, former := rehearsal.last, m.former()
	m.progress.seen = rehearsal.progress.seen
	if err == nil {
		s = v.snapshot
		err = former.fenceFor(ctx, s)
	}
	if err == nil || errors.Is(err, errAllCutOver) {
		_, err = m.cutOver(ctx)
	}
	switch {
	case err == nil || errors.Is(err, errAllCutOver):
		return nil
	case m.opening || s.switchBegun() || (m.last != nil && m.last.switchBegun()):
		return fmt.Errorf("%w\nthe target may accept producers, so the source stays fenced; run the command again to finish the switch", err)
	}
	if liftErr := former.liftFence(context.WithoutCancel(ctx), s); liftErr != nil {
		return fmt.Errorf("%w\nthe source may still refuse producers; run the command again: %w", err, liftErr)
	}
	return fmt.Errorf("%w\nnothing was switched", err)
}

// switchBegun reports whether some process may have opened a topic whose source is fenced.
func (s *snapshot) switchBegun() bool {
	return slices.ContainsFunc(s.topics, func(t *topic) bool {
		return t.handingOver() && (t.phase == phaseCutOver || t.phase == phaseUnknown || (t.record != nil && t.record.Unfinished))
	})
}

// former returns a reverser whose target is the mirror's source.
func (m *mirror) former() *reverser {
	return &reverser{mirror: newMirror(m.target, m.source, m.Options, forOnce)}
}

// handedOver returns the topics that a switch fences.
func (s *snapshot) handedOver() []*topic {
	return slices.DeleteFunc(s.openable(), func(t *topic) bool { return t.source == nil })
}

// fenceFor is S2, for a snapshot whose source is the reverser's target.
func (r *reverser) fenceFor(ctx context.Context, s *snapshot) error {
	names := namesOf(s.handedOver())
	if err := cmp.Or(r.store.refresh(ctx), r.checkNoMembers(ctx, names)); err != nil {
		return err
	}
	var entries []entry
	for _, t := range s.handedOver() {
		t.handover = t.source.id.String()
		entries = append(entries, entry{handoverKey(t.targetCluster, t.name), t.handover})
	}
	if err := r.store.write(ctx, entries); err != nil {
		return err
	}
	// A request that an interrupt abandons could take effect after liftFence.
	if err := r.target.fence(context.WithoutCancel(ctx), names); err != nil {
		return err
	}
	r.progress.note("the source refuses producers now")
	r.showNotes()
	return r.awaitTransactions(ctx, names)
}

// liftFence undoes S2, whichever process took that step.
func (r *reverser) liftFence(ctx context.Context, s *snapshot) error {
	var entries []entry
	plans := map[string]settingsPlan{}
	for _, t := range s.topics {
		if t.source != nil && t.handover != "" && t.handover == t.source.id.String() {
			plans[t.name], _ = r.openingPlan(ctx, &topic{name: t.name, target: t.source}, true)
			entries = append(entries, entry{key: handoverKey(t.targetCluster, t.name)})
		}
	}
	if err := joined(r.target.alterState(ctx, plans, false)); err != nil || len(plans) == 0 {
		return err
	}
	r.progress.note("the source accepts producers again")
	r.showNotes()
	return r.store.write(ctx, entries)
}

// checkHandover finds what would stop S2 or S4.
func (in *inspection) checkHandover(ctx context.Context) (checks []Check) {
	topics := in.s.handedOver()
	for _, t := range topics {
		if _, known := t.source.settings[mirrorEnable]; !known && t.source.err == nil {
			return []Check{newCheck("topic", "*", "", "", Differs, "the source is not a StreamBus cluster; use `streambus mirror cutover`")}
		}
		if t.source.settings.mirrored() && !t.handingOver() {
			checks = append(checks, newCheck("topic", t.name, "", "", Differs, "it is a mirror topic on the source too; cut it over there first"))
		}
	}
	names, former := namesOf(topics), in.former()
	checks = append(checks, refusals("mirror/source/fence/", in.source.alterState(ctx, fencePlans(names), true))...)
	if len(checks) > 0 || len(topics) == 0 {
		return checks
	}
	// Deleting a key that does not exist proves that the source can keep a state.
	err := former.store.refresh(ctx)
	if err == nil {
		err = former.store.write(ctx, []entry{{key: handoverKey("", probeName)}})
	}
	if err == nil {
		_, err = in.source.openTransactions(ctx, names)
	}
	if err == nil {
		err = former.checkNoMembers(ctx, names)
	}
	switch {
	case errors.Is(err, errMembers):
		return []Check{newCheck("group", "*", "", "", Differs, err.Error()).lagging()}
	case err != nil:
		return []Check{unknown("access", "mirror/source/*", err)}
	}
	return nil
}
