package web

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"net/http"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/base/httpd"
	"github.com/streambus/streambus/broker/internal/change"
	"github.com/streambus/streambus/broker/internal/console/observe"
)

const (
	maxRunning     = 16               // submissions in progress
	maxSubmissions = 256              // that the broker remembers; it forgets the oldest finished one
	applyTimeout   = 30 * time.Minute // of a submission

	doneParam = "done" // names a submission; only its user sees its report, so a link cannot put text on a page
)

// A submission is one application of a form. It outlives its request, and a repeated request joins it (W13).
type submission struct {
	id, user string
	nonce    string // empty if no page has sent the request
	repeated atomic.Bool
	progress atomic.Pointer[string]
	long     chan struct{} // closed at the first progress
	finished chan struct{} // closed when the fields below are set

	result *result
	next   string // the URL to show
	err    error
}

// submissions are the latest ones, from the oldest.
type submissions struct {
	mu  sync.Mutex
	all []*submission
}

// A result is a report or a plan, for the block "result".
type result struct {
	Summary, Tone string // the tone is the class of a notice
	Columns       []string
	Rows          [][]string
	Omitted       int // further rows
	Warnings      []string
	Running       bool
}

func resultOf(report change.Report, err error) *result {
	if err != nil && report.Len() == 0 {
		return nil
	}
	r := &result{Summary: report.Summary, Tone: "ok", Warnings: report.Warnings, Omitted: max(report.Len()-pageRows, 0)}
	r.Columns, r.Rows = report.Table(pageRows)
	if err != nil || report.Nothing || len(report.Warnings) > 0 {
		r.Tone = "warn"
	}
	return r
}

func closed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// start applies a form in the background, unless the same page has submitted the same values before.
func (f *form) start(r *request, v values) (*submission, error) {
	c, user := r.console, httpd.CallerOf(r.ctx).Principal
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q", cmp.Or(r.PostForm.Get("once"), rand.Text()), user, f.name, v))
	s := &submission{id: fmt.Sprintf("%x", sum[:16]), user: user, nonce: r.PostForm.Get("once"),
		long: make(chan struct{}), finished: make(chan struct{})}

	c.submissions.mu.Lock()
	defer c.submissions.mu.Unlock()
	all := c.submissions.all
	if i := slices.IndexFunc(all, func(earlier *submission) bool { return earlier.id == s.id }); i >= 0 {
		all[i].repeated.Store(true)
		return all[i], nil
	}
	if !c.running.TryAcquire(r.holder) {
		return nil, statusError{http.StatusServiceUnavailable, "Nothing was changed: too many changes are in progress. Try again in a moment."}
	}
	if len(all) == maxSubmissions {
		i := slices.IndexFunc(all, func(earlier *submission) bool { return closed(earlier.finished) })
		all = slices.Delete(all, i, i+1)
	}
	c.submissions.all = append(all, s)

	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.ctx), applyTimeout)
	own := &request{Request: r.WithContext(ctx), console: c, ctx: ctx, permissions: r.permissions, holder: r.holder, submission: s}
	go func() {
		defer cancel()
		s.run(own, f, v)
	}()
	return s, nil
}

// run applies a form with a request of its own, whose connections do not end with the browser's.
func (s *submission) run(r *request, f *form, v values) {
	defer r.console.running.Release(r.holder)
	defer close(s.finished)
	defer func() {
		if p := recover(); p != nil { // the listener recovers only its own goroutines
			r.console.Logger.Error("BUG: a console form panicked", "form", f.name, "panic", p, "stack", string(debug.Stack()))
			s.err = statusError{http.StatusInternalServerError, "Internal error; see the broker's log."}
		}
	}()
	if s.err = s.redeem(r); s.err != nil {
		return
	}
	if s.err = r.connect(); s.err != nil {
		return
	}
	defer r.admin.Close()

	report, err := f.do(r, v)
	s.result, s.next, s.err = resultOf(report, err), pathTo(f.back(v)), err
	if err == nil && !report.Nothing && f.next != nil {
		s.next = f.next(r, v)
	}
}

// redeem fails if another broker, or this one before a restart, may have applied the submission.
func (s *submission) redeem(r *request) error {
	if s.nonce == "" {
		return nil
	}
	switch r.console.Observer(r.ctx).Redeem(r.ctx, s.nonce, s.id) {
	case observe.First:
		return nil
	case observe.Repeated:
		return statusError{http.StatusConflict, "This form was already submitted, so nothing was repeated. Check the result before you submit it again."}
	}
	return statusError{http.StatusConflict, "This request changed nothing: the form has expired, or the broker that served it has " +
		"restarted or does not respond. If you submitted it before, check the result first. Otherwise submit it again."}
}

// reportProgress lets the browser stop waiting, and show a text until the submission has finished.
func (s *submission) reportProgress(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if s.progress.Swap(&text) == nil {
		close(s.long)
	}
}

// Done returns the result of the submission that led to this page, if any.
func (r *request) Done() *result {
	if r.Param(doneParam) == "" {
		return nil
	}
	r.console.submissions.mu.Lock()
	defer r.console.submissions.mu.Unlock()
	for _, s := range r.console.submissions.all {
		if s.id == r.Param(doneParam) && s.user == httpd.CallerOf(r.ctx).Principal {
			return s.shown(r)
		}
	}
	return &result{Tone: "info", Summary: "This broker has no report of that change: another broker made it, or it was long ago."}
}

func (s *submission) shown(r *request) *result {
	if !closed(s.finished) {
		progress := cmp.Or(s.progress.Load(), new("The change is in progress."))
		return &result{Tone: "info", Summary: *progress + " It continues if you leave this page.", Running: true}
	}
	shown := *cmp.Or(s.result, &result{})
	if s.err != nil {
		shown.Tone, shown.Summary = "bad", shown.Summary+" "+r.explain(s.err)
	} else if s.repeated.Load() {
		shown.Summary += " The form was submitted again, which repeated nothing."
	}
	return &shown
}
