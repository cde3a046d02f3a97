// Package audit logs authorization denials, authentications, and changes to users, ACLs, quotas, settings, topics,
// records, groups and offsets.
//
// Package acl makes the decisions, and package api supplies the identities. Values are structured fields in the broker
// log's "audit" group, so a client cannot forge a line.
//
//	denial          one line at once, then one count per minute, per principal, operation and resource
//	change          always, except that repeated offset commits are counted
//	authentication  once an hour per principal and address
//
// A denial includes the command that would grant the access, if that is safe to paste into a shell.
package audit

import (
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/security/acl"
)

// Actor identifies a client. Client is its self-reported client ID, and Via the broker that forwarded its request, if
// any.
type Actor struct{ Principal, Mechanism, Address, Listener, Client, Via string }

func (w Actor) fields() []any {
	out := []any{"principal", truncate(w.Principal), "mechanism", w.Mechanism, "address", w.Address, "listener",
		w.Listener, "client", truncate(w.Client)}
	if w.Via != "" {
		out = append(out, "via_broker", w.Via)
	}
	return out
}

// Action is an operation on a resource.
type Action struct {
	Op   acl.Op
	Type acl.Type
	Name string
}

// maxText is the length to which logged names are truncated.
const maxText = 256

func truncate(s string) string { return s[:min(len(s), maxText)] }

const (
	repeatInterval = time.Minute // repeats within this interval are only counted
	maxTracked     = 1000        // distinct events tracked at once; the rest share one count
)

// Log is the audit log. It is safe for concurrent use.
type Log struct {
	log     *slog.Logger
	allowed bool
	denied  [8][16]atomic.Uint64 // by type and operation
	logins  logins
	commits commits
	watcher atomic.Pointer[func(Actor, Action, func() acl.Decision)]

	mu       sync.Mutex
	recent   map[eventKey]*repeats
	overflow int         // events that did not fit in recent
	sweep    *time.Timer // runs while recent is not empty
}

// eventKey identifies an event for deduplication.
type eventKey struct {
	principal string
	act       Action
	allowed   bool
}

// repeats counts an event's occurrences since it was last logged.
type repeats struct {
	since time.Time
	count int
	args  []any // of the log line
}

// New returns a Log, which discards its lines if log is nil. If allowed is set, it logs allowed operations as well as
// denied ones.
func New(log *slog.Logger, allowed bool) *Log {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return &Log{
		log: log.WithGroup("audit"), allowed: allowed, recent: map[eventKey]*repeats{},
		commits: commits{sources: map[commitSource]*commitCounts{}},
	}
}

// Close flushes the pending counts. The Log remains usable.
func (l *Log) Close() {
	l.flush(true)
	l.flushCommits(true)
}

// Changed logs a change.
func (l *Log) Changed(who Actor, what string, args ...any) {
	l.log.Info(what, append(who.fields(), args...)...)
}

// Denied records a denial. It calls explain only if it logs a line.
func (l *Log) Denied(who Actor, request string, a Action, explain func() acl.Decision) {
	if a.Type >= 0 && int(a.Type) < len(l.denied) && a.Op >= 0 && int(a.Op) < len(l.denied[0]) {
		l.denied[a.Type][a.Op].Add(1)
	}
	l.record(who, request, a, explain, false)
	if f := l.watcher.Load(); f != nil {
		(*f)(who, a, explain)
	}
}

// OnDenied makes Denied also call f, for every denial.
func (l *Log) OnDenied(f func(who Actor, a Action, explain func() acl.Decision)) { l.watcher.Store(&f) }

// Allowed records an allowed operation.
func (l *Log) Allowed(who Actor, request string, a Action, explain func() acl.Decision) {
	l.record(who, request, a, explain, true)
}

// WantsAllowed reports whether the caller should call Allowed.
func (l *Log) WantsAllowed() bool { return l.allowed }

func (l *Log) record(who Actor, request string, a Action, explain func() acl.Decision, allowed bool) {
	long := len(a.Name) > maxText
	a.Name = strings.Clone(truncate(a.Name)) // it may be a prefix of a large string
	key := eventKey{truncate(who.Principal), a, allowed}
	l.mu.Lock()
	defer l.mu.Unlock()
	if m := l.recent[key]; m != nil {
		m.count++
		return
	}
	if len(l.recent) >= maxTracked {
		l.overflow++
		return
	}
	v := explain()
	args := append(who.fields(), "request", request, "operation", a.Op.String(), "resource", a.Type.String(), "name",
		a.Name, "decision", v.String())
	if !allowed && !long {
		args = append(args, "allow_it", GrantHint(who.Principal, a, v))
	}
	l.recent[key] = &repeats{since: time.Now(), args: args}
	l.write(allowed, args, 1)
	if l.sweep == nil {
		l.sweep = time.AfterFunc(repeatInterval, func() { l.flush(false) })
	}
}

func (l *Log) write(allowed bool, args []any, count int) {
	args = append(args[:len(args):len(args)], "count", count)
	if allowed {
		l.log.Info("access allowed", args...)
		return
	}
	l.log.Warn("access denied", args...)
}

// flush logs the counts of repeated events and drops the other events, or all of them if end is set.
func (l *Log) flush(end bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for k, m := range l.recent {
		if !end && time.Since(m.since) < repeatInterval {
			continue
		}
		if m.count > 0 {
			l.write(k.allowed, m.args, m.count)
		}
		if end || m.count == 0 {
			delete(l.recent, k)
		}
		m.since, m.count = time.Now(), 0
	}
	if l.overflow > 0 {
		l.log.Warn("too many distinct access decisions to log individually", "count", l.overflow)
		l.overflow = 0
	}
	if l.sweep != nil {
		l.sweep.Stop()
		l.sweep = nil
	}
	if len(l.recent) > 0 {
		l.sweep = time.AfterFunc(repeatInterval, func() { l.flush(false) })
	}
}

// Denials iterates over the nonzero denial counts by operation and resource type. The Actions have no names.
func (l *Log) Denials(yield func(a Action, n uint64) bool) {
	for on := range l.denied {
		for o := range l.denied[on] {
			if n := l.denied[on][o].Load(); n > 0 && !yield(Action{Op: acl.Op(o), Type: acl.Type(on)}, n) {
				return
			}
		}
	}
}

// shellSafe matches a word that needs no quoting in a shell.
var shellSafe = regexp.MustCompile(`^[A-Za-z0-9._:=,][A-Za-z0-9._:=,-]*$`)

// GrantHint returns the command that would allow a denied action. Administrators paste it into a shell and clients
// choose the names, so it gives no command for unsafe names.
func GrantHint(principal string, a Action, v acl.Decision) string {
	on := map[acl.Type]string{acl.Topic: "--topic " + a.Name, acl.Group: "--group " + a.Name,
		acl.TransactionalID: "--transactional-id " + a.Name, acl.Cluster: "--cluster"}[a.Type]
	switch {
	case v.Rule != nil:
		return "a deny ACL applies, which overrides all allow ACLs"
	case on == "" || !shellSafe.MatchString(principal) || !shellSafe.MatchString(a.Name):
		return "create an ACL for this operation; the names have unusual characters, so no command is shown"
	case a.Op == acl.IdempotentWrite: // a producer needs the topic next, and Write on any topic implies this
		return fmt.Sprintf("streambus acl create --allow %s --topic TOPIC --produce", principal)
	}
	return fmt.Sprintf("streambus acl create --allow %s --operation %v %s", principal, a.Op, on)
}
