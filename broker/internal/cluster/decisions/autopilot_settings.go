package decisions

import (
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// AutopilotMode is a value of autopilot.mode.
type AutopilotMode string

// The modes.
const (
	AutopilotAll  AutopilotMode = "all"  // demote, heal and balance
	AutopilotHeal AutopilotMode = "heal" // demote and heal
	AutopilotOff  AutopilotMode = "off"  // only report
)

// AutopilotSettings are the autopilot.* settings of a broker.
type AutopilotSettings struct {
	Mode  AutopilotMode
	Delay time.Duration // how long a condition lasts before replicas move
	Rate  int64         // bytes per second that a broker copies for reassignments
}

// MayAct reports whether the controller may demote brokers and move replicas by itself. If not, it only reports what it
// would do, and why says how an operator enables it.
func (r Policy) MayAct(i *meta.Image) (ok bool, why string) {
	switch {
	case i.Level(meta.AutopilotVersion) < 1:
		return false, "autopilot.version is 0; `streambus cluster features set autopilot.version=1` enables it"
	case r.Autopilot == nil || r.Autopilot().Mode == AutopilotOff:
		return false, "autopilot.mode is off"
	}
	return true, ""
}

// MoveRate returns autopilot.rate if a reassignment is adding a partition to a broker, or else -1. A partition that
// rejects writes until it has more replicas is copied at full speed, and so is a restored one.
func (r Policy) MoveRate(i *meta.Image, node int32, p Partition) int64 {
	t := i.ByID.Get(p.Topic)
	if t == nil || int(p.Index) >= t.Replicas.Len() {
		return -1
	}
	at := t.Replicas.At(int(p.Index))
	if !slices.Contains(at.Adding, node) || len(at.ISR) < EffectiveMinISR(at, r.MinISR(t)) || RestoredFactor(t) > 0 {
		return -1
	}
	if i.Level(meta.AutopilotVersion) < 1 { // autopilot.mode=off keeps the limit, or it would speed up the moves in progress
		return -1
	}
	return r.Autopilot().Rate
}
