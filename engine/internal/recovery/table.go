package recovery

import "github.com/streambus/streambus/engine/internal/commit"

// Facts is what a survey has found out about one log and the files that all logs share.
type Facts struct {
	Defect Defect
	Mode   Mode
	Frames bool // the commit log holds batches of the log that the checkpoint does not cover

	// The segments may hold more than the checkpoint and the commit log know of: first intact batches, then a rest.
	Batches  bool
	Exact    bool // the batches skip no offset, and no intact frame shows that their group is incomplete
	Rest     Rest
	Nonzero  bool // the rest holds more than zeros
	OneFrame bool // together they are no more than one frame can place: up to commit.MaxPlaced, in one unsealed segment
	Sealed   bool // a seal proves that the place where the intact records end was synced, and that the log continued

	Marked   bool // the commit log ends in a mark, so nothing later was acknowledged
	Killed   bool // only the process ended, so unsynced writes have survived
	Accepted bool // the operator accepts a loss (Salvage)
}

// Defect is what is wrong with the files that the checkpoint and the commit log refer to.
type Defect uint8

// The defects. Those from BadCheckpoint on concern the whole data directory.
const (
	NoDefect      Defect = iota
	Dropped              // the commit log drops the log, so its files no longer matter
	NoDirectory          // the directory is missing, renamed, or has no valid log.meta
	MissingBytes         // bytes that were durable are missing or unreadable
	Unknown              // the log has records, but is in neither the checkpoint nor the commit log
	Discontinuous        // a frame does not continue the log
	BadCheckpoint        // the checkpoint is missing or corrupt
	AmbiguousID          // two directories claim an ID that the checkpoint does not list
	BadCommitLog         // a flushed frame, or a file that holds some, is corrupt or missing
)

// Mode says what the engine may have written after a log's known end.
type Mode uint8

// The modes.
const (
	Closed     Mode = iota // nothing: the engine shut down cleanly
	Logged                 // no batch: a segment is written only after the commit log is flushed
	Placing                // padding, and the batches that one torn frame places
	Unlogged               // any number of batches, because they bypass the commit log
	Truncating             // the records that a truncation has removed from the log, but not yet from its files
)

// ModeOf decodes the flags of a log's checkpoint entry. clean means that nothing was written since a clean shutdown.
func ModeOf(s commit.LogState, clean bool) Mode {
	switch {
	case s.Truncating:
		return Truncating
	case s.Unlogged:
		return Unlogged
	case s.Placing:
		return Placing
	case clean:
		return Closed
	}
	return Logged
}

// Rest is what follows a log's intact batches.
type Rest uint8

// The kinds of rest, in order of severity.
const (
	NoRest        Rest = iota
	Partial            // padding, or a batch that the end of the file cuts off
	Invalid            // any other bytes
	Corrupt            // the next batch is whole but has a wrong checksum or header, or intact batches follow invalid bytes
	LaterSegments      // segments that are not empty and do not continue the log
)

// Verdict is what recovery does with a log.
type Verdict string

// The verdicts. All but the last three open the log, and all but Refuse and Remove replay its frames.
const (
	Keep     Verdict = "keep"
	Replay   Verdict = "replay"
	Discard  Verdict = "discard"   // remove what follows the log's end
	SetAside Verdict = "set aside" // likewise, but copy it to logdir.SetAsideDir first
	Adopt    Verdict = "adopt"     // keep the intact batches that no frame lists; discard the rest or set it aside
	Salvaged Verdict = "salvage"   // keep all intact batches, and set the rest aside
	Remove   Verdict = "remove"
	Offline  Verdict = "offline"
	Refuse   Verdict = "refuse"
)

// Rule is one row of the Table.
type Rule struct {
	Case    string
	Verdict Verdict
	When    string // as engine/FORMAT.md shows it

	adopts  bool // the intact batches after the known end become part of the log
	suspect bool // the log may have lost acknowledged records
	// doubt, for a rule that sets bytes aside although a crash can leave them, names both possible causes.
	doubt   string
	remedy  remedy
	applies func(Facts) bool
}

// remedy is what an operator can do about a rule besides restoring a backup.
type remedy uint8

const (
	ofDefect remedy = iota // the description of the defect names it
	salvageCommitLog
	giveUp
)

