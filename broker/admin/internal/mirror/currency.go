package mirror

import (
	"context"
	"time"
)

// currency says up to which time, by the mirror's clock, one incarnation of a target topic is known to have everything
// that its source had. After the loss of the source, nothing else tells what may be missing.
type currency struct {
	TargetID string    `json:"target_id"`
	Records  time.Time `json:"records,omitzero"`
	Offsets  time.Time `json:"offsets,omitzero"` // committed by the topic's groups
}

func currencyKey(topic string) stateKey { return stateKey{Kind: kindCurrency, Name: topic} }

// currencyOf returns what the state says about t's current target topic.
func (s *state) currencyOf(t *topic) currency {
	if c := s.currencies[currencyKey(t.name)]; c.TargetID == t.target.id.String() {
		return c
	}
	return currency{TargetID: t.target.id.String()}
}

// The state follows a topic's currency in steps of currencyStep, or of currencyStepPerTopic for each topic if that is longer.
const (
	currencyStep         = 10 * time.Second
	currencyStepPerTopic = 10 * time.Millisecond
)

// recordsCaughtUp returns up to which time the target has each topic's records.
func (m *mirror) recordsCaughtUp() map[string]time.Time {
	caughtUp := map[string]time.Time{}
	for _, r := range m.progress.rows(m.streams) {
		caughtUp[r.Topic] = r.CaughtUp
	}
	return caughtUp
}

// offsetsCurrency returns up to which time the target has the groups' offsets, once it has committed those that were read
// at a time. An offset that stops at the target's end is only as current as the topic's records.
func (s *snapshot) offsetsCurrency(groups []*group, read time.Time, final bool) time.Time {
	for _, g := range groups {
		for _, p := range g.positions {
			if records := s.caughtUp[p.topic]; p.next(final) != p.want() && records.Before(read) {
				read = records
			}
		}
	}
	return read
}

// recordCurrency saves what the progress says about the mirrored topics, if that is a step ahead of the state.
func (m *mirror) recordCurrency(ctx context.Context, s *snapshot, step time.Duration) error {
	topics, caughtUp, offsets := s.with(actionFollow), m.recordsCaughtUp(), m.offsetsCaughtUp
	var recorded []string
	var entries []entry
	for _, t := range topics {
		c, changed := m.store.currencyOf(t), false
		if at := caughtUp[t.name]; at.Sub(c.Records) >= step {
			c.Records, changed = at, true
		}
		if offsets.Sub(c.Offsets) >= step {
			c.Offsets, changed = offsets, true
		}
		if !c.Records.IsZero() {
			recorded = append(recorded, t.name)
		}
		if changed {
			entries = append(entries, entry{currencyKey(t.name), c})
		}
	}
	if err := m.store.write(ctx, entries); err != nil {
		return err
	}
	m.progress.publishRecorded(recorded)
	return nil
}
