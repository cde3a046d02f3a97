package brokertest

import (
	"io"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"

	"github.com/streambus/streambus/internal/testsupport/launch"
)

// logBuffer collects the logs of all brokers of a cluster.
type logBuffer struct {
	launch.Log
	mu   sync.Mutex // serializes the writes to echo
	echo io.Writer  // may be nil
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
	return l.Log.Write(line)
}
