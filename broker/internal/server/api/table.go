package api

import (
	"fmt"
	"slices"

	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// handler starts a request. A nil Pending with a nil error means that there is no response.
type handler func(*request) (listen.Pending, error)

// row describes one served key. No column has a default: TestRowsAreComplete refuses a zero value.
type row struct {
	handle      handler
	min, max    int16       // advertised versions, inclusive
	ordering    ordering    // order.go
	throttling  throttling  // throttle.go
	forwarding  forwarding  // forward.go; for the controller's keys also retry and ambiguity
	permissions permissions // permissions.go
}

// table lists what is served and advertised (A5). Package wire supports more; a version belongs here once all of its
// semantics are implemented.
//
// The ranges reflect what real clients check (KAFKA-18659, KAFKA-18648, KAFKA-19444). librdkafka before 2.11.1 disables
// compression unless Produce 0 is in range, so 0 to 2 are advertised, although no client sends them and wire does not
// decode them. Fetch 18 adds a field that only Kafka's controllers read. InitProducerId 6 is unstable in Kafka 4.4,
// which does not advertise it.
var table = map[wire.Key]row{
	wire.KeyProduce: {produce, 0, 13, pipelined, throttleField, direct,
		permissions{topic(acl.Write), txnID(acl.Write, "for transactional batches")}},
	wire.KeyFetch: {fetch, 4, 18, immediate, throttleField, direct,
		permissions{topic(acl.Read)}},
	wire.KeyListOffsets: {listOffsets, 1, 11, serial, throttleField, directPooled,
		permissions{topic(acl.Describe)}},
	wire.KeyMetadata: {metadata, 0, 13, immediateLarge, throttleField, directPooled,
		permissions{topic(acl.Describe), cluster(acl.Create, either), topic(acl.Create, "to auto-create it"),
			cluster(acl.Describe, "to get its authorized operations")}},
	wire.KeyOffsetCommit: {offsetCommit, 2, 10, pipelined, throttleField, direct,
		permissions{ofGroup(acl.Read), topic(acl.Read)}},
	wire.KeyOffsetFetch: {offsetFetch, 1, 10, serial, throttleField, directPooled,
		permissions{ofGroup(acl.Describe), topic(acl.Describe)}},
	wire.KeyFindCoordinator: {findCoordinator, 0, 6, immediateLarge, throttleField, directPooled,
		permissions{ofGroup(acl.Describe), txnID(acl.Describe)}},
	wire.KeyJoinGroup: {joinGroup, 0, 9, immediate, throttleField, direct,
		permissions{ofGroup(acl.Read)}},
	wire.KeyHeartbeat: {heartbeat, 0, 4, immediate, throttleField, direct,
		permissions{ofGroup(acl.Read)}},
	wire.KeyLeaveGroup: {leaveGroup, 0, 5, immediate, throttleField, direct,
		permissions{ofGroup(acl.Read)}},
	wire.KeySyncGroup: {syncGroup, 0, 5, immediate, throttleField, direct,
		permissions{ofGroup(acl.Read)}},
	wire.KeyDescribeGroups: {describeGroups, 0, 6, serial, throttleField, directPooled,
		permissions{ofGroup(acl.Describe)}},
	wire.KeyListGroups: {listGroups, 0, 5, serial, throttleField, directPooled,
		permissions{cluster(acl.Describe, either), ofGroup(acl.Describe, "to list it")}},
	wire.KeySASLHandshake: {saslHandshake, 0, 1, serial, muteOnly, direct,
		noPermissions},
	wire.KeyAPIVersions: {apiVersions, 0, 5, immediate, throttleField, directPooled,
		noPermissions},
	wire.KeyCreateTopics: {createTopics, 2, 7, serial, throttleField, toController(retryCreateTopics, markCreateTopics),
		permissions{cluster(acl.Create, either), topic(acl.Create), topic(acl.DescribeConfigs, "to get its settings")}},
	wire.KeyDeleteTopics: {deleteTopics, 1, 6, serial, throttleField, toController(retryDeleteTopics, markDeleteTopics),
		permissions{cluster(acl.Delete, either), topic(acl.Delete)}},
	wire.KeyDeleteRecords: {deleteRecords, 0, 2, serial, throttleField, direct,
		permissions{topic(acl.Delete)}},
	wire.KeyInitProducerID: {initProducerID, 0, 5, serial, throttleField, direct,
		permissions{txnID(acl.Write), cluster(acl.IdempotentWrite, either),
			topic(acl.Write, "(any topic) without a transactional ID")}},
	wire.KeyOffsetForLeaderEpoch: {offsetForLeaderEpoch, 2, 4, serial, throttleField, direct,
		permissions{cluster(acl.ClusterAction, either), topic(acl.Describe)}},
	wire.KeyAddPartitionsToTxn: {addPartitionsToTxn, 0, 5, serial, throttleField, direct,
		permissions{txnID(acl.Write), topic(acl.Write), cluster(acl.ClusterAction, "instead, from version 4")}},
	wire.KeyAddOffsetsToTxn: {addOffsetsToTxn, 0, 4, serial, throttleField, direct,
		permissions{txnID(acl.Write), ofGroup(acl.Read)}},
	wire.KeyEndTxn: {endTxn, 0, 5, serial, throttleField, direct,
		permissions{txnID(acl.Write)}},
	wire.KeyWriteTxnMarkers: {writeTxnMarkers, 1, 2, serial, muteOnly, direct,
		permissions{cluster(acl.Alter, either), cluster(acl.ClusterAction)}},
	wire.KeyTxnOffsetCommit: {txnOffsetCommit, 0, 6, serial, throttleField, direct,
		permissions{txnID(acl.Write), ofGroup(acl.Read), topic(acl.Read)}},
	wire.KeyDescribeACLs: {describeACLs, 1, 3, serial, throttleField, direct,
		permissions{cluster(acl.Describe)}},
	wire.KeyCreateACLs: {createACLs, 1, 3, serial, throttleField, toController(retryCreateACLs, unambiguous),
		permissions{cluster(acl.Alter)}},
	wire.KeyDeleteACLs: {deleteACLs, 1, 3, serial, throttleField, toController(retryDeleteACLs, markDeleteACLs),
		permissions{cluster(acl.Alter)}},
	wire.KeyDescribeConfigs: {describeConfigs, 1, 4, serial, throttleField, directPooled,
		permissions{topic(acl.DescribeConfigs), ofGroup(acl.DescribeConfigs), cluster(acl.DescribeConfigs, "for brokers")}},
	wire.KeyAlterConfigs: {alterConfigs, 0, 2, serial, throttleField, toController(retryAlterConfigs, unambiguous),
		permissions{topic(acl.AlterConfigs), ofGroup(acl.AlterConfigs), cluster(acl.AlterConfigs, "for brokers")}},
	wire.KeyAlterReplicaLogDirs: {alterReplicaLogDirs, 1, 2, serial, throttleField, direct,
		permissions{cluster(acl.Alter)}},
	wire.KeyDescribeLogDirs: {describeLogDirs, 1, 5, serial, throttleField, directPooled,
		permissions{cluster(acl.Describe)}},
	wire.KeySASLAuthenticate: {saslAuthenticate, 0, 2, serial, muteOnly, direct,
		noPermissions},
	wire.KeyCreatePartitions: {createPartitions, 0, 3, serial, throttleField,
		toController(retryCreatePartitions, markCreatePartitions),
		permissions{topic(acl.Alter)}},
	wire.KeyCreateDelegationToken: {createDelegationToken, 1, 3, serial, throttleField, direct,
		noPermissions},
	wire.KeyRenewDelegationToken: {renewDelegationToken, 1, 2, serial, throttleField, direct,
		noPermissions},
	wire.KeyExpireDelegationToken: {expireDelegationToken, 1, 2, serial, throttleField, direct,
		noPermissions},
	wire.KeyDescribeDelegationToken: {describeDelegationToken, 1, 3, serial, throttleField, direct,
		noPermissions},
	wire.KeyDeleteGroups: {deleteGroups, 0, 3, serial, throttleField, direct,
		permissions{ofGroup(acl.Delete)}},
	wire.KeyElectLeaders: {electLeaders, 0, 2, serial, throttleField, toController(neverRetried, unambiguous),
		permissions{cluster(acl.Alter)}},
	wire.KeyIncrementalAlterConfigs: {incrementalAlterConfigs, 0, 1, serial, throttleField,
		toController(retryIncrementalAlterConfigs, unambiguous),
		permissions{topic(acl.AlterConfigs), ofGroup(acl.AlterConfigs), cluster(acl.AlterConfigs, "for brokers")}},
	wire.KeyAlterPartitionReassignments: {alterPartitionReassignments, 0, 1, serial, throttleField,
		toController(neverRetried, markAlterPartitionReassignments),
		permissions{cluster(acl.Alter)}},
	wire.KeyListPartitionReassignments: {listPartitionReassignments, 0, 0, serial, throttleField,
		reassignmentsForwarding,
		permissions{cluster(acl.Describe)}},
	wire.KeyOffsetDelete: {offsetDelete, 0, 0, serial, throttleField, direct,
		permissions{ofGroup(acl.Delete), topic(acl.Read)}},
	wire.KeyDescribeClientQuotas: {describeClientQuotas, 0, 1, serial, throttleField, direct,
		permissions{cluster(acl.DescribeConfigs)}},
	wire.KeyAlterClientQuotas: {alterClientQuotas, 0, 1, serial, throttleField,
		toController(retryAlterClientQuotas, unambiguous),
		permissions{cluster(acl.AlterConfigs)}},
	wire.KeyDescribeUserSCRAMCredentials: {describeUserScramCredentials, 0, 0, serial, throttleField, direct,
		permissions{cluster(acl.Describe)}},
	wire.KeyAlterUserSCRAMCredentials: {alterUserScramCredentials, 0, 0, serial, throttleField,
		toController(retryAlterUserScramCredentials, markAlterUserScramCredentials),
		permissions{cluster(acl.Alter)}},
	wire.KeyDescribeQuorum: {describeQuorum, 0, 2, serial, muteOnly, quorumForwarding,
		permissions{cluster(acl.Describe)}},
	wire.KeyUpdateFeatures: {updateFeatures, 0, 2, serial, throttleField,
		toController(retryUpdateFeatures, unambiguous),
		permissions{cluster(acl.Alter)}},
	wire.KeyDescribeCluster: {describeCluster, 0, 2, serial, throttleField, directPooled,
		permissions{cluster(acl.Describe, "to get its authorized operations")}},
	wire.KeyDescribeProducers: {describeProducers, 0, 0, serial, throttleField, directPooled,
		permissions{topic(acl.Read)}},
	wire.KeyUnregisterBroker: {unregisterBroker, 0, 0, serial, throttleField,
		toController(retryUnregisterBroker, markUnregisterBroker),
		permissions{cluster(acl.Alter)}},
	wire.KeyDescribeTransactions: {describeTransactions, 0, 0, serial, throttleField, direct,
		permissions{txnID(acl.Describe), topic(acl.Describe, "to list it")}},
	wire.KeyListTransactions: {listTransactions, 0, 2, serial, throttleField, direct,
		permissions{txnID(acl.Describe, "to list it")}},
	wire.KeyConsumerGroupHeartbeat: {consumerGroupHeartbeat, 0, 1, immediate, throttleField, direct,
		permissions{ofGroup(acl.Read), topic(acl.Describe)}},
	wire.KeyConsumerGroupDescribe: {consumerGroupDescribe, 0, 1, serial, throttleField, directPooled,
		permissions{ofGroup(acl.Describe), topic(acl.Describe)}},
	wire.KeyListConfigResources: {listConfigResources, 0, 1, serial, throttleField, direct,
		permissions{cluster(acl.DescribeConfigs)}},
	wire.KeyDescribeTopicPartitions: {describeTopicPartitions, 0, 0, serial, throttleField, direct,
		permissions{topic(acl.Describe)}},
	wire.KeyShareGroupHeartbeat: {shareGroupHeartbeat, 1, 1, immediate, throttleField, direct,
		permissions{ofGroup(acl.Read), topic(acl.Describe)}},
	wire.KeyShareGroupDescribe: {shareGroupDescribe, 1, 1, serial, throttleField, direct,
		permissions{ofGroup(acl.Describe), topic(acl.Describe)}},
	wire.KeyShareFetch: {shareFetch, 1, 2, immediate, throttleField, direct,
		permissions{ofGroup(acl.Read), topic(acl.Read)}},
	wire.KeyShareAcknowledge: {shareAcknowledge, 1, 2, immediate, throttleField, direct,
		permissions{ofGroup(acl.Read), topic(acl.Read)}},
	wire.KeyAddRaftVoter: {addRaftVoter, 0, 1, serial, throttleField, toController(retryAddRaftVoter, markAddRaftVoter),
		permissions{cluster(acl.Alter)}},
	wire.KeyRemoveRaftVoter: {removeRaftVoter, 0, 0, serial, throttleField,
		toController(retryRemoveRaftVoter, markRemoveRaftVoter),
		permissions{cluster(acl.Alter)}},
	wire.KeyDescribeShareGroupOffsets: {describeShareGroupOffsets, 0, 1, serial, throttleField, direct,
		permissions{ofGroup(acl.Describe), topic(acl.Describe)}},
	wire.KeyAlterShareGroupOffsets: {alterShareGroupOffsets, 0, 0, serial, throttleField, direct,
		permissions{ofGroup(acl.Read), topic(acl.Read)}},
	wire.KeyDeleteShareGroupOffsets: {deleteShareGroupOffsets, 0, 0, serial, throttleField, direct,
		permissions{ofGroup(acl.Delete), topic(acl.Read)}},
}

// peers is the row of wire.KeyPeer, which is not advertised.
var peers = row{peerCall, 0, 0, serial, muteOnly, direct, noPermissions}

// Served returns the advertised versions, sorted by key, in a new slice.
func Served() []wire.Range {
	served := make([]wire.Range, 0, len(table))
	for k, r := range table {
		served = append(served, wire.Range{Key: k, Min: r.min, Max: r.max})
	}
	slices.SortFunc(served, func(a, b wire.Range) int { return int(a.Key) - int(b.Key) })
	return served
}

// rowOf returns a key's row, and whether it has one.
func rowOf(k wire.Key) (row, bool) {
	if k == wire.KeyPeer {
		return peers, true
	}
	r, ok := table[k]
	return r, ok
}

// find returns the row for a request. A key or version that is not in the table is refused even if wire supports it.
// The error wraps wire.ErrUnknownKey or wire.ErrUnsupportedVersion.
func find(k wire.Key, version int16) (row, error) {
	r, ok := rowOf(k)
	switch {
	case !ok || r.permissions == nil:
		return row{}, fmt.Errorf("api: %w %d (%v), version %d: not served", wire.ErrUnknownKey, int16(k), k, version)
	case version < r.min || version > r.max:
		return row{}, fmt.Errorf("api: %w %v %d, serving %d to %d", wire.ErrUnsupportedVersion, k, version, r.min, r.max)
	}
	return r, nil
}
