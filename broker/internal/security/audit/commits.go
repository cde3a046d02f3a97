package audit

import (
	"strings"
	"sync"
	"time"
)

// An offset reset and a commit by a consumer that uses assign() are the same request, but the consumer repeats it every
// few seconds. So each source gets a few individual lines, and then one count per window until it pauses for a window.
const (
	commitWindow     = 10 * time.Minute
	commitBurst      = 5
	maxCommitSources = 10_000
)

type commitSource struct {
	who   Actor
	group string
}

type commitCounts struct{ logged, suppressed int }

// commits rate-limits the lines of OffsetsAltered.
type commits struct {
	mu       sync.Mutex
	sources  map[commitSource]*commitCounts
	overflow int         // commits of sources that did not fit
	timer    *time.Timer // runs while there are sources
}

// OffsetsAltered records an offset commit from outside the group's membership. It calls offsets only if it logs a line.
func (l *Log) OffsetsAltered(who Actor, group string, offsets func() string) {
	who.Principal, who.Client = truncate(who.Principal), truncate(who.Client)
	if l.admitCommit(commitSource{who, truncate(group)}) {
		l.Changed(who, "offsets altered", "group", truncate(group), "offsets", offsets())
	}
}

func (l *Log) admitCommit(source commitSource) bool {
	c := &l.commits
	c.mu.Lock()
	defer c.mu.Unlock()
	counts := c.sources[source]
	if counts == nil {
		if len(c.sources) >= maxCommitSources {
			c.overflow++
			return false
		}
		// The strings may be prefixes of large ones.
		source.who.Principal, source.who.Client = strings.Clone(source.who.Principal), strings.Clone(source.who.Client)
		source.group, counts = strings.Clone(source.group), new(commitCounts)
		c.sources[source] = counts
	}
	if c.timer == nil {
		c.timer = time.AfterFunc(commitWindow, func() { l.flushCommits(false) })
	}
	if counts.logged == commitBurst {
		counts.suppressed++
		return false
	}
	counts.logged++
	return true
}

// flushCommits ends a window: it logs the suppressed counts and forgets the other sources, or all of them at the end.
func (l *Log) flushCommits(end bool) {
	c := &l.commits
	c.mu.Lock()
	defer c.mu.Unlock()
	for source, counts := range c.sources {
		if counts.suppressed > 0 {
			l.Changed(source.who, "offsets altered repeatedly", "group", source.group, "count", counts.suppressed)
		}
		if end || counts.suppressed == 0 {
			delete(c.sources, source)
		}
		counts.suppressed = 0
	}
	if c.overflow > 0 {
		l.log.Warn("offsets altered by more clients than can be listed", "count", c.overflow)
		c.overflow = 0
	}
	if c.timer != nil {
		c.timer.Stop()
		c.timer = nil
	}
	if len(c.sources) > 0 {
		c.timer = time.AfterFunc(commitWindow, func() { l.flushCommits(false) })
	}
}
