package registryclient

import (
	"io"
	"net/http"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestRetries(t *testing.T) {
	const forever = 1000
	for name, c := range map[string]struct {
		method, retryAfter string
		status             int
		err                error
		reached            bool
		failures, attempts int
		waited             time.Duration
	}{
		"throttled":           {method: "DELETE", status: 429, retryAfter: "7", failures: 10, attempts: 11, waited: 70 * time.Second},
		"until a date":        {status: 503, retryAfter: "Sat, 01 Jan 2000 00:00:30 GMT", failures: 1, attempts: 2, waited: 30 * time.Second},
		"throttled forever":   {status: 429, retryAfter: "60", failures: forever, attempts: 3, waited: maxWait},
		"beyond the bound":    {status: 429, retryAfter: "99999999999999", failures: 1, attempts: 1},
		"a malformed delay":   {status: 429, retryAfter: "-1", failures: 1, attempts: 2, waited: firstDelay},
		"failing forever":     {status: 502, failures: forever, attempts: 6, waited: 31 * firstDelay},
		"an unsure deletion":  {method: "DELETE", status: 504, failures: 1, attempts: 1},
		"a refusal":           {status: 403, failures: 1, attempts: 1},
		"a closed connection": {method: "POST", err: io.EOF, failures: 1, attempts: 2, waited: firstDelay},
		"a wrong port":        {err: syscall.ECONNREFUSED, failures: 1, attempts: 1},
		"a restart":           {err: syscall.ECONNREFUSED, reached: true, failures: 1, attempts: 2, waited: firstDelay},
	} {
		synctest.Test(t, func(t *testing.T) {
			attempts, began := 0, time.Now()
			r := inMemory(func(w http.ResponseWriter, _ *http.Request) error {
				attempts++
				if attempts > c.failures {
					return nil
				}
				if c.err == nil {
					w.Header().Set("Retry-After", c.retryAfter)
					w.WriteHeader(c.status)
				}
				return c.err
			})
			r.reached.Store(c.reached)
			err := r.Call(t.Context(), c.method, "/", nil, nil)
			if attempts != c.attempts || time.Since(began) != c.waited || (err == nil) != (attempts > c.failures) {
				t.Errorf("%s: %v after %d attempts in %v", name, err, attempts, time.Since(began))
			}
		})
	}
}