// Table is all rules of recovery. The first row that applies decides.
var Table = []Rule{
	{Case: "A", Verdict: Refuse, When: "The checkpoint is missing or corrupt, or two directories claim the ID of a new log",
		applies: func(f Facts) bool { return f.Defect == BadCheckpoint || f.Defect == AmbiguousID }},
	{Case: "B", Verdict: Refuse, When: "A flushed frame or a file of the commit log is corrupt or missing", remedy: salvageCommitLog,
		applies: func(f Facts) bool { return f.Defect == BadCommitLog }},
	{Case: "C", Verdict: Remove, When: "The commit log drops the log",
		applies: func(f Facts) bool { return f.Defect == Dropped }},
	{Case: "D", Verdict: Offline, When: "The log's directory, its identity or bytes that were durable are missing",
		applies: func(f Facts) bool { return f.Defect == NoDirectory || f.Defect == MissingBytes }},
	{Case: "E", Verdict: Offline, When: "A frame does not continue the log, or nothing accounts for its directory",
		applies: func(f Facts) bool { return f.Defect != NoDefect && !f.Accepted }},
	{Case: "F", Verdict: SetAside, When: "A truncation was interrupted",
		doubt:   "either a crash interrupted their truncation, or they were appended after it and the commit log has lost its end",
		applies: func(f Facts) bool { return f.Mode == Truncating && f.excess() }},
	{Case: "G", Verdict: Salvaged, When: "`log repair` salvages the log, and it has damaged bytes or has lost frames",
		adopts: true, suspect: true,
		applies: func(f Facts) bool {
			return f.Accepted && (f.Defect != NoDefect || f.Rest != NoRest || f.Batches || f.Sealed)
		}},
	{Case: "H", Verdict: Offline, When: "The intact records of an unlogged log end in a sealed segment", suspect: true, remedy: giveUp,
		applies: func(f Facts) bool { return f.Mode == Unlogged && f.Sealed }},
	{Case: "I", Verdict: Offline, When: "An unlogged log has an invalid batch or a gap, although only the process ended",
		suspect: true, remedy: giveUp,
		applies: func(f Facts) bool { return f.Mode == Unlogged && f.Killed && f.Rest >= Invalid }},
	{Case: "J", Verdict: Discard, When: "Something follows the intact batches of an unlogged log", adopts: true,
		applies: func(f Facts) bool { return f.Mode == Unlogged && f.Rest != NoRest }},
	{Case: "K", Verdict: Replay, When: "Only intact batches follow the end of an unlogged log", adopts: true,
		applies: func(f Facts) bool { return f.Mode == Unlogged && f.Batches }},
	{Case: "L", Verdict: Offline, When: "More follows the end of the log than a torn frame leaves: the commit log has lost its end",
		suspect: true, remedy: salvageCommitLog,
		applies: func(f Facts) bool { return f.excess() && !f.fitsTornFrame() }},
	{Case: "M", Verdict: Offline, When: "Bytes follow the end of the log after a clean shutdown, or corrupt batches that no torn frame has placed",
		remedy:  giveUp,
		applies: func(f Facts) bool { return (f.Mode == Closed && f.excess()) || (f.Mode == Logged && f.Rest == Corrupt) }},
	{Case: "N", Verdict: Adopt, When: "Placed batches that no frame lists continue the log exactly", adopts: true,
		applies: func(f Facts) bool { return f.Batches && f.Exact }},
	{Case: "O", Verdict: SetAside, When: "More than zeros follows the end of the log, and may have been acknowledged",
		applies: func(f Facts) bool { return (f.Batches && !f.unacknowledged()) || f.restMatters() }},
	{Case: "P", Verdict: Discard, When: "Zeros or an unacknowledged write follow the end of the log",
		applies: Facts.excess},
	{Case: "Q", Verdict: Replay, When: "The commit log continues the log",
		applies: func(f Facts) bool { return f.Frames }},
	{Case: "R", Verdict: Keep, When: "The log ends where the checkpoint says",
		applies: func(Facts) bool { return true }},
}

// excess reports whether the segments hold anything after the known end.
func (f Facts) excess() bool { return f.Batches || f.Rest != NoRest }

// unacknowledged reports whether the excess is certainly a placed write whose group was never flushed.
func (f Facts) unacknowledged() bool { return f.Mode == Placing && f.Marked }

// restMatters reports whether the rest may be what is left of acknowledged records.
func (f Facts) restMatters() bool { return f.Rest != NoRest && f.Nonzero && !f.unacknowledged() }

// copies reports whether the bytes that the rule removes go to logdir.SetAsideDir first.
func (r *Rule) copies(f Facts) bool {
	return r.Verdict == SetAside || r.Verdict == Salvaged || (r.Verdict == Adopt && f.restMatters())
}

// fitsTornFrame reports whether a crash during one group commit explains the excess. Such a group seals nothing, and
// leaves intact batches only where it places them.
func (f Facts) fitsTornFrame() bool {
	if f.Sealed || f.Rest == LaterSegments {
		return false
	}
	return !f.Batches || (f.Mode == Placing && f.OneFrame)
}

// Decide returns the row of the Table for the facts.
func Decide(f Facts) *Rule {
	i := 0
	for !Table[i].applies(f) {
		i++
	}
	return &Table[i]
}
