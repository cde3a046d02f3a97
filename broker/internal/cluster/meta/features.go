package meta

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// Feature is a feature with a cluster-wide level (KIP-584). No broker uses what only a higher level allows.
type Feature struct {
	Name     string
	Min, Max int16 // supported levels; 0 means disabled
	// the level until one is set; a later release must not raise it, or brokers of the two releases would disagree
	Default int16
	// if not 0, replaces Default on a standalone broker, and is set when a cluster is bootstrapped
	Initial int16
}

// Features lists the features that this broker supports, sorted by name. Callers must not modify it.
//
// metadata.version identifies a Kafka release, from which clients derive what they may request: 25 is 4.0, and 7 is
// 3.3, the first. This broker's own metadata format does not depend on it.
var Features = []Feature{
	{Name: AutopilotVersion, Min: 0, Max: 1, Default: 0, Initial: 1},
	{Name: "group.version", Min: 0, Max: 1, Default: 1},
	{Name: "metadata.version", Min: 7, Max: 25, Default: 25},
	{Name: RemoteStorage, Min: 0, Max: 1, Default: 0},
	{Name: ReplicationVersion, Min: 0, Max: 1, Default: 0, Initial: 1},
	{Name: ShareVersion, Min: 0, Max: 2, Default: 0, Initial: 2},
	{Name: "transaction.version", Min: 0, Max: 2, Default: 2},
}

// AutopilotVersion is the feature that lets the controller demote brokers and move replicas by itself. At level 0 it only
// reports what it would do.
const AutopilotVersion = "autopilot.version"

// ReplicationVersion is the feature that lets a partition commit records which one of its replicas has not flushed yet. Every
// controller must then know that a crashed replica may lack them.
const ReplicationVersion = "replication.version"

// ShareVersion is the feature of share groups: level 1 enables them, and level 2 their dead-letter topics.
const ShareVersion = "share.version"

var (
	// ErrFeature reports an unknown feature or an invalid level (Kafka: INVALID_UPDATE_VERSION).
	ErrFeature = errors.New("invalid feature level")
	// ErrFeatureRequest reports a contradictory request (Kafka: INVALID_REQUEST).
	ErrFeatureRequest = errors.New("invalid feature update")
)

// Level returns a feature's finalized level, or 0 for an unknown feature.
func (i *Image) Level(name string) int16 {
	if l, ok := i.features[name]; ok {
		return l
	}
	for _, f := range Features {
		switch {
		case f.Name != name:
		case f.Initial > 0 && !i.clustered:
			return f.Initial
		default:
			return f.Default
		}
	}
	return 0
}

// initialLevels returns the explicit feature levels of a cluster that is bootstrapped from i.
func (i *Image) initialLevels() map[string]int16 {
	levels := map[string]int16{}
	maps.Copy(levels, i.features)
	for _, f := range Features {
		if f.Initial > 0 {
			levels[f.Name] = i.Level(f.Name)
		}
	}
	return levels
}

// Upgrade is the upgrade type of UpdateFeatures (KIP-778).
type Upgrade int8

// The upgrade types.
const (
	UpgradeOnly     Upgrade = 1
	SafeDowngrade   Upgrade = 2 // only if no metadata is lost
	UnsafeDowngrade Upgrade = 3 // even if metadata is lost
)

// FeatureUpdate requests a feature level.
type FeatureUpdate struct {
	Name  string
	Level int16
	Type  Upgrade
}

// UpdateFeatures sets levels atomically. It refuses a downgrade that would lose data, whatever its type. Errors:
// ErrFeature, ErrFeatureRequest, the journal's.
func (s *Store) UpdateFeatures(ctx context.Context, updates []FeatureUpdate, validateOnly bool) error {
	return s.changes(ctx, func(i *Image) (recs []record, err error) {
		seen := map[string]bool{}
		for _, u := range updates {
			if seen[u.Name] {
				return nil, fmt.Errorf("%w: %s is updated twice", ErrFeatureRequest, u.Name)
			}
			seen[u.Name] = true
			if err := i.checkFeature(u); err != nil {
				return nil, err
			}
			if u.Name == RemoteStorage {
				if err := i.checkRemoteStorage(u.Level); err != nil {
					return nil, err
				}
			}
			if u.Level != i.Level(u.Name) {
				recs = append(recs, record{kind: featureLevel, name: u.Name, level: uint16(u.Level)})
			}
		}
		if validateOnly {
			return nil, nil
		}
		return recs, nil
	})
}

func (i *Image) checkFeature(u FeatureUpdate) error {
	at := slices.IndexFunc(Features, func(f Feature) bool { return f.Name == u.Name })
	if at < 0 {
		return fmt.Errorf("%w: unknown feature %q", ErrFeature, u.Name)
	}
	f, now := Features[at], i.Level(u.Name)
	switch {
	case u.Type < UpgradeOnly || u.Type > UnsafeDowngrade:
		return fmt.Errorf("%w: unknown upgrade type %d for %s", ErrFeature, u.Type, u.Name)
	case u.Level < f.Min || u.Level > f.Max:
		return fmt.Errorf("%w: %s at level %d; this broker supports %d to %d", ErrFeature, u.Name, u.Level, f.Min, f.Max)
	case u.Level < now && u.Type == UpgradeOnly:
		return fmt.Errorf("%w: %s is at level %d; lowering it to %d requires a downgrade", ErrFeature, u.Name, now, u.Level)
	case u.Level > now && u.Type != UpgradeOnly:
		return fmt.Errorf("%w: %s is at level %d; %d is not a downgrade", ErrFeature, u.Name, now, u.Level)
	}
	// including brokers that are down, which could not rejoin otherwise
	for _, id := range slices.Sorted(maps.Keys(i.Registered)) {
		if can := i.Registered[id].Features[u.Name]; u.Level > can.Max || u.Level < can.Min {
			return fmt.Errorf("%w: %s at level %d; broker %d supports %d to %d, so upgrade it first", ErrFeature, u.Name,
				u.Level, id, can.Min, can.Max)
		}
	}
	return nil
}
