package meta

import (
	"maps"
	"slices"
)

// SchemaRegistry is the capability of a broker to serve and protect the built-in schema registry. A broker registers a
// capability like a feature, but the cluster has no level for it.
const SchemaRegistry = "streambus.schema.registry"

// LogElections is the capability of a broker to describe its logs for an election, and to keep committed records that
// its leader lacks.
const LogElections = "streambus.log.elections"

// ShareDelivery is the capability of a broker to apply share.delivery.order and share.fetch.max.records, and to answer
// a coordinator's probes.
const ShareDelivery = "streambus.share.delivery"

// DeletionGuard is the capability of a broker to apply delete.topic.enable.
const DeletionGuard = "streambus.deletion.guard"

// GroupACLs is the capability of a broker to apply the ACLs of a client's groups, also to a forwarded request.
const GroupACLs = "streambus.group.acls"

// ShareBacklogs is the capability of a broker to read the state of a share partition that has backlogs of keys.
const ShareBacklogs = "streambus.share.backlogs"

// ReplicaVerification is the capability of a broker to compute digests of its replicas, and to compare those of the
// partitions that it leads.
const ReplicaVerification = "streambus.replica.verification"

// TopicDefaults is the capability of a broker to keep topic defaults, to abort the open transactions of a former mirror
// topic, and to skip schema IDs after a takeover.
const TopicDefaults = "streambus.topic.defaults"

// UnstableDigests is the capability of a broker to compute digests of the records above the last stable offset. Every
// release with ReplicaVerification has it, but 0.5 looks for it.
const UnstableDigests = "streambus.unstable.digests"

// RetryChecks is the capability of a broker to tell a retry from the batch of another cluster's producer with the same ID.
const RetryChecks = "streambus.retry.checks"

// Has reports whether a broker's release has a capability. A nil Broker has none.
func (b *Broker) Has(capability string) bool { return b != nil && b.Features[capability].Max > 0 }

// Lacking returns the registered brokers, running or not, whose release lacks a capability.
func (i *Image) Lacking(capability string) []int32 {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(i.Registered)), func(id int32) bool {
		return i.Registered[id].Has(capability)
	})
}
