package brokertest

import (
	"io"
	"log/slog"
	"math"
	"strings"
	"sync"
	"sync/atomic"
)

// logBuffer collects the logs of all brokers of a cluster.
type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
	echo io.Writer // may be nil
}

// logger returns the logger for one run of a broker.
func (l *logBuffer) logger(id int, killed *atomic.Bool) *slog.Logger {
	return slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: untilKilled{killed}})).With("node", id)
}

// untilKilled is a log level that silences a killed broker, whose errors a real one could not have logged.
type untilKilled struct{ killed *atomic.Bool }

func (u untilKilled) Level() slog.Level {
	if u.killed.Load() {
		return math.MaxInt
	}
	return slog.LevelInfo
}

func (l *logBuffer) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.echo != nil {
		_, _ = l.echo.Write(line) // the broker cannot act on the error
	}
	return l.text.Write(line)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// tail returns the whole lines among the last n bytes.
func (l *logBuffer) tail(n int) string {
	text := l.String()
	if len(text) > n {
		_, text, _ = strings.Cut(text[len(text)-n:], "\n")
	}
	return text
}
