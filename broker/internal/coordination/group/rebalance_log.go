package group

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"
)

// The log gets at most this many lines per window. The rest is summarized when the window ends.
const (
	logWindow      = time.Minute
	linesPerGroup  = 20
	linesPerBroker = 1000
)

// RebalanceLog logs the start and completion of rebalances, at a bounded rate. All coordinators of a broker share one.
// A nil RebalanceLog logs nothing.
type RebalanceLog struct {
	log *slog.Logger

	mu        sync.Mutex
	windowEnd time.Time
	lines     int                  // logged in this window
	groups    map[string]*groupLog // those with a line in this window
	overflow  int                  // lines dropped because of linesPerBroker
	timer     *time.Timer          // set while there is something to summarize
}

type groupLog struct {
	lines, dropped int
	last           transition // the latest dropped transition
	lastReason     string
}

// NewRebalanceLog returns a RebalanceLog that writes to log.
func NewRebalanceLog(log *slog.Logger) *RebalanceLog {
	return &RebalanceLog{log: log, groups: map[string]*groupLog{}}
}

func (l *RebalanceLog) record(now time.Time, t transition) {
	if l == nil {
		return
	}
	t.group = fmt.Sprintf("%.255s", t.group)
	l.mu.Lock()
	defer l.mu.Unlock()
	if !now.Before(l.windowEnd) {
		l.summarize()
		l.windowEnd, l.lines = now.Add(logWindow), 0
		clear(l.groups)
	}
	g := l.groups[t.group]
	switch {
	case g != nil && g.lines >= linesPerGroup:
		g.dropped++
		g.last = t
		if t.reason != "" {
			g.lastReason = t.reason
		}
	case l.lines >= linesPerBroker:
		l.overflow++
	default:
		if g == nil {
			g = new(groupLog)
			l.groups[t.group] = g
		}
		g.lines++
		l.lines++
		l.write(t)
		return
	}
	if l.timer == nil {
		l.timer = time.AfterFunc(l.windowEnd.Sub(now), l.flush)
	}
}

func (l *RebalanceLog) warn(message, group string, err error) {
	if l != nil {
		l.log.Warn(message, "group", fmt.Sprintf("%.255s", group), "err", err)
	}
}

func (l *RebalanceLog) write(t transition) {
	if t.to.share {
		l.log.Info("share group rebalanced", "group", t.group, "state", t.to.state, "epoch", t.to.epoch, "members", t.to.members,
			"reason", t.reason)
		return
	}
	protocol, epoch := "consumer", t.to.epochName()
	if t.to.classic {
		protocol = "classic"
	}
	attrs := []any{"group", t.group, "protocol", protocol, "old_state", t.from.state, "new_state", t.to.state}
	if !t.completed {
		attrs = append(attrs, "old_"+epoch, t.from.epoch)
		if !t.to.classic { // a generation is formed only later
			attrs = append(attrs, epoch, t.to.epoch)
		}
		l.log.Info("group rebalance started", append(attrs, "members", t.to.members, "reason", t.reason)...)
		return
	}
	attrs = append(attrs, epoch, t.to.epoch, "members", t.to.members, "duration", t.took.Round(time.Millisecond))
	if t.evicted != "" {
		attrs = append(attrs, "removed", t.evicted)
	}
	l.log.Info("group rebalance completed", attrs...)
}

func (p phase) epochName() string {
	if p.classic {
		return "generation"
	}
	return "epoch"
}

// flush logs the summary now.
func (l *RebalanceLog) flush() {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.summarize()
}

// summarize logs what was dropped. Callers hold mu.
func (l *RebalanceLog) summarize() {
	if l.timer == nil {
		return
	}
	l.timer.Stop()
	l.timer = nil
	for _, id := range slices.Sorted(maps.Keys(l.groups)) {
		if g := l.groups[id]; g.dropped > 0 {
			l.log.Info("group rebalances too often to log each one", "group", id, "suppressed_lines", g.dropped,
				"state", g.last.to.state, g.last.to.epochName(), g.last.to.epoch, "members", g.last.to.members, "last_reason", g.lastReason)
			g.dropped = 0
		}
	}
	if l.overflow > 0 {
		l.log.Info("too many group rebalances to log each one", "suppressed_lines", l.overflow, "window", logWindow)
		l.overflow = 0
	}
}
