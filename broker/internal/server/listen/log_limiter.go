package listen

import (
	"errors"
	"log/slog"
	"sync"
	"syscall"
	"time"
)

// linesPerSecond limits log lines about misbehaving clients, so that they cannot fill a disk.
const linesPerSecond = 10

// maxKinds is how many kinds of line are tracked per minute.
const maxKinds = 1000

// logLimiter logs the 1st, 10th, 100th … occurrence of each kind of line per minute, because clients retry forever. It
// logs at most linesPerSecond lines, and reports how many it suppressed.
type logLimiter struct {
	log *slog.Logger

	mu      sync.Mutex
	second  int64
	lines   int
	skipped int

	minute int64
	kinds  map[string]int // occurrences in this minute
}

func (l *logLimiter) warn(kind, msg string, args ...any) {
	now := time.Now().Unix()
	times, ok := l.count(now/60, kind)
	if !ok {
		return
	}
	if skipped, ok := l.take(now); ok {
		if times > 1 {
			args = append(args, "times_this_minute", times)
		}
		if skipped > 0 {
			args = append(args, "suppressed_lines", skipped)
		}
		l.log.Warn(msg, args...)
	}
}

// count counts one occurrence, and reports whether to log it.
func (l *logLimiter) count(minute int64, kind string) (times int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.kinds == nil || minute != l.minute {
		l.minute, l.kinds = minute, map[string]int{}
	}
	if _, known := l.kinds[kind]; !known && len(l.kinds) >= maxKinds {
		kind = ""
	}
	l.kinds[kind]++
	times = l.kinds[kind]
	for n := times; ; n /= 10 {
		if n%10 != 0 {
			return times, n == 1
		}
	}
}

func (l *logLimiter) take(second int64) (skipped int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if second != l.second {
		l.second, l.lines = second, 0
	}
	if l.lines >= linesPerSecond {
		l.skipped++
		return 0, false
	}
	l.lines++
	skipped, l.skipped = l.skipped, 0
	return skipped, true
}

// isReset reports whether the client disconnected abruptly.
func isReset(err error) bool {
	return errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}
