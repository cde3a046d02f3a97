package reconcile

import (
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// LogState is what a broker knows about its log of a partition.
type LogState struct {
	Open    bool // otherwise only Corrupt is known
	Corrupt bool // it has corrupt records, or does not open for that reason

	Start, End batch.Offset
	Held       batch.Offset // see partition.Core.HeldEnd
	Suspect    bool         // see engine.Log.Suspect
	LostHeld   bool         // see engine.Log.LostHeld
	Diverged   bool         // see engine.Engine.MarkDiverged
	Erased     engine.Erased
	Compact    bool // its topic's cleanup.policy includes compact
}

// compacted reports whether the log has records, and may lack some because of a compaction. The topic's policy may have
// changed since.
func (l LogState) compacted() bool {
	return l.Start < l.End && (l.Compact || l.Erased.Compacted > l.Start)
}

// State is how far a replica's log can be trusted. Elections, the broker's health report and its log messages all use
// it. Joining the ISR makes a replica Intact unless it is Damaged (engine.Log.ConfirmComplete).
type State uint8

// The states, from the best to the worst.
const (
	Intact    State = iota
	Suspect         // it may have lost its tail
	Damaged         // it is corrupt, and waits for a repair
	Replacing       // it is known to lack committed records, and is receiving them
	Condemned       // it cannot continue from its leader's log, and waits for the gate
)

func (s State) String() string {
	return [...]string{"intact", "suspect", "corrupt", "being replaced", "condemned"}[s]
}

// State returns the worst state that applies.
func (l LogState) State() State {
	switch {
	case l.Erased.Stale:
		return Condemned
	case l.Erased.Short(l.End):
		return Replacing
	case l.Corrupt:
		return Damaged
	case l.Suspect || l.LostHeld:
		return Suspect
	}
	return Intact
}

// Describe returns an open replica's report for an election. high is its high watermark.
func Describe(role *partition.Role, log partition.History, high batch.Offset, l LogState) decisions.Log {
	// The records that the replica holds may be committed, so a log that lacks them must not seem longer. Other unflushed
	// records do not count, because the replica could lose them without knowing it.
	at := role.Position(log)
	if held := min(l.Held, log.EndOffset()); held > at.End {
		at.End, at.LastEpoch = held, log.EpochBefore(held)
	}
	l.End = at.End
	state := l.State()
	short := state >= Replacing
	// A short log is also reported as suspect, because a controller of an older release does not know Short.
	return decisions.Log{LastEpoch: at.LastEpoch, Start: log.StartOffset(), End: at.End,
		Committed: partition.Committed(log, high, l.Erased, decisions.LastUnclean(at.Epoch)),
		Short:     short, Partial: state >= Damaged, Suspect: l.Suspect || short, LostHeld: l.LostHeld,
		Earlier: earlierEpochs(log, at.LastEpoch)}
}

// earlierEpochs returns the ends of a log's newest leader epochs before its last.
func earlierEpochs(log partition.History, last batch.Epoch) (all [decisions.EarlierEpochs]decisions.EpochEnd) {
	for i := range all {
		epoch, end, ok := log.EpochEnd(last - 1)
		if !ok || end <= log.StartOffset() || log.EpochBefore(end) != epoch {
			break
		}
		all[i], last = decisions.EpochEnd{Epoch: epoch, End: end}, epoch
	}
	return all
}
