package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// Switch exchanges the roles of a primary and its standby, and returns the topics that have switched. It
//
//	S1  rehearses, while the source still accepts producers,
//	S2  records a handover on the source, fences its topics, and waits for their open transactions,
//	S3  cuts over, and
//	S4  reverses the source.
//
// No topic accepts producers on both clusters at once, so running producers lose no acknowledged record. If S1 to S3 fail
// before a topic may have been opened, Switch lifts the fence, provided that the target confirms that. Each step can be repeated.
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
	m.store, m.fenced = rehearsal.store, map[topicID]bool{}
	v, err := rehearsal.run(ctx, rehearsal)
	if v != nil && o.Report != nil && (err != nil || o.Rehearse) {
		o.Report(v.checks)
	}
	if o.Rehearse || rehearsal.last == nil {
		return err
	}
	s := rehearsal.last
	m.progress.seen = rehearsal.progress.seen
	if err == nil {
		s = v.snapshot
		err = m.fenceSource(ctx, s)
	}
	if err == nil || errors.Is(err, errAllCutOver) {
		_, err = m.cutOver(ctx)
	}
	if err == nil || errors.Is(err, errAllCutOver) {
		return nil
	}
	return m.abandon(context.WithoutCancel(ctx), s, err)
}

// abandon lifts the fence of a switch that has failed, unless the target may accept producers. It adds the outcome to cause.
func (m *mirror) abandon(ctx context.Context, s *snapshot, cause error) error {
	err := cause
	if !errors.Is(cause, errOvertaken) {
		err = m.liftFence(ctx, s)
	}
	switch {
	case errors.Is(err, errOvertaken):
		return fmt.Errorf("%w\nthe target may accept producers, so the source stays fenced; run the command again to finish the switch", cause)
	case err != nil:
		return fmt.Errorf("%w\nthe source may still refuse producers: %w\nrun the command again; if the target is lost and has not "+
			"taken over, open each topic of the source with `streambus config set --topic NAME mirror.enable=false`", cause, err)
	}
	return fmt.Errorf("%w\nnothing was switched", cause)
}

// former returns a reverser whose target is the mirror's source.
func (m *mirror) former() *reverser {
	return &reverser{mirror: newMirror(m.target, m.source, m.Options, forReverse)}
}

// handedOver returns the topics that a switch fences.
func (s *snapshot) handedOver() []*topic {
	return slices.DeleteFunc(s.openable(), func(t *topic) bool { return t.source == nil })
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
	err := former.store.refresh(ctx)
	if err == nil {
		// Deleting a key that does not exist proves that the state can be written.
		err = former.store.write(ctx, []entry{{key: handoverKey("", probeName)}})
	}
	if err == nil {
		_, err = in.source.openTransactions(ctx, names)
	}
	if err != nil {
		return []Check{unknown("access", "mirror/source/*", err)}
	}
	return former.checkNoMembers(ctx, names)
}
