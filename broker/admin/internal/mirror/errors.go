package mirror

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// ErrDifferent reports that verification found a difference that a client would see.
var ErrDifferent = errors.New("the clusters differ")

var (
	errAllCutOver  = errors.New("the selected topics have already been cut over to this cluster: --from names the cluster that the clients leave")
	errNoTopics    = errors.New("no topic of the source is selected: check --topic, and that the principal has DESCRIBE on the topics")
	errBackwards   = errors.New("the selected topics of --from are mirrors of this cluster's: exchange --from and --bootstrap-server")
	errOwnRegistry = errors.New("the target has a schema registry of its own (see `streambus schema import`)")
	errNoResponse  = errors.New("the broker's response does not mention it")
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
	var code *kerr.Error
	switch {
	case err == nil:
		return false
	case errors.As(err, new(permanentError)):
		return true
	case errors.As(err, &code):
		return !code.Retriable && !slices.Contains(resolvedByNextRound, code)
	}
	return unsupported(err)
}

// unsupported reports whether a cluster does not serve a request at all.
func unsupported(err error) bool {
	text := fmt.Sprint(err) // franz-go exports no error for it
	return errors.Is(err, kerr.UnsupportedVersion) || strings.Contains(text, "request key is unknown") || strings.Contains(text, "broker is too old")
}

// denied reports whether err is an authorization failure.
func denied(err error) bool {
	return errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.GroupAuthorizationFailed) ||
		errors.Is(err, kerr.ClusterAuthorizationFailed) || errors.Is(err, kerr.TransactionalIDAuthorizationFailed)
}

// codeError is the error for a code and the broker's message, or nil.
func codeError(code int16, message *string) error {
	err := kerr.ErrorForCode(code)
	if err == nil || message == nil || *message == "" {
		return err
	}
	return brokerError{kerr.TypedErrorForCode(code), *message}
}

// brokerError replaces the generic description of a code by the broker's message.
type brokerError struct {
	code    *kerr.Error
	message string
}

func (e brokerError) Error() string { return e.code.Message + ": " + e.message }
func (e brokerError) Unwrap() error { return e.code }
