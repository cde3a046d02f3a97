package wire

import (
	"fmt"
	"math"
	"sync"

	"github.com/streambus/streambus/wire/prim"
)

// Message is a request or response. Only pointers to this package's XRequest and XResponse types implement it. One
// struct covers all versions: a field that a version lacks is dropped when encoding, and set to Kafka's default when
// decoding.
type Message interface {
	// Key returns the API key, the same for a request and its response.
	Key() Key

	// Default sets every field to Kafka's default, which is not always zero. Start from it, NewRequest or NewResponse
	// when building a message.
	Default()

	// visit describes the message's layout for both encoding and decoding (W4).
	visit(v *visitor)
}

// visitors pools the visitors of Decode and Append, which escape through Message.visit.
var visitors = sync.Pool{New: func() any { return new(visitor) }}

// Decode decodes the whole of body into m, overwriting every field.
//
// Strings are copies. Fields of type []byte are views into body, valid while the caller does not modify that buffer. An
// array is nil only if it is nullable and was null.
//
// Errors wrap ErrUnknownKey, ErrUnsupportedVersion, ErrMalformed or ErrBudget. After an error the contents of m are
// unspecified.
func Decode(m Message, version int16, body []byte) error {
	left, err := DecodePrefix(m, version, body)
	if err == nil && left > 0 {
		err = decodeError(m.Key(), version, fmt.Errorf("%w at byte %d: %d bytes left over", ErrMalformed, len(body)-left, left))
	}
	return err
}

// DecodePrefix is like Decode but allows trailing bytes, and returns their number. Kafka's brokers ignore them, and a
// popular client sends some: in a Metadata v13 request for all topics, librdkafka 2.16 encodes null in four bytes
// instead of one.
func DecodePrefix(m Message, version int16, body []byte) (left int, err error) {
	return DecodeBounded(m, version, body, math.MaxInt)
}

// DecodeBounded is like DecodePrefix but returns ErrBudget if the arrays have more than the given number of elements in
// total. This limits response amplification: four bytes name a partition, but its error response takes hundreds.
func DecodeBounded(m Message, version int16, body []byte, elements int) (left int, err error) {
	left, _, err = decodeCounting(m, version, body, elements)
	return left, err
}

// Counts describes a decoded body.
type Counts struct {
	Elements      int // array elements and tagged fields
	LongestString int // in bytes, among non-nullable strings such as names
}

// DecodeCounted is like DecodeBounded but returns the body's counts.
func DecodeCounted(m Message, version int16, body []byte, maxElements int) (Counts, error) {
	_, counts, err := decodeCounting(m, version, body, maxElements)
	return counts, err
}

func decodeCounting(m Message, version int16, body []byte, maxElements int) (left int, counts Counts, err error) {
	if err := Supported(m.Key(), version); err != nil {
		return 0, Counts{}, err
	}
	v := visitors.Get().(*visitor)
	v.version, v.flexible = version, m.Key().flexible(version)
	v.decoding, v.r = true, prim.NewBoundedReader(body, maxElements)
	m.Default()
	m.visit(v)
	left, counts, err = v.r.Len(), Counts{v.r.Steps(), v.longest}, v.r.Err()
	v.recycle()
	if err != nil {
		return 0, Counts{}, decodeError(m.Key(), version, err)
	}
	return left, counts, nil
}

// Append appends the encoding of m to dst and returns the result. It panics on an unsupported version, and on a string
// longer than the protocol's limit of 32,767 bytes.
func Append(dst []byte, m Message, version int16) []byte {
	mustSupport(m.Key(), version)
	v := visitors.Get().(*visitor)
	v.version, v.flexible = version, m.Key().flexible(version)
	v.dst = dst
	m.visit(v)
	dst = v.dst
	v.recycle()
	return dst
}

func mustSupport(k Key, version int16) {
	if !k.hasCodec(version) {
		panic(Supported(k, version))
	}
}

func decodeError(k Key, version int16, err error) error {
	return fmt.Errorf("wire: decode %s %d: %w", k, version, err)
}

