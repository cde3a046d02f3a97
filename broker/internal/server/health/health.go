// Package health collects the state and the problems of a broker for its HTTP probes and for the admin client.
package health

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/streambus/streambus/broker/internal/base/httpd"
	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/streambus/streambus/broker/internal/server/metrics"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/internal/text"
	"golang.org/x/sys/unix"
)

// Health is created before everything else, and takes no lock. Only the goroutine that starts the broker may call Add.
type Health struct {
	dir       string // "" if not on the real file system
	stage     atomic.Pointer[metrics.State]
	replayed  atomic.Int64 // group commits
	engine    atomic.Pointer[engine.Engine]
	reporters atomic.Pointer[[]problem.Reporter]
	waits     atomic.Pointer[func() string] // see SetWaiting
	outOfSync atomic.Pointer[func() int]    // counts replicas still catching up after startup; nil once there are none
}

// New returns the Health of a starting broker. dir is its data directory, or "" if that is not on the real file system.
func New(dir string) *Health {
	h := &Health{dir: dir}
	h.reporters.Store(new([]problem.Reporter))
	h.Enter(metrics.Starting)
	return h
}

// Enter records a stage of the lifecycle.
func (h *Health) Enter(s metrics.State) { h.stage.Store(&s) }

// Replayed implements engine.Options.Replayed.
func (h *Health) Replayed(n int) { h.replayed.Store(int64(n)) }

// Add reports a component's problems from now on.
func (h *Health) Add(r problem.Reporter) {
	h.reporters.Store(new(append(slices.Clip(*h.reporters.Load()), r)))
}

// SetEngine reports the opened engine's state and problems.
func (h *Health) SetEngine(e *engine.Engine) {
	h.engine.Store(e)
	h.Add(storage{e})
}

// SetWaiting takes the function that describes the brokers that this one waits for, or returns "".
func (h *Health) SetWaiting(waits func() string) { h.waits.Store(&waits) }

// State returns the lifecycle stage, or Failed after a disk failure.
func (h *Health) State() metrics.State {
	if e := h.engine.Load(); e != nil && e.Err() != nil {
		return metrics.Failed
	}
	return *h.stage.Load()
}

// Alive implements httpd.Source. It checks the directory's permissions instead of writing, because a probe must not
// wait for a busy disk.
func (h *Health) Alive() error {
	e := h.engine.Load()
	if e == nil {
		return nil // a recovering broker is alive
	}
	if err := e.Err(); err != nil {
		return fmt.Errorf("%w; restart the broker to recover", err)
	}
	return h.writable()
}

// writable checks that the data directory exists and is writable. Without it, writes to open files may succeed and be
// lost on restart.
func (h *Health) writable() error {
	if h.dir == "" {
		return nil
	}
	if err := unix.Access(h.dir, unix.W_OK); err != nil {
		return fmt.Errorf("data directory %s is not writable: %w; check its mount and owner", h.dir, err)
	}
	return nil
}

// Ready implements httpd.Source.
func (h *Health) Ready() httpd.Readiness {
	s := h.State()
	r := httpd.Readiness{State: string(s), Ready: true}
	if s == metrics.Recovering {
		r.Progress = map[string]any{"group_commits_replayed": h.replayed.Load()}
		if e := h.engine.Load(); e != nil {
			r.Progress["logs_open"], r.Progress["logs"] = e.Opened()
		}
	}
	for _, p := range h.collect(h.lifecycleProblems(s)) {
		r.Reasons = append(r.Reasons, httpd.Reason{Code: p.Code, Message: p.Message})
		r.Ready = r.Ready && !p.Unready()
	}
	return r
}

// Problems lists those that the admin client gets.
func (h *Health) Problems() []problem.Problem {
	return slices.DeleteFunc(h.collect(nil), func(p problem.Problem) bool { return !p.ForAdmin() })
}

// collect adds the components' problems, and sorts all in the order of problem.Codes.
func (h *Health) collect(all []problem.Problem) []problem.Problem {
	for _, r := range *h.reporters.Load() {
		all = append(all, r.Problems()...)
	}
	slices.SortStableFunc(all, func(a, b problem.Problem) int {
		return cmp.Compare(slices.Index(problem.Codes, a.Code), slices.Index(problem.Codes, b.Code))
	})
	return all
}

// lifecycleProblems lists the problems that depend on the stage.
func (h *Health) lifecycleProblems(s metrics.State) (all []problem.Problem) {
	add := func(code, message string) { all = append(all, problem.Problem{Code: code, Message: message}) }
	switch waitsFor := h.waiting(); {
	case s == metrics.Starting:
		add(problem.Starting, "opening the data directory")
	case s == metrics.Recovering && waitsFor != "":
		add(problem.WaitingForBrokers, "waiting for other brokers: "+waitsFor)
	case s == metrics.Recovering:
		add(problem.Recovering, "recovering acknowledged records; the time depends on the amount of data to replay")
	case s == metrics.Draining:
		add(problem.Draining, "shutting down: completing requests in flight and rejecting new ones")
	case s == metrics.Failed:
		add(problem.DiskFailed, h.engine.Load().Err().Error()+"; restart the broker to recover")
	case waitsFor != "":
		add(problem.NoController, waitsFor)
	}
	if err := h.Alive(); err != nil && s != metrics.Failed {
		add(problem.DiskUnwritable, err.Error())
	}
	if n := h.catchingUp(); s == metrics.Ready && n > 0 {
		add(problem.CatchingUp, text.Plural(n, "replica")+" still catching up and not in the ISR; do not stop another broker yet")
	}
	return all
}

// waiting describes the brokers that this one is waiting for, or returns "".
func (h *Health) waiting() string {
	if f := h.waits.Load(); f != nil {
		return (*f)()
	}
	return ""
}

// catchingUp counts the replicas that are still out of sync after startup; rolling restarts wait for them. Once it
// reaches 0 it stays there, because a follower that lags later is no reason to turn the broker's clients away.
func (h *Health) catchingUp() int {
	f := h.outOfSync.Load()
	if f == nil {
		return 0
	}
	n := (*f)()
	if n == 0 {
		h.outOfSync.Store(nil)
	}
	return n
}

// Usage returns the total and usable bytes of the data directory's file system, or -1 if unknown. While appends are
// rejected for lack of space, usable is 0 regardless of the reserve.
func (h *Health) Usage() (total, usable int64) {
	total, usable, err := disk.Usage(h.dir)
	if err != nil || total == 0 { // also if the directory is not on the real file system
		return -1, -1
	}
	if e := h.engine.Load(); e != nil && slices.ContainsFunc(e.Shortages(),
		func(l engine.Shortage) bool { return errors.Is(l.Err, engine.ErrFull) }) {
		usable = 0
	}
	return total, usable
}
