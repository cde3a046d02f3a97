package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/base/httpd"
	"github.com/streambus/streambus/broker/internal/server/metrics"
)

// staleAfter is the age of the records or the committed offsets at which a mirror is not ready. It spans several rounds.
const staleAfter = 2 * time.Minute

// mirrorHealth answers probes and scrapes from a mirror's latest status.
type mirrorHealth struct {
	began  time.Time
	status atomic.Pointer[admin.MirrorStatus]
	// behind has, for each topic that has never caught up, since when the mirror has known that.
	behind atomic.Pointer[map[string]time.Time]
}

// observe takes the mirror's latest status. A new or re-created topic ages from its appearance, so that it raises no alert
// merely because the mirror has run for long.
func (h *mirrorHealth) observe(s admin.MirrorStatus) {
	behind := map[string]time.Time{}
	for _, t := range s.Topics {
		if t.CaughtUp.IsZero() {
			behind[t.Topic] = h.behindSince(t.Topic)
		}
	}
	h.behind.Store(&behind)
	h.status.Store(&s)
}

func (h *mirrorHealth) behindSince(topic string) time.Time {
	if behind := h.behind.Load(); behind != nil {
		return cmp.Or((*behind)[topic], time.Now())
	}
	return h.began
}

// serveMirror serves the health of the mirror that gets o, until stop is called.
func serveMirror(address string, o *admin.MirrorOptions, out io.Writer) (stop func(), err error) {
	ln, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("--http: %w", err)
	}
	h := &mirrorHealth{began: time.Now()}
	h.status.Store(&admin.MirrorStatus{MissingUsers: -1})
	o.Observe = h.observe
	server := httpd.Serve(ln, httpd.Options{Source: h, Native: metrics.OfMirror(h.metrics),
		Loopback: ln.Addr().(*net.TCPAddr).IP.IsLoopback(), Logger: slog.New(slog.NewTextHandler(out, nil))})
	fmt.Fprintf(out, "serving /readyz and /metrics at http://%s\n", ln.Addr())
	return func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = server.Close(ctx) // only a scrape can fail
	}, nil
}

// Alive implements httpd.Source. A restart helps with nothing that a mirror waits out.
func (h *mirrorHealth) Alive() error { return nil }

// Ready implements httpd.Source.
func (h *mirrorHealth) Ready() httpd.Readiness { return mirrorReadiness(*h.status.Load(), time.Now()) }

func mirrorReadiness(s admin.MirrorStatus, now time.Time) httpd.Readiness {
	var reasons []httpd.Reason
	checkAge := func(what string, current time.Time) {
		if current.IsZero() {
			reasons = append(reasons, httpd.Reason{Code: "behind", Message: what + ": not caught up yet"})
		} else if age := now.Sub(current); age > staleAfter {
			reasons = append(reasons, httpd.Reason{Code: "stale", Message: fmt.Sprintf("%s: last caught up %v ago", what, age.Round(time.Second))})
		}
	}
	for _, t := range s.Topics {
		if t.Error != "" {
			reasons = append(reasons, httpd.Reason{Code: "failing", Message: t.Error})
		} else {
			checkAge("topic "+t.Topic, t.CaughtUp)
		}
	}
	for _, c := range s.Differences {
		if !slices.ContainsFunc(reasons, func(r httpd.Reason) bool { return r.Message == c.Detail }) {
			reasons = append(reasons, httpd.Reason{Code: "differs", Message: fmt.Sprintf("%s %s: %s", c.Kind, c.Name, c.Detail)})
		}
	}
	checkAge("committed offsets", s.OffsetsCaughtUp)
	if len(reasons) > 0 {
		return httpd.Readiness{State: reasons[0].Code, Reasons: reasons}
	}
	return httpd.Readiness{Ready: true, State: "ready"}
}

func (h *mirrorHealth) metrics() metrics.MirrorState {
	s := h.status.Load()
	age := func(at time.Time) time.Duration { return min(time.Since(at), time.Since(h.began)) }
	state := metrics.MirrorState{Ready: mirrorReadiness(*s, time.Now()).Ready, OffsetsAge: age(s.OffsetsCaughtUp), MissingUsers: s.MissingUsers}
	state.Differences, state.DeletedTopics = map[string]int{}, s.DeletedTopics
	for _, c := range s.Differences {
		state.Differences[c.Kind]++
	}
	for _, t := range s.Topics {
		current := cmp.Or(t.CaughtUp, h.behindSince(t.Topic))
		state.Topics = append(state.Topics,
			metrics.MirrorTopic{Name: t.Topic, Records: t.Copied, Lag: t.Lag, Age: age(current), Failing: t.Error != ""})
	}
	return state
}
