package decisions

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/internal/text"
)

// State is what the autopilot is doing. The values appear in a metric and in the admin client's output.
type State string

// The states.
const (
	Idle    State = "idle"
	Waiting State = "waiting" // for a condition to last long enough
	Moving  State = "moving"
	Blocked State = "blocked" // it needs an operator
	Off     State = "off"     // it only reports
)

// States lists all states.
var States = []State{Idle, Waiting, Moving, Blocked, Off}

// Status is a State with its reason, which is in lower case, without a final period, and empty for Idle.
type Status struct {
	State  State
	Detail string
}

// Status describes the autopilot as of the last Observe or Plan.
func (a *Autopilot) Status() Status {
	own, reason := 0, ""
	for _, m := range a.moves {
		if m.reason != "" {
			own, reason = own+1, min(cmp.Or(reason, m.reason), m.reason)
		}
	}
	switch {
	case a.agenda.disabled != "" && !a.agenda.restore:
		if would := cmp.Or(a.withheld, strings.Join(a.obstacles, "; "), a.agenda.hold.Detail, a.agenda.waiting); would != "" {
			return Status{Off, would + ". It only reports, because " + a.agenda.disabled}
		}
		return Status{Off, a.agenda.disabled}
	case a.agenda.hold.State != "":
		return a.agenda.hold
	case len(a.obstacles) > 0:
		return Status{Blocked, strings.Join(a.obstacles, "; ")}
	case own > 0:
		return Status{Moving, fmt.Sprintf("it is reassigning %s because %s", text.Plural(own, "partition"), reason)}
	case a.agenda.waiting != "":
		return Status{Waiting, a.agenda.waiting}
	case a.hasWork() && len(a.moves) > 0:
		return Status{Waiting, "it continues when the reassignments in progress complete"}
	case a.hasWork() && a.lagging:
		return Status{Waiting, "it balances when the replicas are in sync"}
	}
	return Status{State: Idle}
}

// progress follows one reassignment.
type progress struct {
	reason    string  // why the autopilot started it; empty if it did not
	receivers []int32 // the target brokers that are copying it
	phase     string  // what it waits for
	bytes     int64   // that the receivers have
	since     time.Time
	stuck     bool // phase and bytes have not changed for the delay
}

// trackMoves follows the reassignments in progress.
func (a *Autopilot) trackMoves(o Observation) {
	before := a.moves
	a.moves = make(map[Partition]*progress, len(before))
	for t := range o.Image.Topics.Values() {
		for n, at := range t.Replicas.All() {
			if !moving(at) {
				continue
			}
			p := Partition{t.ID, int32(n)}
			m := cmp.Or(before[p], &progress{})
			a.moves[p], m.receivers = m, nil
			behind := minus(minus(at.Brokers, at.Removing), at.ISR)
			phase := "the old replicas stay until the new ones are verified; `streambus cluster verify` shows whether they differ or are corrupt"
			switch {
			case at.Leader == meta.NoBroker:
				phase = "there is no leader to copy from"
			case len(behind) > 0:
				m.receivers = minus(behind, minus(behind, at.Adding))
				phase = fmt.Sprintf("broker %d does not catch up; check that it runs, and its disk and log", slices.Min(behind))
			}
			if phase != m.phase {
				m.phase, m.since, m.stuck = phase, o.Now, false
			}
			if m.reason == "" && !m.stuck {
				a.disturbed = o.Now
			}
		}
	}
}

// checkProgress reports the reassignments that have not advanced for the delay as obstacles.
func (a *Autopilot) checkProgress(o Observation, delay time.Duration) {
	stuck := map[string][]string{}
	for p, m := range a.moves {
		var bytes int64
		for _, id := range m.receivers {
			bytes += o.Disks[id].Sizes[p]
		}
		if bytes > m.bytes {
			m.since = o.Now
		}
		m.bytes, m.stuck = bytes, lasted(m.since, delay, o.Now)
		if m.stuck {
			why := "reassignments are not advancing: " + m.phase
			stuck[why] = append(stuck[why], fmt.Sprintf("%s-%d", o.Image.ByID.Get(p.Topic).Name, p.Index))
		}
	}
	a.obstruct(stuck)
}

// obstruct records obstacles, each with the names of the partitions that it affects.
func (a *Autopilot) obstruct(stuck map[string][]string) {
	for _, why := range slices.Sorted(maps.Keys(stuck)) {
		names := slices.Min(stuck[why])
		if more := len(stuck[why]) - 1; more > 0 {
			names += fmt.Sprintf(" and %d more", more)
		}
		a.obstacles = append(a.obstacles, fmt.Sprintf("%s (%s)", why, names))
	}
}
