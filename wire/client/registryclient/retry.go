package registryclient

import (
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"syscall"
	"time"

	"github.com/streambus/streambus/internal/backoff"
)

const (
	// maxFailures is how often a request is retried after errors other than throttling.
	maxFailures = 5
	// maxWait bounds the sum of one request's delays. It outlasts a quota that is counted by the minute.
	maxWait = 2 * time.Minute

	firstDelay, maxDelay = 100 * time.Millisecond, 5 * time.Second
)

// Transient reports whether the registry was throttling or failing, so that the response says nothing about the request.
func (e *StatusError) Transient() bool {
	return e.Status == http.StatusTooManyRequests || e.Status == http.StatusRequestTimeout ||
		(e.Status >= http.StatusInternalServerError && e.Status != http.StatusNotImplemented)
}

// retriable reports whether a request that has failed may be sent again. reached says that the registry has responded to
// some request. Until then, a refused connection or a timeout more likely means a wrong URL, which should fail at once.
func retriable(method string, err error, reached bool) bool {
	e, responded := errors.AsType[*StatusError](err)
	switch {
	case responded && e.Status == http.StatusTooManyRequests:
		return true
	case method == http.MethodDelete:
		// The request may have taken effect, and a second deletion of the latest version would remove another one.
		return false
	case responded:
		return e.Transient()
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.ECONNRESET):
		return true
	}
	return reached && errors.As(err, new(net.Error))
}

// retries is what one request has used of its bounds.
type retries struct {
	failures        int
	backoff, waited time.Duration
}

// next returns the delay before the next attempt, which is at least what the registry has asked for, or false.
func (r *retries) next(err error, asked time.Duration) (time.Duration, bool) {
	if !HasStatus(err, http.StatusTooManyRequests) {
		r.failures++
	}
	r.backoff = backoff.Next(r.backoff, firstDelay, maxDelay)
	delay := max(r.backoff, asked)
	if r.failures > maxFailures || delay > maxWait-r.waited {
		return 0, false
	}
	r.waited += delay
	return delay, true
}

// retryAfter returns the delay that a response asks for, in seconds or as a date, or 0.
func retryAfter(h http.Header, now time.Time) time.Duration {
	value := h.Get("Retry-After")
	if seconds, err := strconv.ParseUint(value, 10, 32); err == nil || errors.Is(err, strconv.ErrRange) {
		return time.Duration(seconds) * time.Second
	}
	at, err := http.ParseTime(value)
	if err != nil {
		return 0
	}
	// The date is by the registry's clock.
	if sent, err := http.ParseTime(h.Get("Date")); err == nil {
		now = sent
	}
	return max(at.Sub(now), 0)
}
