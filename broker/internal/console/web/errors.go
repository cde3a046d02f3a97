package web

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/base/httpd"
	"github.com/streambus/streambus/broker/internal/change"
	"github.com/streambus/streambus/broker/internal/console/observe"
	"github.com/twmb/franz-go/pkg/kerr"
)

// statusError is an error of the console itself. Text in backquotes is shown as code.
type statusError struct {
	status int
	text   string
}

func (e statusError) Error() string { return e.text }

// invalid reports wrong input.
func invalid(format string, args ...any) error {
	return statusError{http.StatusBadRequest, fmt.Sprintf(format, args...)}
}

func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// denied reports whether the ACLs refused a call.
func denied(err error) bool { return admin.IsDenied(err) }

// statusOf returns the HTTP status for a handler's error.
func statusOf(err error) int {
	var own statusError
	switch {
	case errors.As(err, &own):
		return own.status
	case denied(err) || errors.Is(err, observe.ErrDenied):
		return http.StatusForbidden
	case isAny(err, kerr.UnknownTopicOrPartition, kerr.UnknownTopicID, kerr.GroupIDNotFound, admin.ErrNoUser, observe.ErrNoTopic,
		change.ErrNoSchema):
		return http.StatusNotFound
	case errors.Is(err, change.ErrStale):
		return http.StatusConflict
	case isAny(err, admin.ErrUnreachable, context.DeadlineExceeded) || kerr.IsRetriable(err):
		return http.StatusServiceUnavailable
	}
	return http.StatusBadRequest
}

// explain returns the text of an error. It replaces the admin client's advice where that is about command-line flags.
func (r *request) explain(err error) string {
	const maxLines = 5
	lines := strings.Split(err.Error(), "\n")
	what, _, _ := strings.Cut(lines[0], ": ")
	switch {
	case denied(err):
		return fmt.Sprintf("The ACLs do not allow this for %s (%s). An administrator finds the missing ACL under Clients, Refused.",
			httpd.CallerOf(r.ctx).Principal, what)
	case isAny(err, admin.ErrUnreachable, context.DeadlineExceeded):
		return fmt.Sprintf("A broker did not respond (%s). The overview shows which brokers are down.", what)
	case len(lines) == 1 && errors.Is(err, kerr.UnknownTopicOrPartition) && strings.HasPrefix(what, "topic "):
		return fmt.Sprintf("The topic `%s` does not exist.", strings.TrimPrefix(what, "topic "))
	case errors.Is(err, kerr.TopicAlreadyExists):
		return "A topic with this name already exists."
	case len(lines) > maxLines:
		lines = append(lines[:maxLines], fmt.Sprintf("and %d more", len(lines)-maxLines))
	}
	return strings.ReplaceAll(strings.Join(lines, "\n"), admin.ErrOptions.Error()+": ", "")
}

// errorPage is the data of templates/error.html.
type errorPage struct{ Title, Text string }

var errorTitles = map[int]string{
	http.StatusForbidden:             "Not allowed",
	http.StatusNotFound:              "Not found",
	http.StatusRequestEntityTooLarge: "Request too large",
	http.StatusServiceUnavailable:    "Temporarily unavailable",
}
