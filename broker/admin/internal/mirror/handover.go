package mirror

import (
	"cmp"
	"context"
	"fmt"
	"slices"
)

func handoverKey(cluster, topic string) stateKey {
	return stateKey{Kind: kindHandover, Cluster: cluster, Name: topic}
}

// fenceSource is step S2 of a switch.
func (m *mirror) fenceSource(ctx context.Context, s *snapshot) error {
	topics, former := s.handedOver(), m.former()
	names := namesOf(topics)
	if err := cmp.Or(former.checkReversible(ctx, topics), former.store.refresh(ctx), m.store.refresh(ctx)); err != nil {
		return err
	}
	if _, recent := m.store.intents(kindOpening, topics); recent {
		return errOvertaken
	}
	var entries []entry
	for _, t := range topics {
		t.handover, m.fenced[t.source.id] = t.source.id.String(), true
		entries = append(entries, entry{handoverKey(t.targetCluster, t.name), t.handover})
	}
	if err := former.store.write(ctx, entries); err != nil {
		return err
	}
	// A request that an interrupt abandons could take effect after liftFence.
	if err := m.source.fence(context.WithoutCancel(ctx), names); err != nil {
		return err
	}
	former.progress.note("the source refuses producers now")
	former.showNotes()
	return former.awaitTransactions(ctx, names)
}

// checkFence returns an error if the source may accept producers in a topic that a switch would open.
func (m *mirror) checkFence(s *snapshot) error {
	if m.fenced == nil {
		return nil
	}
	if _, recent := m.store.intents(kindLifting, s.handedOver()); recent {
		return errLifted
	}
	for _, t := range s.handedOver() {
		if t.source.err == nil && !m.fenced[t.source.id] {
			return permanentf("topic %s is not fenced, because it was created during the switch; run the command again", t.name)
		}
	}
	return nil
}

// liftFence undoes S2, whichever process took that step, or returns errOvertaken.
func (m *mirror) liftFence(ctx context.Context, s *snapshot) error {
	former := m.former()
	var entries []entry
	plans := map[string]settingsPlan{}
	for _, t := range s.topics {
		if t.source != nil && t.handover != "" && t.handover == t.source.id.String() {
			plans[t.name], _ = former.openingPlan(&topic{name: t.name, target: t.source}, true)
			entries = append(entries, entry{key: handoverKey(t.targetCluster, t.name)})
		}
	}
	if len(plans) == 0 {
		return nil
	}
	// A new snapshot shows the topics that were opened without an intent, as by a setting. It fails if the source is lost, so
	// that no intent delays the failover.
	now, err := m.observe(ctx)
	if err == nil {
		err = former.store.refresh(ctx)
	}
	if err != nil {
		return err
	}
	topics := slices.DeleteFunc(now.topics, func(t *topic) bool { return plans[t.name].set == nil })
	for _, t := range topics {
		if t.target != nil && !t.target.settings.mirrored() {
			return cmp.Or(t.target.err, errOvertaken)
		}
	}
	if err := m.intend(ctx, kindLifting, topics, m.mayLift); err != nil {
		return err
	}
	err = joined(m.source.alterState(ctx, plans, false))
	if err != nil && !permanent(err) {
		// The request may yet take effect, so the intent stays in force.
		return err
	}
	if err := m.writeIntent(ctx, kindLifting, topics, func(*topic) any { return "" }); err != nil {
		return fmt.Errorf("record the end of the rollback: %w", err)
	}
	// An operator may have waived the intent while this process was suspended.
	if overtaken := m.mayLift(topics); overtaken != nil {
		return cmp.Or(m.source.fence(ctx, namesOf(topics)), overtaken)
	}
	if err != nil {
		return err
	}
	former.progress.note("the source accepts producers again")
	former.showNotes()
	return former.store.write(ctx, entries)
}
