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

// recordCurrency saves what the progress says about the mirrored topics, if that is a step ahead of the state.
func (m *mirror) recordCurrency(ctx context.Context, s *snapshot, step time.Duration) error {
	topics, caughtUp := s.with(actionFollow), map[string]time.Time{}
	for _, r := range m.progress.rows(m.streams) {
		caughtUp[r.Topic] = r.CaughtUp
	}
	offsets := m.offsetsCaughtUp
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
