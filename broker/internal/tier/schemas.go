package tier

import (
	"context"
	"errors"
	"time"

	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/topics"
	"github.com/streambus/streambus/engine/batch"
)

// schemasInterval is how long a commit waits for _schemas before it reports the delay, and asks for the end offset again.
const schemasInterval = 5 * time.Second

// awaitSchemas returns nil when the bucket has every schema that was registered before the call, however long that takes.
// A commit follows it, so no backup has a record without its schema (R11). Errors: the context's.
func (m *Manager) awaitSchemas(ctx context.Context, committing meta.UUID) error {
	end, late := batch.NoOffset, false
	for since, failures := time.Now(), 1; ctx.Err() == nil; failures++ {
		t := m.o.Topics.Topic(topics.SchemasTopic)
		if t == nil || t.ID == committing || !t.Tier.Enabled || t.Tier.CopyDisabled {
			return nil
		}
		err := m.trySchemas(ctx, t.ID, &end)
		if err == nil {
			return nil
		}
		if !late && time.Since(since) >= schemasInterval {
			late = true
			m.awaitingSchemas.Add(1)
			defer m.awaitingSchemas.Add(-1)
		}
		if late && m.mayWarn() {
			m.logger.Warn("the upload of _schemas is late, and all other uploads wait for it. Check its leader; to continue "+
				"without it, set remote.log.copy.disable=true on _schemas", "err", err)
		}
		_ = m.sleep(ctx, m.backoff(min(failures, 6))) // the loop checks the context
	}
	return context.Cause(ctx)
}

// trySchemas waits a while for the upload of _schemas to reach end, which it lowers to the leader's answer.
func (m *Manager) trySchemas(ctx context.Context, id meta.UUID, end *batch.Offset) error {
	ctx, cancel := context.WithTimeout(ctx, schemasInterval)
	defer cancel()
	switch start, stable, err := m.o.Topics.LeaderOffsets(ctx, id, 0); {
	case errors.Is(err, errors.ErrUnsupported) || err == nil && start >= stable: // during an upgrade, the leader may not tell
		return nil
	case err == nil && (*end == batch.NoOffset || stable < *end):
		*end = stable
	case *end == batch.NoOffset:
		return err
	}
	return m.o.Topics.Store().Until(ctx, func(i *meta.Image) bool {
		at, _ := i.Tiers.Pointer(id, 0)
		return at.End >= *end
	})
}
