package decisions

import (
	"maps"
	"math"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// Alive tracks when each broker last responded. A new controller starts a session for every registered broker;
// otherwise one that died together with the old controller would never be fenced.
type Alive struct {
	Session    time.Duration // broker.session.timeout.ms
	lastHeard  map[int32]time.Time
	responded  map[int32]bool // since this broker last followed another controller
	last       time.Time      // the last call, to detect a pause of this process
	controller contact        // the last message from the controller that this broker followed
}

// ReconnectGrace is added to the session timeout. After an outage, a heartbeat and its response each need a new
// connection; without the grace, an outage a little shorter than the session timeout would fence the broker.
const ReconnectGrace = 400 * time.Millisecond

// Exited is the Silence of a broker whose process has exited.
const Exited time.Duration = math.MaxInt64

// contact is a message from a broker.
type contact struct {
	of int32
	at time.Time // zero if there was none
}

// Observe records a message from a broker, whether or not this broker is the controller. isController says that the
// sender is.
func (a *Alive) Observe(id int32, isController bool, now time.Time) {
	if isController || id == a.controller.of && !a.controller.at.IsZero() {
		a.controller = contact{id, now}
	}
	if isController {
		clear(a.responded)
	}
}

// Begin starts a controller's term. It has no data on the followers, so their sessions start now. The previous
// controller's session continues: its silence usually caused the election, and its partitions should not wait for a
// second session timeout.
//
// The controller may have served requests since its election. Responses from that time still count, or the next survey
// would skip running brokers.
func (a *Alive) Begin(now time.Time) {
	before, responded := a.controller, a.responded
	maps.DeleteFunc(responded, func(id int32, _ bool) bool { return !a.Is(id, now) })
	*a = (Alive{Session: a.Session, responded: responded})
	if !before.at.IsZero() {
		a.lastHeard = map[int32]time.Time{before.of: before.at}
	}
}

// discountPause extends all sessions by a pause of this process. The controller checks the sessions many times per
// timeout, so a gap of half a timeout means that it was paused, and the brokers' responses are still unread. Without
// this, a pause shorter than an election would fence all other brokers.
func (a *Alive) discountPause(now time.Time) {
	if pause := now.Sub(a.last); !a.last.IsZero() && pause > a.Session/2 {
		for id, at := range a.lastHeard {
			if !at.IsZero() {
				a.lastHeard[id] = at.Add(pause)
			}
		}
	}
	a.last = now
}

// Heard renews the session of a broker that has responded.
func (a *Alive) Heard(id int32, now time.Time) {
	a.renew(id, now)
	if a.responded == nil {
		a.responded = map[int32]bool{}
	}
	a.responded[id] = true
}

func (a *Alive) renew(id int32, now time.Time) {
	a.discountPause(now)
	if a.lastHeard == nil {
		a.lastHeard = map[int32]time.Time{}
	}
	a.lastHeard[id] = now
}

// ReportExited ends the session of a broker whose process has exited.
func (a *Alive) ReportExited(id int32) {
	if _, known := a.lastHeard[id]; known {
		a.lastHeard[id] = time.Time{}
	}
}

// Is reports whether a broker's session is valid.
func (a *Alive) Is(id int32, now time.Time) bool {
	return a.Silence(id, now) < a.Session+ReconnectGrace
}

// Responds reports whether a broker's session is valid and it has responded to this controller. Only then may it be
// unfenced: the session that a new controller grants says nothing about the link.
func (a *Alive) Responds(id int32, now time.Time) bool { return a.responded[id] && a.Is(id, now) }

// Silence returns how long a broker has not responded. It is Exited for one that never has.
func (a *Alive) Silence(id int32, now time.Time) time.Duration {
	if at := a.lastHeard[id]; !at.IsZero() {
		return now.Sub(at)
	}
	return Exited
}

// Silent returns the unfenced brokers whose sessions have expired.
func (a *Alive) Silent(i *meta.Image, now time.Time) (out []int32) {
	a.discountPause(now)
	for id, b := range i.Registered {
		if _, known := a.lastHeard[id]; !known {
			a.renew(id, now)
		}
		if !b.Fenced && !a.Is(id, now) {
			out = append(out, id)
		}
	}
	return out
}
