// Package audit writes down who was refused what, and who changed what: users, access rules, quotas, settings,
// topics, records, groups and offsets.
//
// It decides nothing (acl does), and it is told who somebody is by package api. Its lines are fields in the group audit of the broker's log, so that a
// client can put no words into them.
//
//	denied    one line at once, and then one a minute with how many more there were, for each user, operation and thing
//	changed   always, except that repeated offset commits are counted
//	logged in once an hour, for each user and address
//
// A denial ends with the command that would allow it, if every word of it can be pasted into a shell.
package audit

import (
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/acl"
)

// Who is somebody, as the broker knows him, and Client what he calls himself. Via is the broker that he has asked, if that was another one.
type Who struct{ Principal, Mechanism, Address, Listener, Client, Via string }

func (w Who) fields() []any {
	out := []any{"principal", cut(w.Principal), "mechanism", w.Mechanism, "address", w.Address, "listener", w.Listener, "client", cut(w.Client)}
	if w.Via != "" {
		out = append(out, "via_broker", w.Via)
	}
	return out
}

// Act is an operation on a thing.
type Act struct {
	Op   acl.Op
	On   acl.Type
	Name string
}

// maxText is how much of a name is written down.
const maxText = 256

func cut(s string) string { return s[:min(len(s), maxText)] }

const (
	every   = time.Minute // for as long the same is counted, not written again
	maxTold = 1000        // different things at a time; the rest is counted together
)

// Log is the audit log. Its methods may be called by any goroutine.
type Log struct {
	log     *slog.Logger
	allowed bool
	denied  [8][16]atomic.Uint64 // by type and operation
	entered entered
	commits commits

	mu    sync.Mutex
	told  map[told]*more
	rest  int         // that had no place in told
	sweep *time.Timer // runs while told has anything
}

// told is what was written, and needs not be written again so soon.
type told struct {
	principal string
	act       Act
	allowed   bool
}

// more is how often it came since then.
type more struct {
	since time.Time
	count int
	args  []any // of the line
}

// New makes a Log, which writes nothing where log is nil. With allowed it also writes down what is allowed, like denials.
func New(log *slog.Logger, allowed bool) *Log {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return &Log{
		log: log.WithGroup("audit"), allowed: allowed, told: map[told]*more{},
		commits: commits{sources: map[commitSource]*commitCounts{}},
	}
}

// Close writes down what is counted yet. The Log goes on, as if it were new.
func (l *Log) Close() {
	l.flush(true)
	l.flushCommits(true)
}

// Changed writes down that somebody has changed something.
func (l *Log) Changed(who Who, what string, args ...any) {
	l.log.Info(what, append(who.fields(), args...)...)
}

// Denied notes a refusal. why is asked only when a line is written.
func (l *Log) Denied(who Who, request string, a Act, why func() acl.Verdict) {
	if a.On >= 0 && int(a.On) < len(l.denied) && a.Op >= 0 && int(a.Op) < len(l.denied[0]) {
		l.denied[a.On][a.Op].Add(1)
	}
	l.note(who, request, a, why, false)
}

// Allowed notes that something was allowed, where that is wanted.
func (l *Log) Allowed(who Who, request string, a Act, why func() acl.Verdict) {
	l.note(who, request, a, why, true)
}

// WantsAllowed says whether Allowed is to be called.
func (l *Log) WantsAllowed() bool { return l.allowed }

func (l *Log) note(who Who, request string, a Act, why func() acl.Verdict, allowed bool) {
	long := len(a.Name) > maxText
	a.Name = strings.Clone(cut(a.Name)) // it may be the beginning of something large
	key := told{cut(who.Principal), a, allowed}
	l.mu.Lock()
	defer l.mu.Unlock()
	if m := l.told[key]; m != nil {
		m.count++
		return
	}
	if len(l.told) >= maxTold {
		l.rest++
		return
	}
	v := why()
	args := append(who.fields(), "request", request, "operation", a.Op.String(), "resource", a.On.String(), "name", a.Name, "decision", v.String())
	if !allowed && !long {
		args = append(args, "allow_it", Cure(who.Principal, a, v))
	}
	l.told[key] = &more{since: time.Now(), args: args}
	l.write(allowed, args, 1)
	if l.sweep == nil {
		l.sweep = time.AfterFunc(every, func() { l.flush(false) })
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

// flush writes down what came again, and forgets what did not; at the end both.
func (l *Log) flush(end bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for k, m := range l.told {
		if !end && time.Since(m.since) < every {
			continue
		}
		if m.count > 0 {
			l.write(k.allowed, m.args, m.count)
		}
		if end || m.count == 0 {
			delete(l.told, k)
		}
		m.since, m.count = time.Now(), 0
	}
	if l.rest > 0 {
		l.log.Warn("access was decided about more than can be listed", "count", l.rest)
		l.rest = 0
	}
	if l.sweep != nil {
		l.sweep.Stop()
		l.sweep = nil
	}
	if len(l.told) > 0 {
		l.sweep = time.AfterFunc(every, func() { l.flush(false) })
	}
}

// Denials gives how often each operation was denied on each kind of thing, where it was. The Acts have no names.
func (l *Log) Denials(yield func(a Act, n uint64) bool) {
	for on := range l.denied {
		for o := range l.denied[on] {
			if n := l.denied[on][o].Load(); n > 0 && !yield(Act{Op: acl.Op(o), On: acl.Type(on)}, n) {
				return
			}
		}
	}
}

// plain is a word that a shell takes as it is.
var plain = regexp.MustCompile(`^[A-Za-z0-9._:=,][A-Za-z0-9._:=,-]*$`)

// Cure is the command that would allow something that v denies. Administrators paste it into a shell, and names may be anybody's free text.
func Cure(principal string, a Act, v acl.Verdict) string {
	on := map[acl.Type]string{acl.Topic: "--topic " + a.Name, acl.Group: "--group " + a.Name, acl.TransactionalID: "--transactional-id " + a.Name, acl.Cluster: "--cluster"}[a.On]
	switch {
	case v.Rule != nil:
		return "a rule denies it, which wins over all that allow"
	case on == "" || !plain.MatchString(principal) || !plain.MatchString(a.Name):
		return "by a rule for this operation; its names have unusual characters, so no command is given"
	case a.Op == acl.IdempotentWrite: // a producer begins so, and needs the topic next: who may write to any has this right, too
		return fmt.Sprintf("streambus acl create --allow %s --topic TOPIC --produce", principal)
	}
	return fmt.Sprintf("streambus acl create --allow %s --operation %v %s", principal, a.Op, on)
}
