package broker

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/api"
	"github.com/streambus/streambus/broker/internal/cluster"
	"github.com/streambus/streambus/broker/internal/httpd"
	"github.com/streambus/streambus/broker/internal/metrics"
	"github.com/streambus/streambus/broker/internal/topics"
	"github.com/streambus/streambus/engine"
	"golang.org/x/sys/unix"
)

// health says what the broker is at, to the HTTP listener. It is there before anything else and takes no lock.
type health struct {
	dir      string // "": not a directory of the operating system
	stage    atomic.Pointer[metrics.State]
	engine   atomic.Pointer[engine.Engine]
	topics   atomic.Pointer[topics.Catalog]
	cluster  atomic.Pointer[cluster.Cluster] // nil for a standalone broker
	replayed atomic.Int64                    // group commits
	waits    atomic.Pointer[func() string]   // for which other brokers this one waits; nil: it is alone
	rules    atomic.Pointer[api.Rules]       // by which the owners of certificates may read metrics; nil: they are not known yet, or do not count
	behind   atomic.Pointer[func() int]      // partitions that this broker has yet to catch up with since it started; nil: none, or it is alone
}

func newHealth(dir string) *health {
	h := &health{dir: dir}
	h.enter(metrics.Starting)
	return h
}

func (h *health) enter(s metrics.State) { h.stage.Store(&s) }

// state is what counts of the stage and the disk.
func (h *health) state() metrics.State {
	if e := h.engine.Load(); e != nil && e.Err() != nil {
		return metrics.Failed
	}
	return *h.stage.Load()
}

// Alive implements httpd.Source. The directory is asked for, not written to: a probe must not wait for a disk that is busy.
func (h *health) Alive() error {
	e := h.engine.Load()
	if e == nil {
		return nil // recovering is being alive
	}
	if err := e.Err(); err != nil {
		return fmt.Errorf("%w; restart the broker, so that it recovers", err)
	}
	return h.writable()
}

// writable says whether the data directory is there, and this broker's to write to. Files that are open may go on without it, and be gone at the next start.
func (h *health) writable() error {
	if h.dir == "" {
		return nil
	}
	if err := unix.Access(h.dir, unix.W_OK); err != nil {
		return fmt.Errorf("the data directory %s cannot be written: %w; look at the mount and its owner", h.dir, err)
	}
	return nil
}

// Ready implements httpd.Source.
func (h *health) Ready() httpd.Readiness {
	s := h.state()
	r := httpd.Readiness{State: string(s)}
	switch s {
	case metrics.Starting:
		r.Reasons = []httpd.Reason{{Code: "starting", Message: "the data directory is being opened"}}
	case metrics.Recovering:
		r.Reasons = []httpd.Reason{{Code: "recovering", Message: "what was acknowledged before is being brought back; this takes as long as there is to read"}}
		r.Progress = map[string]any{"group_commits_replayed": h.replayed.Load()}
		if e := h.engine.Load(); e != nil {
			r.Progress["logs_open"], r.Progress["logs"] = e.Opened()
		}
		if why := h.waiting(); why != "" {
			r.Reasons = []httpd.Reason{{Code: "waiting_for_brokers", Message: "this broker waits: " + why}}
		}
	case metrics.Draining:
		r.Reasons = []httpd.Reason{{Code: "draining", Message: "the broker is going down: requests under way are answered, new ones are not taken"}}
	case metrics.Failed:
		r.Reasons = []httpd.Reason{{Code: "disk_failed", Message: h.engine.Load().Err().Error() + "; restart the broker, so that it recovers"}}
	}
	if err := h.Alive(); err != nil && s != metrics.Failed {
		r.Reasons = append(r.Reasons, httpd.Reason{Code: "disk_unwritable", Message: err.Error()})
	}
	if n := h.catchingUp(); s == metrics.Ready && n > 0 {
		r.Reasons = append(r.Reasons, httpd.Reason{Code: "catching_up", Message: fmt.Sprintf("%d partitions lack records that were written while this broker was away; do not stop another broker yet", n)})
	}
	if i := h.cluster.Load().Isolation(); i != nil {
		r.Reasons = append(r.Reasons, httpd.Reason{Code: "isolated", Message: i.Reason + "; other brokers may lead its partitions, so it rejects writes and sends clients away"})
	}
	r.Ready = len(r.Reasons) == 0
	if why := h.waiting(); s == metrics.Ready && why != "" {
		r.Reasons = append(r.Reasons, httpd.Reason{Code: "no_controller", Message: why})
	}
	r.Reasons = append(r.Reasons, h.ailments()...)
	return r
}

// waiting says for which other brokers this one waits; "": for none.
func (h *health) waiting() string {
	if f := h.waits.Load(); f != nil {
		return (*f)()
	}
	return ""
}

// catchingUp counts the partitions of which this broker's copy is still behind after a start. Once there are none it stays ready: whoever replaces
// brokers one after another waits for this, and a follower that falls behind later is no reason to send its clients away.
func (h *health) catchingUp() int {
	f := h.behind.Load()
	if f == nil {
		return 0
	}
	n := (*f)()
	if n == 0 {
		h.behind.Store(nil)
	}
	return n
}

// ailments are what is wrong though the broker serves: whoever sent it no traffic for that would take away the rest, and the way to mend it.
func (h *health) ailments() (all []httpd.Reason) {
	e := h.engine.Load()
	if e == nil {
		return nil
	}
	if owed := e.Flushing(); owed > hangsAfter {
		all = append(all, httpd.Reason{Code: "disk_hangs", Message: fmt.Sprintf("the disk has not answered for %v: clients that write wait until it does; see dmesg and iostat -x 1", owed.Round(time.Second))})
	}
	for _, l := range e.Lacks() {
		code := "disk_full"
		if errors.Is(l.Err, engine.ErrScarce) {
			code = "files_exhausted"
		}
		all = append(all, httpd.Reason{Code: code, Message: fmt.Sprintf("since %s: %v", l.Since.UTC().Format(time.RFC3339), l.Err)})
	}
	if t := h.topics.Load(); t != nil {
		if n := t.Offline(); n > 0 {
			all = append(all, httpd.Reason{Code: "partitions_offline", Message: fmt.Sprintf("%d damaged partitions are not served; the log of the start names them, and says what to do", n)})
		}
	}
	if n := e.Damaged(); n > 0 {
		all = append(all, httpd.Reason{Code: "records_damaged", Message: fmt.Sprintf("%d stretches of records are damaged and not served; the log names them, and says what to do", n)})
	}
	return all
}

// usage is the size of the data directory's file system, and how much of it this process may still fill; -1 where that is not known. Once there was no room
// for what clients write nothing is usable, whatever is kept in reserve.
func (h *health) usage() (total, usable int64) {
	var st unix.Statfs_t
	if h.dir == "" || unix.Statfs(h.dir, &st) != nil {
		return -1, -1
	}
	unit := cmp.Or(st.Frsize, st.Bsize) // blocks are counted in the former, where the kernel says it
	total, usable = int64(st.Blocks)*unit, int64(st.Bavail)*unit
	if e := h.engine.Load(); e != nil && slices.ContainsFunc(e.Lacks(), func(l engine.Lack) bool { return errors.Is(l.Err, engine.ErrFull) }) {
		usable = 0
	}
	return total, usable
}
