package memory

import "log/slog"

// LimitWatcher reports a memory limit that has changed, as when a pod is resized. The budgets keep their sizes.
type LimitWatcher struct {
	divided, reported int64 // bytes
	log               *slog.Logger
}

// NewLimitWatcher returns a LimitWatcher for the limit that was divided at startup.
func NewLimitWatcher(divided int64, log *slog.Logger) *LimitWatcher {
	return &LimitWatcher{divided, divided, log}
}

// Observe ignores changes below a sixteenth, because the memory of a virtual machine can vary all the time.
func (w *LimitWatcher) Observe(now Bound) {
	if max(now.Bytes, w.reported)-min(now.Bytes, w.reported) < w.reported/16 {
		return
	}
	w.reported = now.Bytes
	if now.Bytes < w.divided {
		w.log.Warn("the memory limit is lower than at startup, so the kernel may kill the broker; restart it to apply the limit",
			"limit", now, "startup_bytes", w.divided)
	} else {
		w.log.Info("the memory limit has changed; the broker keeps to that of its startup until it restarts",
			"limit", now, "startup_bytes", w.divided)
	}
}
