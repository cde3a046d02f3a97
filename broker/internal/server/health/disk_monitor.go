package health

import (
	"log/slog"
	"time"

	"github.com/streambus/streambus/broker/internal/base/periodic"
)

const (
	// stallThreshold is how long a flush may be pending before the disk is reported as stalled.
	stallThreshold = 5 * time.Second
	// stallClearAfter is how long the disk must then be responsive, so that intermittent stalls are logged once.
	stallClearAfter = 5 * time.Second
)

// Monitor logs when the data directory is lost, and on a standalone broker when the disk stalls. It must follow SetEngine.
func (h *Health) Monitor(standalone bool, log *slog.Logger, tasks *periodic.Tasks) {
	dir, stalls := directoryMonitor{log: log}, stallMonitor{log: log}
	tasks.Every(directoryInterval, func() { dir.observe(h.writable()) })
	if standalone {
		tasks.Every(time.Second, func() { stalls.observe(h.engine.Load().Flushing(), time.Now()) })
	}
}

// stallMonitor logs disk stalls on a standalone broker, whose clients see only latency. In a cluster, internal/cluster
// logs them and also moves leadership. It is not safe for concurrent use.
type stallMonitor struct {
	log  *slog.Logger
	last time.Time // when the disk was last stalled; zero if it has recovered
}

// observe takes the age of the pending flush.
func (s *stallMonitor) observe(pending time.Duration, now time.Time) {
	switch {
	case pending > stallThreshold:
		if s.last.IsZero() {
			s.log.Warn("disk is stalled; producers are blocked until it responds. Check dmesg and iostat -x 1", "since",
				pending.Round(time.Second))
		}
		s.last = now
	case !s.last.IsZero() && now.Sub(s.last) > stallClearAfter:
		s.log.Info("disk is responsive again")
		s.last = time.Time{}
	}
}

// directoryInterval is how often the data directory is checked.
const directoryInterval = 10 * time.Second

// directoryMonitor logs when the data directory is missing or not writable, which writes to open files do not reveal.
// It is not safe for concurrent use.
type directoryMonitor struct {
	log  *slog.Logger
	gone bool
}

// observe takes the result of a check.
func (d *directoryMonitor) observe(err error) {
	switch {
	case err != nil && !d.gone:
		d.log.Error("data directory is not writable; new writes may be lost on restart", "err", err)
	case err == nil && d.gone:
		d.log.Info("data directory is writable again")
	}
	d.gone = err != nil
}
