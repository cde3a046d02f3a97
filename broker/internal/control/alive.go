package control

import (
	"math"
	"time"

	"github.com/streambus/streambus/broker/internal/meta"
)

// Alive knows when each broker was last heard of. A new controller begins with all of them (B7 of Kafka's rules): one that died with the old
// controller would never be missed otherwise.
type Alive struct {
	Session time.Duration // without a word for so long, a broker is fenced
	heard   map[int32]time.Time
	last    time.Time // something was heard, or asked here
	before  word      // the last one of the controller that this broker follows
}

// ReconnectGrace is added to the session timeout. After an outage, a heartbeat and its response each need a new
// connection; without the grace, an outage a little shorter than the session timeout would fence the broker.
const ReconnectGrace = 400 * time.Millisecond

// Exited is the Silence of a broker whose process has exited.
const Exited time.Duration = math.MaxInt64

// word is a sign of life.
type word struct {
	of int32
	at time.Time // zero: there was none
}

// Overheard notes a word of a broker, whether or not this one is the controller. controls says that the other one is.
func (a *Alive) Overheard(id int32, controls bool, now time.Time) {
	if controls || id == a.before.of && !a.before.at.IsZero() {
		a.before = word{id, now}
	}
}

// Begin is for a new controller. It was not told of others, so their clocks begin anew. That of the last controller goes on: as a rule its silence
// is why there was an election, and its partitions would else wait for a whole session more.
func (a *Alive) Begin() {
	before := a.before
	if *a = (Alive{Session: a.Session}); !before.at.IsZero() {
		a.heard = map[int32]time.Time{before.of: before.at}
	}
}

// goOn notes that this controller runs. It looks for who is silent many times in a session. If nothing at all has happened here for half of one, its own process
// stood still, and what the others have said meanwhile is still to be read: nobody is missed for that time. Else a pause shorter than an election would have it
// fence all others, and writes wait for replicas.
func (a *Alive) goOn(now time.Time) {
	if still := now.Sub(a.last); !a.last.IsZero() && still > a.Session/2 {
		for id, at := range a.heard {
			if !at.IsZero() {
				a.heard[id] = at.Add(still)
			}
		}
	}
	a.last = now
}

// Heard notes a word of a broker.
func (a *Alive) Heard(id int32, now time.Time) {
	a.goOn(now)
	if a.heard == nil {
		a.heard = map[int32]time.Time{}
	}
	a.heard[id] = now
}

// Gone notes that a broker's process has ended.
func (a *Alive) Gone(id int32) {
	if _, known := a.heard[id]; known {
		a.heard[id] = time.Time{}
	}
}

// Is says whether a broker was heard of lately.
func (a *Alive) Is(id int32, now time.Time) bool {
	return a.Silence(id, now) < a.Session+ReconnectGrace
}

// Silence returns how long a broker has not responded. It is Exited for one that never has.
func (a *Alive) Silence(id int32, now time.Time) time.Duration {
	if at := a.heard[id]; !at.IsZero() {
		return now.Sub(at)
	}
	return Exited
}

// Silent are the brokers to be fenced.
func (a *Alive) Silent(i *meta.Image, now time.Time) (out []int32) {
	a.goOn(now)
	for id, b := range i.Registered {
		if _, known := a.heard[id]; !known {
			a.Heard(id, now)
		}
		if !b.Fenced && !a.Is(id, now) {
			out = append(out, id)
		}
	}
	return out
}
