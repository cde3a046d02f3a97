package lifecycle

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// An isolated broker cannot tell a network partition from a power failure of the other brokers. In the first case its
// clients must find the new leaders; in the second it is all that they have. So it alternates: for redirectTime in every
// redirectPeriod it sends clients away, and in between it serves reads.
const (
	redirectTime   = 5 * time.Second
	redirectPeriod = 15 * time.Second
)

// Isolation is the state of a broker that has lost the controller while other brokers may still have one, and may have
// elected new leaders for its partitions. Its methods accept nil, which means that the broker is not isolated.
type Isolation struct {
	Since  time.Time
	Reason string
	rivals []int32 // the brokers that may be on the controller's side
}

// Isolation returns the current isolation, or nil.
func (l *Lifecycle) Isolation() *Isolation {
	if i := l.isolation.Load(); i != nil && l.missesMetadata() {
		return i
	}
	return nil
}

// missesMetadata reports whether the controller's changes may not reach this broker's metadata. A broker with a stalled
// disk still hears from the controller, but cannot store who leads in its place.
func (l *Lifecycle) missesMetadata() bool { return l.peers.CutOff() || l.stallFenced.Load() }

// Covers reports whether another member of an ISR may lead the partition by now. The broker must not accept writes to
// it: they would be truncated.
func (i *Isolation) Covers(isr []int32) bool {
	return i != nil && slices.ContainsFunc(isr, func(id int32) bool { return slices.Contains(i.rivals, id) })
}

// Redirects reports whether the broker should now make clients get their metadata from another broker.
func (i *Isolation) Redirects(now time.Time) bool {
	return i != nil && now.Sub(i.Since)%redirectPeriod < redirectTime
}

// assessIsolation decides whether a broker without a controller, whose metadata is at index, is isolated. It is not if
// so many voters are known to have exited that no quorum can exist elsewhere.
func assessIsolation(links []link, voters int, index uint64) *Isolation {
	var all, silent []int32
	var names []string
	silentVoters, ahead := 0, meta.NoBroker
	for _, k := range links {
		all = append(all, k.broker)
		if k.err == nil && k.greeting.Index > index && k.greeting.Leader != "" {
			ahead = k.broker
		}
		if k.silent() {
			silent, names = append(silent, k.broker), append(names, k.String())
			if k.voter {
				silentVoters++
			}
		}
	}
	switch {
	case ahead != meta.NoBroker:
		return &Isolation{rivals: all, Reason: fmt.Sprintf("this broker gets no metadata from the controller, but broker %d does", ahead)}
	case silentVoters > voters/2:
		return &Isolation{rivals: silent,
			Reason: "this broker cannot reach a majority of the voters: no response from " + strings.Join(names, ", ")}
	}
	return nil
}

func (l *Lifecycle) updateIsolation(links []link) {
	var now *Isolation
	if l.ready.Load() && l.missesMetadata() {
		now = assessIsolation(links, len(l.peers.Quorum().State().Voters), l.o.Store.Image().Index())
	}
	before := l.isolation.Load()
	switch {
	case now != nil && before != nil:
		now.Since = before.Since
		l.isolation.Store(now)
	case now != nil:
		now.Since = time.Now()
		l.isolation.Store(now)
		l.o.Logger.Warn("this broker is isolated; rejecting writes and sending clients to other brokers", "reason", now.Reason)
		if l.o.OnIsolated != nil && l.peers.CutOff() { // after a disk stall, Depose has failed the waiting requests
			l.o.OnIsolated()
		}
	case before != nil:
		l.isolation.Store(nil)
		l.o.Logger.Info("this broker is no longer isolated", "after", time.Since(before.Since).Round(time.Millisecond))
	}
}
