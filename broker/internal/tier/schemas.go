package tier

import (
	"context"
	"time"

	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/topics"
)

// The waits for _schemas are bounded, because the disks must not fill up for its sake.
const (
	schemasEndTimeout    = 2 * time.Second
	schemasUploadTimeout = 30 * time.Second
)

// awaitSchemas returns when the bucket has every schema that was registered before the call. A commit follows it, so no
// backup has a record without its schema (R11).
func (m *Manager) awaitSchemas(ctx context.Context, committing meta.UUID) {
	t := m.o.Topics.Topic(topics.SchemasTopic)
	if t == nil || t.ID == committing || !t.Tier.Enabled || t.Tier.CopyDisabled {
		return
	}
	asking, cancel := context.WithTimeout(ctx, schemasEndTimeout)
	defer cancel()
	start, end, err := m.o.Topics.LeaderOffsets(asking, t.ID, 0)
	if err != nil || start >= end { // without a leader nothing is registered either
		return
	}
	waiting, cancel := context.WithTimeout(ctx, schemasUploadTimeout)
	defer cancel()
	if m.o.Topics.Store().Until(waiting, func(i *meta.Image) bool {
		at, _ := i.Tiers.Pointer(t.ID, 0)
		return at.End >= end || i.ByID.Get(t.ID) == nil
	}) != nil && ctx.Err() == nil && m.mayWarn() {
		m.logger.Warn("the upload of _schemas is late; until it succeeds, backups may have records without their schemas")
	}
}
