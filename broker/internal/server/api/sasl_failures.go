package api

import (
	"log/slog"
	"strings"
	"sync"
	"time"
)

// authFailures counts the authentication failures of the current minute. Repeated failures from an address get growing
// delays, and each kind is logged at its 1st, 10th, 100th … occurrence.
type authFailures struct {
	logger  *slog.Logger
	console *Console // may be nil

	mu     sync.Mutex
	minute int64
	hosts  map[string]int      // by client address
	kinds  map[authFailure]int // for rate-limiting the log
}

// authFailure is one kind of failure in the log.
type authFailure struct{ host, client, listener, user, reason string }

// Limits on the entries per minute. Further failures share one entry.
const (
	maxHosts = 10_000
	maxKinds = 100
)

// After freeFailures failures in a minute, an address's delay grows, up to maxDelay.
const (
	freeFailures = 10
	maxDelay     = time.Second
)

// add records a failure, and returns how long to delay its response.
func (f *authFailures) add(r *request, user, reason string) time.Duration {
	f.log(r, user, reason)
	host := r.clientHost()
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, ok := f.hosts[host]; !ok && len(f.hosts) >= maxHosts {
		host = ""
	}
	f.hosts[host]++
	return delayOf(r.session.sasl.Delay, f.hosts[host])
}

// delayOf returns the delay of the nth failure in a minute.
func delayOf(first time.Duration, n int) time.Duration {
	return min(first*time.Duration(max(n-freeFailures+1, 1)), max(first, maxDelay))
}

// log logs the reason for a failure, which the client is not told.
func (f *authFailures) log(r *request, user, reason string) {
	f.console.authFailed(r, user, reason)
	k := authFailure{r.clientHost(), clip(r.client), r.id.Listener, clip(user), reason}
	now := time.Now().Unix() / 60
	f.mu.Lock()
	defer f.mu.Unlock()
	if now != f.minute || f.hosts == nil {
		f.minute, f.hosts, f.kinds = now, map[string]int{}, map[authFailure]int{}
	}
	if _, ok := f.kinds[k]; !ok && len(f.kinds) >= maxKinds {
		k = authFailure{reason: "many other clients also failed to authenticate"}
	}
	f.kinds[k]++
	if !powerOfTen(f.kinds[k]) {
		return
	}
	f.logger.Warn("authentication failed", "why", k.reason, "user", k.user, "listener", k.listener, "remote", k.host,
		"client_id", k.client, "times_this_minute", f.kinds[k])
}

// clip truncates a client-supplied string, and copies it so that it does not pin a larger one.
func clip(s string) string { return strings.Clone(s[:min(len(s), 100)]) }

func powerOfTen(n int) bool {
	for n%10 == 0 {
		n /= 10
	}
	return n == 1
}
