package listen

import (
	"errors"
	"log/slog"
	"sync"
	"syscall"
	"time"

	"github.com/streambus/streambus/broker/internal/base/loglimit"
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

	kinds loglimit.Counter[string]
}

func (l *logLimiter) warn(kind, msg string, args ...any) {
	now := time.Now()
	_, times := l.kinds.Add(now, kind, maxKinds)
	if !loglimit.PowerOfTen(times) {
		return
	}
	if skipped, ok := l.take(now.Unix()); ok {
		if times > 1 {
			args = append(args, "times_this_minute", times)
		}
		if skipped > 0 {
			args = append(args, "suppressed_lines", skipped)
		}
		l.log.Warn(msg, args...)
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
