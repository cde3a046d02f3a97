package broker

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/streambus/streambus/broker/internal/cluster"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/replicas/verify"
	"github.com/streambus/streambus/broker/internal/security/listenertls"
	"github.com/streambus/streambus/broker/internal/server/api"
	"github.com/streambus/streambus/broker/internal/server/httpd"
	"github.com/streambus/streambus/broker/internal/server/metrics"
	"github.com/streambus/streambus/broker/internal/tier/service"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
	"golang.org/x/sys/unix"
)

// health reports the broker's state to the HTTP listener. It is created first and takes no lock.
type health struct {
	dir        string // "" if not on the real file system
	stage      atomic.Pointer[metrics.State]
	engine     atomic.Pointer[engine.Engine]
	topics     atomic.Pointer[topics.Catalog]
	cluster    atomic.Pointer[cluster.Cluster] // nil for a standalone broker
	replicas   atomic.Pointer[topics.Manager]  // nil for a standalone broker
	replayed   atomic.Int64                    // group commits
	waits      atomic.Pointer[func() string]   // describes the brokers that this one waits for; nil if standalone
	authorizer atomic.Pointer[api.Authorizer]  // for HTTP client certificates; nil before recovery or without ACLs
	backups    atomic.Pointer[service.Service] // nil without tiered storage
	verifier   atomic.Pointer[verify.Verifier] // nil for a standalone broker
	outOfSync  atomic.Pointer[func() int]      // counts replicas still catching up after startup; nil once there are none
	membership atomic.Pointer[membership]      // nil for a standalone broker, and until it has started

	certificates []*listenertls.Certificate    // set before the HTTP listener opens
	signingKeys  atomic.Pointer[[]signingKeys] // nil until the listeners are set up
}

func newHealth(dir string) *health {
	h := &health{dir: dir}
	h.enter(metrics.Starting)
	return h
}

func (h *health) enter(s metrics.State) { h.stage.Store(&s) }

// state returns the lifecycle stage, or Failed after a disk failure.
func (h *health) state() metrics.State {
	if e := h.engine.Load(); e != nil && e.Err() != nil {
		return metrics.Failed
	}
	return *h.stage.Load()
}

