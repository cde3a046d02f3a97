package mirror

import (
	"cmp"
	"context"
	"errors"
)

// A switch's fence ends in one of two ways: some cutover opens the target's topic, or a switch that has failed lifts the fence.
// Both together would leave both clusters open. So each process records its intent in the target's state, reads the state
// back, and withdraws if it finds the opposite intent. Of two that race, at least one sees the other. The target decides,
// because a forced cutover cannot ask the source.
//
// An intent is in force while its value is the ID of the target's topic. A lift ends with an empty value, which still stops the
// commands that started before. An opening lasts until Reverse makes the topic a mirror topic again.

var (
	errOvertaken = errors.New("another command is opening the topics, or has opened them")
	errLifted    = permanentf("another switch has failed meanwhile and lifts its fence, so the source may accept producers; " +
		"run the command again if the target is still to take over")
)

// intents reports whether an intent of some kind is in force for one of the topics, and whether one has begun or ended since
// the command started.
func (s *store) intents(kind string, topics []*topic) (inForce, recent bool) {
	ids := map[string]string{}
	for _, t := range topics {
		ids[t.name] = t.targetID()
	}
	for key, value := range s.intended {
		if id, ok := ids[key.Topic]; ok && key.Kind == kind {
			was, known := s.intendedAtStart[key]
			inForce, recent = inForce || (value != "" && value == id), recent || !known || was != value
		}
	}
	return inForce, recent
}

func (t *topic) targetID() string { return cmp.Or(t.target, &side{}).id.String() }

// writeIntent sets this process's intent for each topic, and reads the state back.
func (m *mirror) writeIntent(ctx context.Context, kind string, topics []*topic, value func(*topic) any) error {
	var entries []entry
	for _, t := range topics {
		entries = append(entries, entry{stateKey{Kind: kind, Name: m.writer, Topic: t.name}, value(t)})
	}
	return m.store.write(ctx, entries)
}

// intend records an intent, and returns nil if the process may act on it. Otherwise it withdraws the intent.
func (m *mirror) intend(ctx context.Context, kind string, topics []*topic, conflict func([]*topic) error) error {
	err := m.writeIntent(ctx, kind, topics, func(t *topic) any { return t.targetID() })
	if err == nil {
		err = conflict(topics)
	}
	if err != nil {
		// An intent that cannot be withdrawn only keeps a cluster closed.
		_ = m.writeIntent(ctx, kind, topics, func(*topic) any { return nil })
	}
	return err
}

// mayLift returns an error if the target may accept producers in one of the topics.
func (m *mirror) mayLift(topics []*topic) error {
	if inForce, recent := m.store.intents(kindOpening, topics); inForce || recent {
		return errOvertaken
	}
	return nil
}

// mayOpen returns an error if a switch has reopened the source during this command, or may yet do so.
func (m *mirror) mayOpen(topics []*topic) error {
	if _, recent := m.store.intents(kindLifting, topics); recent {
		return errLifted
	}
	return verdict(unwaived(m.unfinishedLift(topics), m.Waivers))
}

func (in *inspection) checkRollback(context.Context) []Check {
	return in.unfinishedLift(in.s.openable())
}

func (m *mirror) unfinishedLift(topics []*topic) []Check {
	if inForce, _ := m.store.intents(kindLifting, topics); !inForce {
		return nil
	}
	return []Check{newCheck("rollback", "*", "?", "", Differs, "a switch has failed, and may still reopen the source; wait for it, "+
		"or make sure that its process has ended and pass --waive rollback")}
}
