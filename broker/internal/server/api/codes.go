package api

import (
	"context"
	"errors"
	"strings"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/quorum"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/coordination/coordinators"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/coordination/share"
	"github.com/streambus/streambus/broker/internal/coordination/share/window"
	"github.com/streambus/streambus/broker/internal/coordination/txn"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/security/quota"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/broker/internal/tier"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/wire"
)

// codes maps errors to Kafka error codes. The first match wins.
//
// A full disk or a lack of file descriptors is KAFKA_STORAGE_ERROR, the most accurate of the codes that all clients
// retry. Nothing was appended (engine E5), so a retry neither loses nor duplicates records. A code such as
// POLICY_VIOLATION would make producers drop them.
var codes = []struct {
	err  error
	code wire.ErrorCode
}{
	{errNoPreferred, wire.CodePreferredLeaderNotAvailable}, // This error must precede those that it wraps.
	{errNoEligible, wire.CodeEligibleLeadersNotAvailable},
	{ErrClaim, wire.CodePolicyViolation},
	{ErrClaiming, wire.CodeOperationNotAttempted},
	{engine.ErrFailed, wire.CodeKafkaStorageError},
	{engine.ErrFull, wire.CodeKafkaStorageError},
	{engine.ErrResourceExhausted, wire.CodeKafkaStorageError},
	{engine.ErrCorrupt, wire.CodeKafkaStorageError},
	{tier.ErrStore, wire.CodeKafkaStorageError},
	{topics.ErrOffline, wire.CodeKafkaStorageError},
	{topics.ErrDirConflict, wire.CodeKafkaStorageError}, // The client can retry: the topic opens once the directory is removed.
	{engine.ErrOffsetOutOfRange, wire.CodeOffsetOutOfRange},
	{engine.ErrTooLarge, wire.CodeMessageTooLarge},
	{engine.ErrOutOfOrderSequence, wire.CodeOutOfOrderSequenceNumber},
	{engine.ErrUnknownSequence, wire.CodeOutOfOrderSequenceNumber},
	{engine.ErrFencedProducer, wire.CodeInvalidProducerEpoch},
	{engine.ErrFencedCoordinator, wire.CodeTransactionCoordinatorFenced},
	{engine.ErrInvalidTxnState, wire.CodeInvalidTxnState},
	{engine.ErrTooManyTransactions, wire.CodeNotEnoughReplicas}, // The client can retry: other transactions will end.
	{engine.ErrTooManyProducers, wire.CodeNotEnoughReplicas},    // The client can retry: other producers will expire.
	{engine.ErrClosed, wire.CodeNotLeaderOrFollower},            // A metadata refresh shows whether it was a deletion or a shutdown.
	{partition.ErrClosed, wire.CodeNotLeaderOrFollower},
	{partition.ErrNotLeader, wire.CodeNotLeaderOrFollower},
	{partition.ErrNotEnoughReplicas, wire.CodeNotEnoughReplicas},
	{coordinators.ErrNotCoordinator, wire.CodeCoordinatorNotAvailable}, // See coordinatorUnavailable.
	{coordinators.ErrLoading, wire.CodeCoordinatorLoadInProgress},
	{errUnsettled, wire.CodeOffsetNotAvailable},
	{decisions.ErrFactor, wire.CodeInvalidReplicationFactor},
	{decisions.ErrAssignment, wire.CodeInvalidReplicaAssignment},
	{decisions.ErrNoReassignment, wire.CodeNoReassignmentInProgress},
	{decisions.ErrNoElection, wire.CodeElectionNotNeeded},
	{decisions.ErrNoPreferred, wire.CodePreferredLeaderNotAvailable},
	{decisions.ErrNoLeader, wire.CodeEligibleLeadersNotAvailable},
	{decisions.ErrNotRegistered, wire.CodeBrokerIDNotRegistered},
	{decisions.ErrHasReplicas, wire.CodePolicyViolation},
	{decisions.ErrAlive, wire.CodePolicyViolation},
	{decisions.ErrDuplicateVoter, wire.CodeDuplicateVoter},
	{decisions.ErrVoterNotFound, wire.CodeVoterNotFound},
	{decisions.ErrVoterChange, wire.CodeInvalidRequest},
	{errOtherCluster, wire.CodeInconsistentClusterID},
	{quorum.ErrUnknown, wire.CodeRequestTimedOut}, // This must precede ErrNotController, which clients retry as not applied.
	{meta.ErrNotController, wire.CodeNotController},
	{meta.ErrNoTopic, wire.CodeUnknownTopicOrPartition},
	{partition.ErrFencedEpoch, wire.CodeFencedLeaderEpoch},
	{partition.ErrUnknownEpoch, wire.CodeUnknownLeaderEpoch},
	{topics.ErrName, wire.CodeInvalidTopicException},
	{topics.ErrPartitions, wire.CodeInvalidPartitions},
	{topics.ErrSetting, wire.CodeInvalidConfig},
	{topics.ErrExists, wire.CodeTopicAlreadyExists},
	{meta.ErrExists, wire.CodeTopicAlreadyExists},
	{topics.ErrNoTopic, wire.CodeUnknownTopicOrPartition},
	{topics.ErrPartition, wire.CodeUnknownTopicOrPartition},
	{errTopicID, wire.CodeUnknownTopicID},
	{txn.ErrConcurrent, wire.CodeConcurrentTransactions},
	{txn.ErrFenced, wire.CodeProducerFenced},
	{txn.ErrInvalidEpoch, wire.CodeInvalidProducerEpoch},
	{txn.ErrInvalidState, wire.CodeInvalidTxnState},
	{txn.ErrInvalidMapping, wire.CodeInvalidProducerIDMapping},
	{txn.ErrInvalidTimeout, wire.CodeInvalidTransactionTimeout},
	{txn.ErrInvalidRequest, wire.CodeInvalidRequest},
	{txn.ErrAbortable, wire.CodeTransactionAbortable},
	{txn.ErrNotFound, wire.CodeTransactionalIDNotFound},
	{txn.ErrPattern, wire.CodeInvalidRegularExpression},
	{txn.ErrNotAvailable, wire.CodeCoordinatorNotAvailable},
	{txn.ErrTryAgain, wire.CodeNotEnoughReplicas},
	{partition.ErrTxnEnded, wire.CodeNotEnoughReplicas}, // On the retry, the coordinator reports the outcome.
	{txn.ErrTooManyPartitions, wire.CodeUnknownServerError},
	{txn.ErrUnsupported, wire.CodeUnsupportedVersion},
	{txn.ErrMarkerFenced, wire.CodeInvalidProducerEpoch},
	{group.ErrUnknownMember, wire.CodeUnknownMemberID},
	{group.ErrIllegalGeneration, wire.CodeIllegalGeneration},
	{group.ErrRebalanceInProgress, wire.CodeRebalanceInProgress},
	{group.ErrInconsistentProtocol, wire.CodeInconsistentGroupProtocol},
	{group.ErrInvalidSession, wire.CodeInvalidSessionTimeout},
	{group.ErrInvalidGroup, wire.CodeInvalidGroupID},
	{group.ErrMemberIDRequired, wire.CodeMemberIDRequired},
	{group.ErrFencedInstance, wire.CodeFencedInstanceID},
	{group.ErrMaxSize, wire.CodeGroupMaxSizeReached},
	{group.ErrOffsetsSize, wire.CodeInvalidCommitOffsetSize},
	{group.ErrNotAvailable, wire.CodeCoordinatorNotAvailable},
	{group.ErrUnverified, wire.CodeCoordinatorLoadInProgress},
	{group.ErrUnstable, wire.CodeUnstableOffsetCommit},
	{group.ErrNotFound, wire.CodeGroupIDNotFound},
	{group.ErrNotEmpty, wire.CodeNonEmptyGroup},
	{group.ErrSubscribed, wire.CodeGroupSubscribedToTopic},
	{group.ErrFencedEpoch, wire.CodeFencedMemberEpoch},
	{group.ErrStaleEpoch, wire.CodeStaleMemberEpoch},
	{group.ErrUnreleasedInstance, wire.CodeUnreleasedInstanceID},
	{group.ErrUnsupportedAssignor, wire.CodeUnsupportedAssignor},
	{group.ErrInvalidRegex, wire.CodeInvalidRegularExpression},
	{group.ErrInvalidRequest, wire.CodeInvalidRequest},
	{group.ErrUnsupportedVersion, wire.CodeUnsupportedVersion},
	{share.ErrSessionNotFound, wire.CodeShareSessionNotFound},
	{share.ErrSessionEpoch, wire.CodeInvalidShareSessionEpoch},
	{share.ErrSessionLimit, wire.CodeShareSessionLimitReached},
	{share.ErrPartitionLimit, wire.CodeUnknownServerError}, // Clients accept no better code for a partition.
	{share.ErrSaveTimeout, wire.CodeRequestTimedOut},
	{window.ErrInvalidAck, wire.CodeInvalidRequest},
	{window.ErrRecordState, wire.CodeInvalidRecordState},
	{errShareRequest, wire.CodeInvalidRequest},
	{topics.ErrAssignment, wire.CodeInvalidReplicaAssignment},
	{topics.ErrChange, wire.CodeInvalidRequest},
	{topics.ErrResource, wire.CodeInvalidRequest},
	{topics.ErrInternal, wire.CodeInvalidTopicException},
	{topics.ErrPolicy, wire.CodePolicyViolation},
	{topics.ErrReplicaTimeout, wire.CodeRequestTimedOut},
	{topics.ErrNotApplied, wire.CodeRequestTimedOut},
	{errList, wire.CodeRequestTimedOut},
	{topics.ErrOffset, wire.CodeOffsetOutOfRange},
	{quota.ErrRequest, wire.CodeInvalidRequest},
	{quota.ErrUnsupported, wire.CodeUnsupportedVersion},
	{meta.ErrTooLong, wire.CodeInvalidRequest},
	{meta.ErrFeatureRequest, wire.CodeInvalidRequest},
	{meta.ErrFeature, wire.CodeInvalidUpdateVersion},
	{meta.ErrUser, wire.CodeResourceNotFound},
	{meta.ErrDuplicate, wire.CodeDuplicateResource},
	{meta.ErrMechanism, wire.CodeUnsupportedSaslMechanism},
	{meta.ErrCredential, wire.CodeUnacceptableCredential},
	{errResourceTwice, wire.CodeInvalidRequest},
	{errSettingTwice, wire.CodeInvalidRequest},
	{errTopicTwice, wire.CodeInvalidRequest},
	{errNameOrID, wire.CodeInvalidRequest},
	{errIsolation, wire.CodeInvalidRequest},
	{errMirrored, wire.CodePolicyViolation},
	{partition.ErrNoMirror, wire.CodePolicyViolation},
	{partition.ErrOffsetMismatch, wire.CodeOffsetOutOfRange},
	{errPartitionTwice, wire.CodeInvalidRequest},
	{errCursor, wire.CodeInvalidRequest},
	{errElection, wire.CodeInvalidRequest},
	{errAssignment, wire.CodeInvalidReplicaAssignment},
	{errNoReassignment, wire.CodeNoReassignmentInProgress},
	{errElected, wire.CodeElectionNotNeeded},
	{errTopicDenied, wire.CodeTopicAuthorizationFailed},
	{errGroupDenied, wire.CodeGroupAuthorizationFailed},
	{errClusterDenied, wire.CodeClusterAuthorizationFailed},
	{errTxnDenied, wire.CodeTransactionalIDAuthorizationFailed},
	{acl.ErrRule, wire.CodeInvalidRequest},
	{meta.ErrCapacity, wire.CodePolicyViolation},
	{errListTooLarge, wire.CodePolicyViolation},
	{meta.ErrOverlap, wire.CodePolicyViolation},
	{errNoAuthorizer, wire.CodeSecurityDisabled},
	{errQuota, wire.CodeThrottlingQuotaExceeded},
	{errNoSASL, wire.CodeIllegalSaslState},
	{listen.ErrClientGone, wire.CodeRequestTimedOut}, // The client is gone, so this code is never sent.
	{listen.ErrShutdown, wire.CodeRequestTimedOut},
	{context.DeadlineExceeded, wire.CodeRequestTimedOut},
	// These are causes that the errors above may wrap, so they come last.
	{context.Canceled, wire.CodeRequestTimedOut},
	{transport.ErrNoResponse, wire.CodeRequestTimedOut},
	{transport.ErrRefused, wire.CodeBrokerNotAvailable},
	{transport.ErrWrongBroker, wire.CodeBrokerNotAvailable},
	{rpc.ErrMalformed, wire.CodeInvalidRequest},
	{quorum.ErrNotLeader, wire.CodeNotController},
	{quorum.ErrClosed, wire.CodeNotController},
	{engine.ErrFencedLeader, wire.CodeNotLeaderOrFollower},
	{engine.ErrNoLog, wire.CodeNotLeaderOrFollower},
	{window.ErrCorrupt, wire.CodeKafkaStorageError},
}