// Alive implements httpd.Source. It checks the directory's permissions instead of writing, because a probe must not
// wait for a busy disk.
func (h *health) Alive() error {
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
func (h *health) writable() error {
	if h.dir == "" {
		return nil
	}
	if err := unix.Access(h.dir, unix.W_OK); err != nil {
		return fmt.Errorf("data directory %s is not writable: %w; check its mount and owner", h.dir, err)
	}
	return nil
}

// Ready implements httpd.Source.
func (h *health) Ready() httpd.Readiness {
	s := h.state()
	r := httpd.Readiness{State: string(s)}
	switch s {
	case metrics.Starting:
		r.Reasons = []httpd.Reason{{Code: "starting", Message: "opening the data directory"}}
	case metrics.Recovering:
		r.Reasons = []httpd.Reason{{Code: "recovering",
			Message: "recovering acknowledged records; the time depends on the amount of data to replay"}}
		r.Progress = map[string]any{"group_commits_replayed": h.replayed.Load()}
		if e := h.engine.Load(); e != nil {
			r.Progress["logs_open"], r.Progress["logs"] = e.Opened()
		}
		if why := h.waiting(); why != "" {
			r.Reasons = []httpd.Reason{{Code: "waiting_for_brokers", Message: "waiting for other brokers: " + why}}
		}
	case metrics.Draining:
		r.Reasons = []httpd.Reason{{Code: "draining", Message: "shutting down: completing requests in flight and rejecting new ones"}}
	case metrics.Failed:
		r.Reasons = []httpd.Reason{{Code: "disk_failed", Message: h.engine.Load().Err().Error() + "; restart the broker to recover"}}
	}
	if err := h.Alive(); err != nil && s != metrics.Failed {
		r.Reasons = append(r.Reasons, httpd.Reason{Code: "disk_unwritable", Message: err.Error()})
	}
	if n := h.catchingUp(); s == metrics.Ready && n > 0 {
		r.Reasons = append(r.Reasons,
			httpd.Reason{Code: "catching_up",
				Message: fmt.Sprintf("%d replicas are still catching up and not in the ISR; do not stop another broker yet", n)})
	}
	if i := h.cluster.Load().Isolation(); i != nil {
		r.Reasons = append(r.Reasons,
			httpd.Reason{Code: "isolated",
				Message: i.Reason + "; other brokers may lead its partitions, so it rejects writes and redirects clients"})
	}
	r.Ready = len(r.Reasons) == 0
	for _, p := range h.problems() {
		r.Reasons = append(r.Reasons, httpd.Reason{Code: p.Code, Message: p.Message})
		// Keys are missing only since a start, so this stops a rolling restart at its first broker. A shared certificate
		// expires on all brokers at once, and taking them out of service would also cut off the listeners that work.
		r.Ready = r.Ready && p.Code != signingKeysMissing
	}
	for _, c := range h.certificates {
		for _, ca := range c.ReplacedCAs() {
			r.Reasons = append(r.Reasons, httpd.Reason{Code: "replaced_ca_trusted",
				Message: fmt.Sprintf("brokers may still authenticate with the replaced CA %s until %s (%s)", ca.Subject,
					ca.Until.UTC().Format(time.RFC3339), listenertls.CAGraceKey)})
		}
	}
	if why := h.waiting(); s == metrics.Ready && why != "" {
		r.Reasons = append(r.Reasons, httpd.Reason{Code: "no_controller", Message: why})
	}
	r.Reasons = append(r.Reasons, h.degradations()...)
	return r
}

// problems lists the reasons that `streambus cluster` shows too.
func (h *health) problems() (all []problem.Problem) {
	for _, c := range h.certificates {
		all = append(all, c.Problems(time.Now())...)
	}
	if keys := h.signingKeys.Load(); keys != nil {
		for _, k := range *keys {
			all = append(all, k.problems()...)
		}
	}
	all = append(all, divergence(h.verifier.Load())...)
	all = append(all, replicaProblems(h.replicas.Load())...)
	if e := h.engine.Load(); e != nil {
		all = append(all, setAsideProblems(e.Copies(), time.Now())...)
		all = append(all, skewProblems(e.Clock().Wall(), e.MajorityTime())...)
		all = append(all, retentionProblems(e.Clock().Jump(), e.Shortages())...)
		all = append(all, diskLimitProblems(e.DiskStatus())...)
	}
	all = append(all, h.demotionProblems()...)
	return append(all, h.backups.Load().Problems()...)
}

// waiting describes the brokers that this one is waiting for, or returns "".
func (h *health) waiting() string {
	if f := h.waits.Load(); f != nil {
		return (*f)()
	}
	return ""
}

// catchingUp counts the replicas that are still out of sync after startup; rolling restarts wait for them. Once it
// reaches 0 it stays there, because a follower that lags later is no reason to turn the broker's clients away.
func (h *health) catchingUp() int {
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

// degradations lists the problems that leave the broker ready. Taking it out of service for them would also cut off its
// healthy partitions and the requests that fix the problem.
func (h *health) degradations() (all []httpd.Reason) {
	e := h.engine.Load()
	if e == nil {
		return nil
	}
	if pending := e.Flushing(); pending > stallThreshold {
		all = append(all, httpd.Reason{Code: "disk_hangs",
			Message: fmt.Sprintf("disk has been stalled for %v and producers are blocked; check dmesg and iostat -x 1",
				pending.Round(time.Second))})
	}
	for _, l := range e.Shortages() {
		code := "disk_full"
		if errors.Is(l.Err, engine.ErrResourceExhausted) {
			code = "files_exhausted"
		}
		all = append(all, httpd.Reason{Code: code, Message: fmt.Sprintf("since %s: %v", l.Since.UTC().Format(time.RFC3339), l.Err)})
	}
	if t := h.topics.Load(); t != nil {
		if n := t.Offline(); n > 0 {
			all = append(all, httpd.Reason{Code: "partitions_offline",
				Message: fmt.Sprintf("%d partitions are offline on this broker; its log names them, the cause and the fix", n)})
		}
	}
	if n := e.CorruptRanges(); n > 0 {
		all = append(all, httpd.Reason{Code: "records_damaged",
			Message: fmt.Sprintf("%d offset ranges are corrupt and not served; the broker's log names them and the fix", n)})
	}
	return append(all, h.backups.Load().Degradations()...)
}

// usage returns the total and usable bytes of the data directory's file system, or -1 if unknown. While appends are
// rejected for lack of space, usable is 0 regardless of the reserve.
func (h *health) usage() (total, usable int64) {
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
