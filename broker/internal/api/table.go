package api

import (
	"fmt"
	"slices"

	"github.com/streambus/streambus/broker/internal/acl"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/wire"
)

// handler begins a request. A nil Pending with a nil error is a request without a response.
type handler func(*request) (listen.Pending, error)

// row is what the broker does with one key.
type row struct {
	handle   handler
	min, max int16 // advertised, both included
	needs    needs
}

// table is what is served, and what ApiVersions says is (A5). Package wire speaks more: a version belongs here when everything
// that it promises is kept.
//
// The ranges answer to what real clients check (KAFKA-18659, KAFKA-18648, KAFKA-19444): librdkafka before 2.11.1 turns
// compression off unless Produce 0 is in range, so 0 to 2 are advertised, but nothing sends them and wire does not decode them.
// Fetch 18 adds a field that only Kafka's controllers read. InitProducerId 6 is unstable in Kafka 4.4, which does not advertise it.
var table = map[wire.Key]row{
	wire.KeyProduce:                      {produce, 0, 13, needs{topic(acl.Write), txnID(acl.Write, "of transactional batches")}},
	wire.KeyFetch:                        {fetch, 4, 18, needs{topic(acl.Read)}},
	wire.KeyListOffsets:                  {listOffsets, 1, 11, needs{topic(acl.Describe)}},
	wire.KeyMetadata:                     {metadata, 0, 13, needs{topic(acl.Describe), cluster(acl.Create, either), topic(acl.Create, "to make one on demand"), cluster(acl.Describe, "to be told operations on it")}},
	wire.KeyOffsetCommit:                 {offsetCommit, 2, 10, needs{ofGroup(acl.Read), topic(acl.Read)}},
	wire.KeyOffsetFetch:                  {offsetFetch, 1, 10, needs{ofGroup(acl.Describe), topic(acl.Describe)}},
	wire.KeyFindCoordinator:              {findCoordinator, 0, 6, needs{ofGroup(acl.Describe), txnID(acl.Describe)}},
	wire.KeyJoinGroup:                    {joinGroup, 0, 9, needs{ofGroup(acl.Read)}},
	wire.KeyHeartbeat:                    {heartbeat, 0, 4, needs{ofGroup(acl.Read)}},
	wire.KeyLeaveGroup:                   {leaveGroup, 0, 5, needs{ofGroup(acl.Read)}},
	wire.KeySyncGroup:                    {syncGroup, 0, 5, needs{ofGroup(acl.Read)}},
	wire.KeyDescribeGroups:               {describeGroups, 0, 6, needs{ofGroup(acl.Describe)}},
	wire.KeyListGroups:                   {listGroups, 0, 5, needs{cluster(acl.Describe, either), ofGroup(acl.Describe, "to be shown one")}},
	wire.KeySASLHandshake:                {saslHandshake, 0, 1, nothing},
	wire.KeyAPIVersions:                  {apiVersions, 0, 5, nothing},
	wire.KeyCreateTopics:                 {createTopics, 2, 7, needs{cluster(acl.Create, either), topic(acl.Create), topic(acl.DescribeConfigs, "to be told the settings")}},
	wire.KeyDeleteTopics:                 {deleteTopics, 1, 6, needs{cluster(acl.Delete, either), topic(acl.Delete)}},
	wire.KeyDeleteRecords:                {deleteRecords, 0, 2, needs{topic(acl.Delete)}},
	wire.KeyInitProducerID:               {initProducerID, 0, 5, needs{txnID(acl.Write), cluster(acl.IdempotentWrite, either), topic(acl.Write, "on any, without a transactional ID")}},
	wire.KeyOffsetForLeaderEpoch:         {offsetForLeaderEpoch, 2, 4, needs{cluster(acl.ClusterAction, either), topic(acl.Describe)}},
	wire.KeyAddPartitionsToTxn:           {addPartitionsToTxn, 0, 5, needs{txnID(acl.Write), topic(acl.Write), cluster(acl.ClusterAction, "instead from version 4 on")}},
	wire.KeyAddOffsetsToTxn:              {addOffsetsToTxn, 0, 4, needs{txnID(acl.Write), ofGroup(acl.Read)}},
	wire.KeyEndTxn:                       {endTxn, 0, 5, needs{txnID(acl.Write)}},
	wire.KeyWriteTxnMarkers:              {writeTxnMarkers, 1, 2, needs{cluster(acl.Alter, either), cluster(acl.ClusterAction)}},
	wire.KeyTxnOffsetCommit:              {txnOffsetCommit, 0, 6, needs{txnID(acl.Write), ofGroup(acl.Read), topic(acl.Read)}},
	wire.KeyDescribeACLs:                 {describeACLs, 1, 3, needs{cluster(acl.Describe)}},
	wire.KeyCreateACLs:                   {createACLs, 1, 3, needs{cluster(acl.Alter)}},
	wire.KeyDeleteACLs:                   {deleteACLs, 1, 3, needs{cluster(acl.Alter)}},
	wire.KeyDescribeConfigs:              {describeConfigs, 1, 4, needs{topic(acl.DescribeConfigs), ofGroup(acl.DescribeConfigs), cluster(acl.DescribeConfigs, "for brokers")}},
	wire.KeyAlterConfigs:                 {alterConfigs, 0, 2, needs{topic(acl.AlterConfigs), ofGroup(acl.AlterConfigs), cluster(acl.AlterConfigs, "for brokers")}},
	wire.KeyAlterReplicaLogDirs:          {alterReplicaLogDirs, 1, 2, needs{cluster(acl.Alter)}},
	wire.KeyDescribeLogDirs:              {describeLogDirs, 1, 5, needs{cluster(acl.Describe)}},
	wire.KeySASLAuthenticate:             {saslAuthenticate, 0, 2, nothing},
	wire.KeyCreatePartitions:             {createPartitions, 0, 3, needs{topic(acl.Alter)}},
	wire.KeyCreateDelegationToken:        {createDelegationToken, 1, 3, nothing},
	wire.KeyRenewDelegationToken:         {renewDelegationToken, 1, 2, nothing},
	wire.KeyExpireDelegationToken:        {expireDelegationToken, 1, 2, nothing},
	wire.KeyDescribeDelegationToken:      {describeDelegationToken, 1, 3, nothing},
	wire.KeyDeleteGroups:                 {deleteGroups, 0, 3, needs{ofGroup(acl.Delete)}},
	wire.KeyElectLeaders:                 {electLeaders, 0, 2, needs{cluster(acl.Alter)}},
	wire.KeyIncrementalAlterConfigs:      {incrementalAlterConfigs, 0, 1, needs{topic(acl.AlterConfigs), ofGroup(acl.AlterConfigs), cluster(acl.AlterConfigs, "for brokers")}},
	wire.KeyAlterPartitionReassignments:  {alterPartitionReassignments, 0, 1, needs{cluster(acl.Alter)}},
	wire.KeyListPartitionReassignments:   {listPartitionReassignments, 0, 0, needs{cluster(acl.Describe)}},
	wire.KeyOffsetDelete:                 {offsetDelete, 0, 0, needs{ofGroup(acl.Delete), topic(acl.Read)}},
	wire.KeyDescribeClientQuotas:         {describeClientQuotas, 0, 1, needs{cluster(acl.DescribeConfigs)}},
	wire.KeyAlterClientQuotas:            {alterClientQuotas, 0, 1, needs{cluster(acl.AlterConfigs)}},
	wire.KeyDescribeUserSCRAMCredentials: {describeUserScramCredentials, 0, 0, needs{cluster(acl.Describe)}},
	wire.KeyAlterUserSCRAMCredentials:    {alterUserScramCredentials, 0, 0, needs{cluster(acl.Alter)}},
	wire.KeyDescribeQuorum:               {describeQuorum, 0, 2, needs{cluster(acl.Describe)}},
	wire.KeyUpdateFeatures:               {updateFeatures, 0, 2, needs{cluster(acl.Alter)}},
	wire.KeyDescribeCluster:              {describeCluster, 0, 2, needs{cluster(acl.Describe, "to be told operations on it")}},
	wire.KeyDescribeProducers:            {describeProducers, 0, 0, needs{topic(acl.Read)}},
	wire.KeyUnregisterBroker:             {unregisterBroker, 0, 0, needs{cluster(acl.Alter)}},
	wire.KeyDescribeTransactions:         {describeTransactions, 0, 0, needs{txnID(acl.Describe), topic(acl.Describe, "to be shown one")}},
	wire.KeyListTransactions:             {listTransactions, 0, 2, needs{txnID(acl.Describe, "to be shown one")}},
	wire.KeyConsumerGroupHeartbeat:       {consumerGroupHeartbeat, 0, 1, needs{ofGroup(acl.Read), topic(acl.Describe)}},
	wire.KeyConsumerGroupDescribe:        {consumerGroupDescribe, 0, 1, needs{ofGroup(acl.Describe), topic(acl.Describe)}},
	wire.KeyListConfigResources:          {listConfigResources, 0, 1, needs{cluster(acl.DescribeConfigs)}},
	wire.KeyDescribeTopicPartitions:      {describeTopicPartitions, 0, 0, needs{topic(acl.Describe)}},
	wire.KeyAddRaftVoter:                 {addRaftVoter, 0, 1, needs{cluster(acl.Alter)}},
	wire.KeyRemoveRaftVoter:              {removeRaftVoter, 0, 0, needs{cluster(acl.Alter)}},
}

// peers is the row of wire.KeyPeer, which is advertised to nobody.
var peers = row{peerCall, 0, 0, nothing}

// Served returns what is advertised, sorted by key. The slice is the caller's.
func Served() []wire.Range {
	served := make([]wire.Range, 0, len(table))
	for k, r := range table {
		served = append(served, wire.Range{Key: k, Min: r.min, Max: r.max})
	}
	slices.SortFunc(served, func(a, b wire.Range) int { return int(a.Key) - int(b.Key) })
	return served
}

// find returns the row for a request. What wire speaks and the table does not name is refused like what wire does not speak: the
// error wraps wire.ErrUnknownKey or wire.ErrUnsupportedVersion.
func find(k wire.Key, version int16) (row, error) {
	r, ok := table[k]
	if k == wire.KeyPeer {
		r, ok = peers, true
	}
	switch {
	case !ok || r.needs == nil:
		return row{}, fmt.Errorf("api: %w %d (%v), version %d: not served", wire.ErrUnknownKey, int16(k), k, version)
	case version < r.min || version > r.max:
		return row{}, fmt.Errorf("api: %w %v %d, serving %d to %d", wire.ErrUnsupportedVersion, k, version, r.min, r.max)
	}
	return r, nil
}