// codeOf returns the error code for err, which may be nil. It logs an unmapped error as a bug.
func (s *Server) codeOf(err error) wire.ErrorCode {
	if err == nil {
		return wire.CodeNone
	}
	for i := range codes {
		if errors.Is(err, codes[i].err) {
			if codes[i].code == wire.CodeCoordinatorNotAvailable {
				return s.coordinatorUnavailable()
			}
			return codes[i].code
		}
	}
	if other := (*transport.RemoteError)(nil); errors.As(err, &other) {
		return other.Code
	}
	s.Logger.Error("BUG: request failed with an unmapped error", "err", err)
	return wire.CodeUnknownServerError
}

// coordinatorUnavailable returns the code for a coordinator that cannot serve a request. In a cluster another broker
// may have taken over, and NOT_COORDINATOR makes clients look for it, including those that give up on
// COORDINATOR_NOT_AVAILABLE (sarama).
func (s *Server) coordinatorUnavailable() wire.ErrorCode {
	if s.Cluster != nil {
		return wire.CodeNotCoordinator
	}
	return wire.CodeCoordinatorNotAvailable
}

// groupCode is codeOf for a group coordinator's writes. It maps log errors, which clients do not expect here, to a
// retriable code.
func (s *Server) groupCode(err error) wire.ErrorCode {
	switch code := s.codeOf(err); code {
	case wire.CodeKafkaStorageError, wire.CodeNotLeaderOrFollower, wire.CodeNotEnoughReplicas:
		return s.coordinatorUnavailable()
	default:
		return code
	}
}

// maxMessage bounds an error message on the wire; it may quote what a client sent.
const maxMessage = 1000

// message returns err's text for a response, or nil.
func message(err error) *string {
	if err == nil {
		return nil
	}
	s := err.Error()
	if len(s) > maxMessage {
		s = strings.Clone(s[:maxMessage]) // A substring would keep the whole text alive.
	}
	return &s
}
