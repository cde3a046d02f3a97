package mirror

import (
	"cmp"
	"context"
	"errors"
	"maps"
)

// A fence ends in one of two outcomes: a switch opens the target's topic, or it lifts the fence. Concurrent switches must not
// do both. So each announces its outcome in the source's state, reads the state back, and stops if the opposite outcome has
// been announced since it started. Of two that race, at least one sees the other. An opening that was announced before a
// switch started shows in its snapshots, because the target records the cutover first.

// errOvertaken means that another switch has announced an opening.
var errOvertaken = errors.New("another switch is opening the topics, or has opened them")

// handover is one switch's fence. The target of its reverser is the switch's source.
type handover struct {
	*reverser
	// earlier has the outcomes that had been announced when the switch started.
	earlier map[stateKey]string
	// fenced has the source's topics that this switch has fenced.
	fenced map[topicID]bool
}

func handoverKey(cluster, topic string) stateKey {
	return stateKey{Kind: kindHandover, Cluster: cluster, Name: topic}
}

func outcomeKey(kind string, t *topic) stateKey {
	return stateKey{Kind: kind, Cluster: t.targetCluster, Name: t.name}
}

// begin reads the earlier outcomes. It must precede the switch's first snapshot.
func (h *handover) begin(ctx context.Context) error {
	err := h.store.refresh(ctx)
	h.earlier, h.fenced = maps.Clone(h.store.outcomes), map[topicID]bool{}
	return err
}

// announce records an outcome for some topics, and reads the state back.
func (h *handover) announce(ctx context.Context, kind string, topics []*topic) error {
	var entries []entry
	for _, t := range topics {
		entries = append(entries, entry{outcomeKey(kind, t), h.writer})
	}
	return h.store.write(ctx, entries)
}

// announced reports whether an outcome has been announced for one of the topics since the switch started.
func (h *handover) announced(kind string, topics []*topic) bool {
	for _, t := range topics {
		if key := outcomeKey(kind, t); h.store.outcomes[key] != h.earlier[key] {
			return true
		}
	}
	return false
}

// fence is S2.
func (h *handover) fence(ctx context.Context, s *snapshot) error {
	topics := s.handedOver()
	names := namesOf(topics)
	if err := cmp.Or(h.checkNoMembers(ctx, names), h.store.refresh(ctx)); err != nil {
		return err
	}
	if h.announced(kindOpening, topics) {
		return errOvertaken
	}
	var entries []entry
	for _, t := range topics {
		t.handover, h.fenced[t.source.id] = t.source.id.String(), true
		entries = append(entries, entry{handoverKey(t.targetCluster, t.name), t.handover})
	}
	if err := h.store.write(ctx, entries); err != nil {
		return err
	}
	// A request that an interrupt abandons could take effect after lift.
	if err := h.target.fence(context.WithoutCancel(ctx), names); err != nil {
		return err
	}
	h.progress.note("the source refuses producers now")
	h.showNotes()
	return h.awaitTransactions(ctx, names)
}

// check returns an error if the source may accept producers in a topic that S3 would open. h is nil outside a switch.
func (h *handover) check(ctx context.Context, s *snapshot) error {
	if h == nil {
		return nil
	}
	if err := h.store.refresh(ctx); err != nil {
		return err
	}
	if h.announced(kindLifting, s.handedOver()) {
		return permanentf("another switch has failed, and lifts the fence; run the command again")
	}
	for _, t := range s.handedOver() {
		if t.source.err == nil && !h.fenced[t.source.id] {
			return permanentf("topic %s is not fenced, because it was created during the switch; run the command again", t.name)
		}
	}
	return nil
}

// commit returns nil if the switch may open the topics of a snapshot. h is nil outside a switch.
func (h *handover) commit(ctx context.Context, s *snapshot) error {
	if h == nil {
		return nil
	}
	if err := h.announce(ctx, kindOpening, s.handedOver()); err != nil {
		return err
	}
	return h.check(ctx, s)
}

// lift undoes S2, whichever process took that step, or returns errOvertaken.
func (h *handover) lift(ctx context.Context, s *snapshot) error {
	var topics []*topic
	var entries []entry
	plans := map[string]settingsPlan{}
	for _, t := range s.topics {
		if t.source != nil && t.handover != "" && t.handover == t.source.id.String() {
			plans[t.name], _ = h.openingPlan(ctx, &topic{name: t.name, target: t.source}, true)
			topics, entries = append(topics, t), append(entries, entry{key: handoverKey(t.targetCluster, t.name)})
		}
	}
	if err := h.announce(ctx, kindLifting, topics); err != nil || len(topics) == 0 {
		return err
	}
	if h.announced(kindOpening, topics) {
		return errOvertaken
	}
	if err := cmp.Or(joined(h.target.alterState(ctx, plans, false)), h.store.refresh(ctx)); err != nil {
		return err
	}
	// If this process was suspended after its announcement, a whole switch may have run meanwhile.
	if h.announced(kindOpening, topics) {
		return cmp.Or(h.target.fence(ctx, namesOf(topics)), errOvertaken)
	}
	h.progress.note("the source accepts producers again")
	h.showNotes()
	return h.store.write(ctx, entries)
}
