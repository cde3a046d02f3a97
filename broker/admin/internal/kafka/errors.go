package kafka

import (
	"errors"

	"github.com/streambus/streambus/wire/client"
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

// Retriable reports whether the same request may succeed later.
func Retriable(err error) bool {
	code, ok := errors.AsType[*kerr.Error](err)
	return !client.Unsupported(err) && (!ok || code.Retriable)
}
