package meta

import (
	"context"
	"maps"
)

// SetBroker replaces the dynamic settings of a broker, or of EveryBroker. Errors: ErrTooLong, the journal's.
func (s *Store) SetBroker(ctx context.Context, node int32, settings map[string]string) error {
	return s.change(ctx, func(*Image) (record, error) {
		return record{kind: brokerSettings, node: node, settings: cloneSettings(settings)}, nil
	})
}

// SetGroup replaces a group's settings. Errors: ErrTooLong, the journal's.
func (s *Store) SetGroup(ctx context.Context, group string, settings map[string]string) error {
	return s.change(ctx, func(*Image) (record, error) {
		return record{kind: groupSettings, name: group, settings: cloneSettings(settings)}, nil
	})
}

// cloneSettings returns a copy that is never nil, as after a replay.
func cloneSettings(settings map[string]string) map[string]string {
	out := map[string]string{}
	maps.Copy(out, settings)
	return out
}
