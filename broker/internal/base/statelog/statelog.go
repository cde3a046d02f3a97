// Package statelog logs state changes of partitions: one INFO line each, and a summary when one event, such as a
// failover, changes hundreds of partitions.
package statelog

import (
	"log/slog"
	"sync"
	"time"
)

const (
	// Burst is how many changes of one kind are logged at INFO within a window. The rest go to DEBUG.
	Burst = 100
	// window is how long changes are counted together, from the first one on.
	window = 5 * time.Second
)

// Logger logs state changes. It is safe for concurrent use.
type Logger struct {
	log *slog.Logger

	mu     sync.Mutex
	counts map[kind]int // in the current window
	timer  *time.Timer  // ends it
}

type kind struct{ message, reason string }

// New returns a Logger. Call Flush when no more changes come.
func New(log *slog.Logger) *Logger { return &Logger{log: log, counts: map[kind]int{}} }

// Change logs a change of a partition, which is named as TOPIC-INDEX. Changes are summarized by message and reason, so
// these must not vary by partition. The reason may be empty.
func (l *Logger) Change(message, partition, reason string, args ...any) {
	k := kind{message, reason}
	l.mu.Lock()
	if len(l.counts) == 0 {
		l.timer = time.AfterFunc(window, l.Flush)
	}
	l.counts[k]++
	write := l.log.Info
	if l.counts[k] > Burst {
		write = l.log.Debug
	}
	l.mu.Unlock()
	write(message, k.withReason(append([]any{"partition", partition}, args...))...)
}

// Flush ends the window, and logs a summary for each kind of change that exceeded Burst.
func (l *Logger) Flush() {
	l.mu.Lock()
	counts := l.counts
	l.counts = map[kind]int{}
	if l.timer != nil {
		l.timer.Stop()
	}
	l.mu.Unlock()
	for k, n := range counts {
		if n > Burst {
			l.log.Info(k.message+" (summary)", k.withReason([]any{"partitions", n, "logged_at_debug", n - Burst})...)
		}
	}
}

func (k kind) withReason(args []any) []any {
	if k.reason == "" {
		return args
	}
	return append(args, "reason", k.reason)
}
