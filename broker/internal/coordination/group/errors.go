package group

import (
	"errors"

	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
)

// Errors returned to clients. Package api maps each to the Kafka error code of the same name.
var (
	ErrUnknownMember        = consumer.ErrUnknownMember
	ErrIllegalGeneration    = consumer.ErrIllegalGeneration
	ErrRebalanceInProgress  = consumer.ErrRebalanceInProgress
	ErrInconsistentProtocol = consumer.ErrInconsistentProtocol
	ErrInvalidSession       = errors.New("session timeout out of bounds")
	ErrInvalidGroup         = errors.New("invalid group id")
	ErrMemberIDRequired     = errors.New("member id required")
	ErrFencedInstance       = consumer.ErrFencedInstance
	ErrMaxSize              = consumer.ErrMaxSize
	ErrOffsetsSize          = errors.New("no memory for more offsets") // INVALID_COMMIT_OFFSET_SIZE
	ErrNotAvailable         = errors.New("coordinator is not available")
	ErrUnstable             = errors.New("unstable offset commit")    // UNSTABLE_OFFSET_COMMIT
	ErrNotFound             = errors.New("group id not found")        // GROUP_ID_NOT_FOUND
	ErrNotEmpty             = errors.New("group is not empty")        // NON_EMPTY_GROUP
	ErrSubscribed           = errors.New("group subscribed to topic") // GROUP_SUBSCRIBED_TO_TOPIC
	ErrFencedEpoch          = consumer.ErrFencedEpoch                 // FENCED_MEMBER_EPOCH
	ErrStaleEpoch           = consumer.ErrStaleEpoch                  // STALE_MEMBER_EPOCH
	ErrUnreleasedInstance   = consumer.ErrUnreleasedInstance          // UNRELEASED_INSTANCE_ID
	ErrUnsupportedAssignor  = consumer.ErrUnsupportedAssignor         // UNSUPPORTED_ASSIGNOR
	ErrInvalidRegex         = consumer.ErrInvalidRegex                // INVALID_REGULAR_EXPRESSION
	ErrInvalidRequest       = consumer.ErrInvalidRequest              // INVALID_REQUEST
	ErrUnsupportedVersion   = errors.New("unsupported version")       // UNSUPPORTED_VERSION
)

// ErrUnverified reports that a committed offset has yet to be compared with the log of a new leader. Clients retry.
var ErrUnverified = errors.New("the committed offset is being verified with the partition's leader")