// NewRequest returns an empty request for k with Kafka's defaults, or nil if k
// has no codec.
func NewRequest(k Key) Message { return defaulted(newRequest(k)) }

// NewResponse returns an empty response for k with Kafka's defaults, or nil if
// k has no codec.
func NewResponse(k Key) Message { return defaulted(newResponse(k)) }

func defaulted(m Message) Message {
	if m != nil {
		m.Default()
	}
	return m
}

func newRequest(k Key) Message {
	switch k {
	case KeyProduce:
		return new(ProduceRequest)
	case KeyFetch:
		return new(FetchRequest)
	case KeyListOffsets:
		return new(ListOffsetsRequest)
	case KeyMetadata:
		return new(MetadataRequest)
	case KeyOffsetCommit:
		return new(OffsetCommitRequest)
	case KeyOffsetFetch:
		return new(OffsetFetchRequest)
	case KeyFindCoordinator:
		return new(FindCoordinatorRequest)
	case KeyJoinGroup:
		return new(JoinGroupRequest)
	case KeyHeartbeat:
		return new(HeartbeatRequest)
	case KeyLeaveGroup:
		return new(LeaveGroupRequest)
	case KeySyncGroup:
		return new(SyncGroupRequest)
	case KeyDescribeGroups:
		return new(DescribeGroupsRequest)
	case KeyListGroups:
		return new(ListGroupsRequest)
	case KeySASLHandshake:
		return new(SASLHandshakeRequest)
	case KeyAPIVersions:
		return new(APIVersionsRequest)
	case KeyCreateTopics:
		return new(CreateTopicsRequest)
	case KeyDeleteTopics:
		return new(DeleteTopicsRequest)
	case KeyDeleteRecords:
		return new(DeleteRecordsRequest)
	case KeyInitProducerID:
		return new(InitProducerIDRequest)
	case KeyOffsetForLeaderEpoch:
		return new(OffsetForLeaderEpochRequest)
	case KeyAddPartitionsToTxn:
		return new(AddPartitionsToTxnRequest)
	case KeyAddOffsetsToTxn:
		return new(AddOffsetsToTxnRequest)
	case KeyEndTxn:
		return new(EndTxnRequest)
	case KeyWriteTxnMarkers:
		return new(WriteTxnMarkersRequest)
	case KeyTxnOffsetCommit:
		return new(TxnOffsetCommitRequest)
	case KeyDescribeACLs:
		return new(DescribeACLsRequest)
	case KeyCreateACLs:
		return new(CreateACLsRequest)
	case KeyDeleteACLs:
		return new(DeleteACLsRequest)
	case KeyDescribeConfigs:
		return new(DescribeConfigsRequest)
	case KeyAlterConfigs:
		return new(AlterConfigsRequest)
	case KeyAlterReplicaLogDirs:
		return new(AlterReplicaLogDirsRequest)
	case KeyDescribeLogDirs:
		return new(DescribeLogDirsRequest)
	case KeySASLAuthenticate:
		return new(SASLAuthenticateRequest)
	case KeyCreatePartitions:
		return new(CreatePartitionsRequest)
	case KeyCreateDelegationToken:
		return new(CreateDelegationTokenRequest)
	case KeyRenewDelegationToken:
		return new(RenewDelegationTokenRequest)
	case KeyExpireDelegationToken:
		return new(ExpireDelegationTokenRequest)
	case KeyDescribeDelegationToken:
		return new(DescribeDelegationTokenRequest)
	case KeyDeleteGroups:
		return new(DeleteGroupsRequest)
	case KeyElectLeaders:
		return new(ElectLeadersRequest)
	case KeyIncrementalAlterConfigs:
		return new(IncrementalAlterConfigsRequest)
	case KeyAlterPartitionReassignments:
		return new(AlterPartitionReassignmentsRequest)
	case KeyListPartitionReassignments:
		return new(ListPartitionReassignmentsRequest)
	case KeyOffsetDelete:
		return new(OffsetDeleteRequest)
	case KeyDescribeClientQuotas:
		return new(DescribeClientQuotasRequest)
	case KeyAlterClientQuotas:
		return new(AlterClientQuotasRequest)
	case KeyDescribeUserSCRAMCredentials:
		return new(DescribeUserSCRAMCredentialsRequest)
	case KeyAlterUserSCRAMCredentials:
		return new(AlterUserSCRAMCredentialsRequest)
	case KeyDescribeQuorum:
		return new(DescribeQuorumRequest)
	case KeyUpdateFeatures:
		return new(UpdateFeaturesRequest)
	case KeyDescribeCluster:
		return new(DescribeClusterRequest)
	case KeyDescribeProducers:
		return new(DescribeProducersRequest)
	case KeyUnregisterBroker:
		return new(UnregisterBrokerRequest)
	case KeyDescribeTransactions:
		return new(DescribeTransactionsRequest)
	case KeyListTransactions:
		return new(ListTransactionsRequest)
	case KeyConsumerGroupHeartbeat:
		return new(ConsumerGroupHeartbeatRequest)
	case KeyConsumerGroupDescribe:
		return new(ConsumerGroupDescribeRequest)
	case KeyListConfigResources:
		return new(ListConfigResourcesRequest)
	case KeyDescribeTopicPartitions:
		return new(DescribeTopicPartitionsRequest)
	case KeyShareGroupHeartbeat:
		return new(ShareGroupHeartbeatRequest)
	case KeyShareGroupDescribe:
		return new(ShareGroupDescribeRequest)
	case KeyShareFetch:
		return new(ShareFetchRequest)
	case KeyShareAcknowledge:
		return new(ShareAcknowledgeRequest)
	case KeyAddRaftVoter:
		return new(AddRaftVoterRequest)
	case KeyRemoveRaftVoter:
		return new(RemoveRaftVoterRequest)
	case KeyDescribeShareGroupOffsets:
		return new(DescribeShareGroupOffsetsRequest)
	case KeyAlterShareGroupOffsets:
		return new(AlterShareGroupOffsetsRequest)
	case KeyDeleteShareGroupOffsets:
		return new(DeleteShareGroupOffsetsRequest)
	case KeyPeer:
		return new(PeerRequest)
	}
	return nil
}

