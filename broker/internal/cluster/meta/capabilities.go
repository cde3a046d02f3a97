package meta

import (
	"errors"
	"fmt"
)

// capabilities are what a broker requires of its peers. A broker registers a capability like a feature, but the cluster
// has no level for it. Release 0.9 looks for them by name, and gives up a safeguard while a broker lacks one.
var capabilities = []string{
	"streambus.deletion.guard",       // It applies delete.topic.enable.
	"streambus.group.acls",           // It applies the ACLs of a client's groups, also to a forwarded request.
	"streambus.log.elections",        // It describes its logs for an election, and keeps committed records that its leader lacks.
	"streambus.replica.verification", // It compares replicas, and tells its followers what compaction has removed.
	"streambus.retry.checks",         // It tells a retry from the batch of another cluster's producer with the same ID.
	"streambus.schema.registry",      // It serves and protects the built-in schema registry.
	"streambus.share.backlogs",       // It reads the state of a share partition that has backlogs of keys.
	"streambus.share.delivery",       // It applies share.delivery.order, and answers a coordinator's probes.
	"streambus.topic.defaults",       // It keeps topic defaults, and ends what a mirror has left open.
	"streambus.unstable.digests",     // It computes digests of the records above the last stable offset.
}

// ErrOldRelease means that a broker lacks a capability (Kafka: UNSUPPORTED_VERSION).
var ErrOldRelease = errors.New("a broker's release is too old to share a cluster with this one")

// SupportedFeatures returns the features and capabilities that a broker of this release registers. The caller may add to them.
func SupportedFeatures() map[string]Range {
	all := map[string]Range{}
	for _, f := range Features {
		all[f.Name] = Range{Min: f.Min, Max: f.Max}
	}
	for _, name := range capabilities {
		all[name] = Range{Max: 1}
	}
	return all
}

// Has reports whether a broker has registered a capability. A nil Broker has none.
func (b *Broker) Has(capability string) bool { return b != nil && b.Features[capability].Max > 0 }

// CheckRelease checks that a broker has all capabilities. The stored registration of a stopped broker may fail this check
// without harm, because the broker must register again before it serves. Errors: ErrOldRelease.
func (b *Broker) CheckRelease() error {
	for _, name := range capabilities {
		if !b.Has(name) {
			return fmt.Errorf("%w: broker %d lacks %s; upgrade the cluster to 0.9 first, or stop all brokers and upgrade them together",
				ErrOldRelease, b.ID, name)
		}
	}
	return nil
}
