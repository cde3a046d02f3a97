package replication

import "time"

// unreachableAfter is how long a leader may be unreachable before a warning is logged. A leader that is really down is
// replaced much sooner.
const unreachableAfter = 10 * time.Second

// reachability logs that a leader is unreachable. If other brokers can reach it, it stays the leader indefinitely.
type reachability struct {
	lastErr error     // the last error logged at debug level
	since   time.Time // zero while the leader is reachable
	warned  bool
}

func (r *reachability) failed(f *fetcher, err error) {
	log := f.manager.o.Logger
	if r.lastErr == nil || r.lastErr.Error() != err.Error() {
		log.Debug("cannot fetch from leader; retrying", "broker", f.leader, "err", err)
		r.lastErr = err
	}
	if r.since.IsZero() {
		r.since = time.Now()
	}
	if !r.warned && time.Since(r.since) >= unreachableAfter {
		r.warned = true
		log.Warn("leader is unreachable from this broker but not from others; check its host name, its certificate and the network between them",
			"leader", f.leader, "address", f.manager.o.Target(f.leader).Address, "err", err)
	}
}

// recovered records that the leader has responded.
func (r *reachability) recovered(f *fetcher) {
	if r.warned {
		f.manager.o.Logger.Info("leader is reachable again", "leader", f.leader)
	}
	*r = reachability{}
}