func newResponse(k Key) Message {
	switch k {
	case KeyProduce:
		return new(ProduceResponse)
	case KeyFetch:
		return new(FetchResponse)
	case KeyListOffsets:
		return new(ListOffsetsResponse)
	case KeyMetadata:
		return new(MetadataResponse)
	case KeyOffsetCommit:
		return new(OffsetCommitResponse)
	case KeyOffsetFetch:
		return new(OffsetFetchResponse)
	case KeyFindCoordinator:
		return new(FindCoordinatorResponse)
	case KeyJoinGroup:
		return new(JoinGroupResponse)
	case KeyHeartbeat:
		return new(HeartbeatResponse)
	case KeyLeaveGroup:
		return new(LeaveGroupResponse)
	case KeySyncGroup:
		return new(SyncGroupResponse)
	case KeyDescribeGroups:
		return new(DescribeGroupsResponse)
	case KeyListGroups:
		return new(ListGroupsResponse)
	case KeySASLHandshake:
		return new(SASLHandshakeResponse)
	case KeyAPIVersions:
		return new(APIVersionsResponse)
	case KeyCreateTopics:
		return new(CreateTopicsResponse)
	case KeyDeleteTopics:
		return new(DeleteTopicsResponse)
	case KeyDeleteRecords:
		return new(DeleteRecordsResponse)
	case KeyInitProducerID:
		return new(InitProducerIDResponse)
	case KeyOffsetForLeaderEpoch:
		return new(OffsetForLeaderEpochResponse)
	case KeyAddPartitionsToTxn:
		return new(AddPartitionsToTxnResponse)
	case KeyAddOffsetsToTxn:
		return new(AddOffsetsToTxnResponse)
	case KeyEndTxn:
		return new(EndTxnResponse)
	case KeyWriteTxnMarkers:
		return new(WriteTxnMarkersResponse)
	case KeyTxnOffsetCommit:
		return new(TxnOffsetCommitResponse)
	case KeyDescribeACLs:
		return new(DescribeACLsResponse)
	case KeyCreateACLs:
		return new(CreateACLsResponse)
	case KeyDeleteACLs:
		return new(DeleteACLsResponse)
	case KeyDescribeConfigs:
		return new(DescribeConfigsResponse)
	case KeyAlterConfigs:
		return new(AlterConfigsResponse)
	case KeyAlterReplicaLogDirs:
		return new(AlterReplicaLogDirsResponse)
	case KeyDescribeLogDirs:
		return new(DescribeLogDirsResponse)
	case KeySASLAuthenticate:
		return new(SASLAuthenticateResponse)
	case KeyCreatePartitions:
		return new(CreatePartitionsResponse)
	case KeyCreateDelegationToken:
		return new(CreateDelegationTokenResponse)
	case KeyRenewDelegationToken:
		return new(RenewDelegationTokenResponse)
	case KeyExpireDelegationToken:
		return new(ExpireDelegationTokenResponse)
	case KeyDescribeDelegationToken:
		return new(DescribeDelegationTokenResponse)
	case KeyDeleteGroups:
		return new(DeleteGroupsResponse)
	case KeyElectLeaders:
		return new(ElectLeadersResponse)
	case KeyIncrementalAlterConfigs:
		return new(IncrementalAlterConfigsResponse)
	case KeyAlterPartitionReassignments:
		return new(AlterPartitionReassignmentsResponse)
	case KeyListPartitionReassignments:
		return new(ListPartitionReassignmentsResponse)
	case KeyOffsetDelete:
		return new(OffsetDeleteResponse)
	case KeyDescribeClientQuotas:
		return new(DescribeClientQuotasResponse)
	case KeyAlterClientQuotas:
		return new(AlterClientQuotasResponse)
	case KeyDescribeUserSCRAMCredentials:
		return new(DescribeUserSCRAMCredentialsResponse)
	case KeyAlterUserSCRAMCredentials:
		return new(AlterUserSCRAMCredentialsResponse)
	case KeyDescribeQuorum:
		return new(DescribeQuorumResponse)
	case KeyUpdateFeatures:
		return new(UpdateFeaturesResponse)
	case KeyDescribeCluster:
		return new(DescribeClusterResponse)
	case KeyDescribeProducers:
		return new(DescribeProducersResponse)
	case KeyUnregisterBroker:
		return new(UnregisterBrokerResponse)
	case KeyDescribeTransactions:
		return new(DescribeTransactionsResponse)
	case KeyListTransactions:
		return new(ListTransactionsResponse)
	case KeyConsumerGroupHeartbeat:
		return new(ConsumerGroupHeartbeatResponse)
	case KeyConsumerGroupDescribe:
		return new(ConsumerGroupDescribeResponse)
	case KeyListConfigResources:
		return new(ListConfigResourcesResponse)
	case KeyDescribeTopicPartitions:
		return new(DescribeTopicPartitionsResponse)
	case KeyShareGroupHeartbeat:
		return new(ShareGroupHeartbeatResponse)
	case KeyShareGroupDescribe:
		return new(ShareGroupDescribeResponse)
	case KeyShareFetch:
		return new(ShareFetchResponse)
	case KeyShareAcknowledge:
		return new(ShareAcknowledgeResponse)
	case KeyAddRaftVoter:
		return new(AddRaftVoterResponse)
	case KeyRemoveRaftVoter:
		return new(RemoveRaftVoterResponse)
	case KeyDescribeShareGroupOffsets:
		return new(DescribeShareGroupOffsetsResponse)
	case KeyAlterShareGroupOffsets:
		return new(AlterShareGroupOffsetsResponse)
	case KeyDeleteShareGroupOffsets:
		return new(DeleteShareGroupOffsetsResponse)
	case KeyPeer:
		return new(PeerResponse)
	}
	return nil
}
