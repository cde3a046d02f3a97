package topics

import (
	"context"
	"fmt"
	"strconv"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
)

const (
	mirrorKey   = meta.MirrorSetting
	cutoversKey = "mirror.cutovers"
)

// Mirrors reports whether a topic is a mirror topic in the newest metadata, which Topic.Mirror may lag. That metadata is
// never older than the roles of the topic's partitions.
func (m *Manager) Mirrors(id meta.UUID) bool {
	t := m.store.Image().ByID.Get(id)
	return t != nil && m.live.View().Topic(t.Settings, mirrorKey).On
}

// countCutover returns a topic's next stored settings, with one more cutover if they end its mirroring.
func countCutover(v *config.View, t *meta.Topic, next map[string]string) map[string]string {
	if !v.Topic(t.Settings, mirrorKey).On || v.Topic(next, mirrorKey).On {
		return next
	}
	return meta.WithDefault(next, cutoversKey, strconv.FormatInt(v.Topic(t.Settings, cutoversKey).Num+1, 10))
}

// DeleteMirror is Delete for a topic that has been a mirror topic ever since the caller read its number of cutovers.
// Checking mirror.enable is not enough, because reversing a mirror sets it again. Errors: those of Delete, and ErrPolicy.
func (m *Manager) DeleteMirror(ctx context.Context, id meta.UUID, cutovers int64) error {
	return m.deleteIf(ctx, id, func(t *meta.Topic) error {
		if v := m.live.View(); !v.Topic(t.Settings, mirrorKey).On || v.Topic(t.Settings, cutoversKey).Num != cutovers {
			return fmt.Errorf("%w: %s has been cut over", ErrPolicy, t.Name)
		}
		return nil
	})
}
