package kafka

import (
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// ErrOmitted reports that a response has no result for something that the request named.
var ErrOmitted = errors.New("the broker's response does not mention it")

// BrokerError replaces the generic description of an error code with a specific message.
type BrokerError struct {
	Code    *kerr.Error
	Message string
}

func (e BrokerError) Error() string { return e.Code.Message + ": " + e.Message }
func (e BrokerError) Unwrap() error { return e.Code }

// Error returns the error for a response's code and message, or nil for code 0.
func Error(code int16, message *string) error {
	if code == 0 || message == nil || *message == "" {
		return kerr.ErrorForCode(code)
	}
	return BrokerError{kerr.TypedErrorForCode(code), *message}
}

// Unsupported reports whether a cluster does not serve a request at all. franz-go exports no error for that.
func Unsupported(err error) bool {
	if code, ok := errors.AsType[*kerr.Error](err); ok {
		return code == kerr.UnsupportedVersion
	}
	text := fmt.Sprint(err)
	return strings.Contains(text, "request key is unknown") || strings.Contains(text, "broker is too old") ||
		strings.Contains(text, "is not supported")
}

// Retriable reports whether the same request may succeed later.
func Retriable(err error) bool {
	code, ok := errors.AsType[*kerr.Error](err)
	return !Unsupported(err) && (!ok || code.Retriable)
}
