package fault

import (
	"context"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// mechanisms has, for each kind of fault, the function that applies it and confirms its effect. That function leaves in
// the activeFault what end must undo.
var mechanisms = map[string]func(*activeFault, context.Context) error{
	plan.FaultKill:         (*activeFault).kill,
	plan.FaultRestart:      (*activeFault).shutDown,
	plan.FaultPause:        (*activeFault).pause,
	plan.FaultPartition:    (*activeFault).partition,
	plan.FaultLatency:      (*activeFault).addLatency,
	plan.FaultPacketLoss:   (*activeFault).shapeTraffic,
	plan.FaultBandwidth:    (*activeFault).shapeTraffic,
	plan.FaultSlowDisk:     (*activeFault).slowDisks,
	plan.FaultCorruptDisk:  (*activeFault).corruptDisks,
	plan.FaultRollbackDisk: (*activeFault).snapshotDisks,
	plan.FaultRebalance:    (*activeFault).changeMembers,

	plan.FaultRestartApplication: (*activeFault).restartApplication,
	plan.FaultDiskFull: failpoint{
		set: func(ctx context.Context, c Control, addr string, _ *plan.Fault) (heal, error) {
			return c.Disk(ctx, addr, 0, true)
		},
		effect: "%s allocations were refused",
		noEffect: "nothing was allocated during the fault, because records went into preallocated space; make it last longer, " +
			`write more, or give the topic smaller segments: config = {"segment.bytes": "1048576"}`,
	}.apply,
	plan.FaultClockSkew: failpoint{
		set: func(ctx context.Context, c Control, addr string, f *plan.Fault) (heal, error) {
			return c.Clock(ctx, addr, f.Skew)
		},
		effect:   "it read the clock %s times",
		noEffect: "nothing read the clock during the fault",
	}.apply,
}
