package tier

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/engine/batch"
)

// errSchemasLate postpones an upload.
var errSchemasLate = errors.New("the upload of " + topics.SchemasTopic + " is late, and all other uploads wait for it. Check its " +
	"leader; to continue without it, set remote.log.copy.disable=true on " + topics.SchemasTopic)

// schemasPatience is how long a commit waits for _schemas before its round gives up the objects that it has uploaded. The
// partition's retention and compaction wait for that round, so they miss at most one check.
func (m *Manager) schemasPatience() time.Duration { return max(m.o.Retention, time.Second) }

// schemasInterval is how long a wait lasts before it counts as late, and asks for the end offset again.
func (m *Manager) schemasInterval() time.Duration { return min(m.schemasPatience(), 5*time.Second) }

// postponeUpload removes the upload from a plan while _schemas stays late, so that the round does the rest at once and
// stores nothing in vain. Errors: those of awaitSchemas.
func (m *Manager) postponeUpload(ctx context.Context, topic meta.UUID, p plan) (plan, error) {
	if !p.upload && !p.rewrite || !m.schemasLate.Load() {
		return p, nil
	}
	err := m.awaitSchemas(ctx, topic, m.schemasInterval())
	if err != nil {
		p.upload, p.rewrite = false, false
	}
	return p, err
}

// awaitSchemas returns nil when the bucket has every schema that was registered before the call. A commit follows it, so no
// backup has a record without its schema (R11). Errors: errSchemasLate, the context's.
func (m *Manager) awaitSchemas(ctx context.Context, committing meta.UUID, patience time.Duration) error {
	end := batch.NoOffset
	for since, failures := time.Now(), 1; ; failures++ {
		var err error
		if t := m.o.Topics.Topic(topics.SchemasTopic); t != nil && t.ID == committing {
			return nil
		} else if t != nil && t.Tier.Enabled && !t.Tier.CopyDisabled {
			err = m.trySchemas(ctx, t.ID, &end)
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		} else if err == nil {
			m.schemasLate.Store(false)
			return nil
		}
		waited := time.Since(since)
		err = fmt.Errorf("%w (%v)", errSchemasLate, err)
		if waited >= m.schemasInterval() && !m.schemasLate.Swap(true) {
			m.logger.Warn("uploads to tiered storage are paused", "err", err)
		}
		if waited >= patience {
			return err
		}
		_ = m.sleep(ctx, m.backoff(min(failures, 6))) // the loop checks the context
	}
}

// trySchemas waits a while for the upload of _schemas to reach end, which it lowers to the leader's answer.
func (m *Manager) trySchemas(ctx context.Context, id meta.UUID, end *batch.Offset) error {
	ctx, cancel := context.WithTimeout(ctx, m.schemasInterval())
	defer cancel()
	switch start, stable, err := m.o.Topics.LeaderOffsets(ctx, id, 0); {
	case err == nil && start >= stable:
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
