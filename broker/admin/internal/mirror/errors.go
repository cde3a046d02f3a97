package mirror

import (
	"errors"
	"fmt"
	"slices"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/twmb/franz-go/pkg/kerr"
)

// ErrDifferent reports that verification found a difference that a client would see.
var ErrDifferent = errors.New("the clusters differ")

var (
	errAllCutOver  = errors.New("the selected topics have already been cut over to this cluster: --from names the cluster that the clients leave")
	errNoTopics    = errors.New("no topic of the source is selected: check --topic, and that the principal has DESCRIBE on the topics")
	errBackwards   = errors.New("the selected topics of --from are mirrors of this cluster's: exchange --from and --bootstrap-server")
	errAllDeleted  = errors.New("the source has deleted all selected topics; `streambus mirror cutover --force --open-deleted` opens their copies")
	errOwnRegistry = errors.New("the target has a schema registry of its own (see `streambus schema import`)")
)

// permanentError is a failure that lasts until an operator acts.
type permanentError struct{ error }

func (e permanentError) Unwrap() error { return e.error }

func permanentf(format string, args ...any) error { return permanentError{fmt.Errorf(format, args...)} }

// resolvedByNextRound are codes that clients must not simply retry, but that a fresh snapshot resolves.
var resolvedByNextRound = []*kerr.Error{
	kerr.OffsetOutOfRange, kerr.UnknownProducerID, kerr.OutOfOrderSequenceNumber, kerr.UnknownServerError,
}

// permanent reports whether waiting will not resolve err.
func permanent(err error) bool {
	code, _ := errors.AsType[*kerr.Error](err)
	return err != nil && (errors.As(err, new(permanentError)) || (!kafka.Retriable(err) && !slices.Contains(resolvedByNextRound, code)))
}

// denied reports whether err is an authorization failure.
func denied(err error) bool {
	return errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.GroupAuthorizationFailed) ||
		errors.Is(err, kerr.ClusterAuthorizationFailed) || errors.Is(err, kerr.TransactionalIDAuthorizationFailed)
}
