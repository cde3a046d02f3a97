package recovery

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/logdir"
)

// Plan is what a start does with a data directory.
type Plan struct {
	Refusal error            // why the engine does not start; nothing else is valid then
	Logs    []*LogPlan       // by ID
	Ignored map[string]error // directories that belong to no log, and why
	Remains []logdir.Dir     // directories of dropped logs, which the engine deletes in the background; Apply adds to them

	// SetAside has the directories to which Apply has copied the ends of logs, by the logs' names.
	SetAside map[string]string

	commit.Recovered // End is where the commit log continues
	NextLog          uint64
	Clean            bool // the last shutdown was clean
	Killed           bool // only the process ended (running.go)

	o          Options
	refused    *Rule
	byID       map[uint64]*LogPlan
	checkpoint *commit.Checkpoint // nil in a new directory
	framesEnd  commit.LSN         // where the frames end; at most End
	unfinished []logdir.Dir       // logs whose creation was interrupted
}

// LogPlan is what a start does with one log.
type LogPlan struct {
	*Rule
	Facts   Facts
	State   commit.LogState // after the recovery
	Dir     string          // the name of the directory that has its files; "" if there is none
	Discard []Range         // in order
	Err     error           // why it is offline
	File    string          // the segment that Err concerns, or ""
	Suspect bool            // it may have lost acknowledged records, which only another replica can tell

	Unverified []Unverified // in order

	// from is the log's state in the checkpoint, and listed says whether the checkpoint has the log.
	from   commit.LogState
	listed bool
	// defect describes Facts.Defect.
	defect error
	// notEvicted is the reason why the page cache of the log's segments cannot be trusted, or nil.
	notEvicted error
	// unidentified means that only its name links Dir to the log.
	unidentified bool
	// Replay writes the frames' batches below replayTo to the segments. unplayed means that the frames have later
	// batches too, which are set aside.
	replayTo batch.Offset
	unplayed bool
	shifts   []shift
	tail     tail
	// sizes caches the sizes of segments as replay will leave them.
	sizes map[batch.Offset]int64
	// written lists the segments that replay writes to.
	written []batch.Offset
	// rolled holds the final range of each segment that the frames show to have rolled.
	rolled []Range
	// unsynced holds bytes that the log keeps, but that may be only in the page cache.
	unsynced []Range
}

// Range is the bytes [Lo, Hi) of a segment.
type Range struct {
	Segment batch.Offset
	Lo, Hi  int64
	Remove  bool // the file is deleted instead of truncated
}

// Log returns the plan for the log with an ID, or nil.
func (p *Plan) Log(id uint64) *LogPlan { return p.byID[id] }

// Replays reports whether recovery takes the batch that ends at next from the frame at an LSN.
func (p *Plan) Replays(l *LogPlan, at commit.LSN, next batch.Offset) bool {
	return at < p.framesEnd && !covered(&l.from, at, next) && next <= l.replayTo
}

// Overwrites reports whether replay writes to a segment, and from which byte on.
func (l *LogPlan) Overwrites(base batch.Offset) (from int64, ok bool) {
	if base == l.from.Segment {
		from = l.from.Position
	}
	return from, slices.Contains(l.written, base)
}

// RolledAt returns the final size of a segment that the frames show to have rolled. A segment that they have also trimmed
// away has none, because it may have kept its padding.
func (l *LogPlan) RolledAt(base batch.Offset) (size int64, ok bool) {
	i := slices.IndexFunc(l.rolled, func(r Range) bool { return r.Segment == base })
	if i < 0 {
		return 0, false
	}
	next := l.State.Segment
	if i+1 < len(l.rolled) {
		next = l.rolled[i+1].Segment
	}
	if next <= l.State.Start {
		return 0, false
	}
	return l.rolled[i].Hi, true
}

// Doubt describes what the log's files hold beyond the commit log, if a crash and a loss of acknowledged records can
// both have left it. Otherwise it returns "".
func (l *LogPlan) Doubt() string {
	switch {
	case l.Verdict == Adopt:
		return fmt.Sprintf("offsets [%d, %d) are intact and are kept, but the commit log does not list them: "+
			"either a crash interrupted their write, or the commit log has lost its end, possibly with records of other logs",
			l.tail.known.End, l.State.End)
	case l.doubt != "":
		return fmt.Sprintf("%d bytes after offset %d move to %s: %s", bytesOf(l.Discard), l.State.End, logdir.SetAsideDir, l.doubt)
	case l.Verdict == SetAside:
		return fmt.Sprintf("%d bytes after offset %d do not continue the log, and move to %s: "+
			"either a crash interrupted their write, or acknowledged records are corrupt", bytesOf(l.Discard), l.State.End, logdir.SetAsideDir)
	}
	return ""
}

// Damaged reports whether recovery sets bytes aside that no crash leaves.
func (l *LogPlan) Damaged() bool {
	return l.Verdict == SetAside && l.doubt == "" && l.Facts.Mode != Placing
}

// NeedsSalvage reports whether Salvage.CommitLog would lift the refusal, or bring a log back.
func (p *Plan) NeedsSalvage() bool {
	if p.refused != nil {
		return p.refused.remedy == salvageCommitLog
	}
	return slices.ContainsFunc(p.Logs, func(l *LogPlan) bool { return l.remedy == salvageCommitLog })
}

// decide turns the facts into verdicts. It does no I/O.
func (s *survey) decide() {
	if s.defect != NoDefect {
		s.refused = Decide(Facts{Defect: s.defect})
		s.Refusal = s.explain(s.refused, s.why, "")
		s.Logs = nil
		clear(s.byID)
		return
	}

	// unlisted means that a log has placed batches without a frame. That frame may have been flushed and then lost,
	// together with records of other logs.
	unlisted := false
	for _, l := range s.Logs {
		l.Facts.Marked = s.Marked
		l.Rule = Decide(l.Facts)
		unlisted = unlisted || (l.Verdict == Adopt && !s.Marked)
		s.applyVerdict(l)
		// A frame below a log's LSN counts as covered, so even after a loss no new frame may get such an LSN.
		s.End = max(s.End, commit.LSN(disk.PageUp(int64(l.State.LSN))))
	}
	s.End = max(s.End, firstLSN)

	// A log is suspect if it may have lost acknowledged records. Lost frames make every log suspect.
	framesLost := s.o.Salvage.CommitLog || (s.NeedsSalvage() && !s.Clean) || (s.Torn && !s.killExplainsTear()) ||
		(unlisted && !s.Killed)
	for _, l := range s.Logs {
		doubt := (l.State.Unlogged && !s.Clean) || (l.Verdict == SetAside && !s.Marked) || len(l.Unverified) > 0
		damaged := l.Damaged() || slices.ContainsFunc(l.Unverified, func(u Unverified) bool { return u.Damaged })
		l.Suspect = framesLost || l.suspect || damaged || (doubt && !s.Killed)
		// A kill alone loses nothing, and makes no log suspect.
		l.State.Unflushed = l.State.Unflushed || (l.State.Unlogged && !s.Clean && l.Suspect)
	}
}

// killExplainsTear reports whether the torn frame needs no corruption to explain it. A kill can separate a frame from the
// batches that it places, or one page from the next, but cannot tear a page.
func (s *survey) killExplainsTear() bool {
	return s.Killed && (s.placedTorn || s.TornBytes > disk.PageSize)
}

// applyVerdict derives a log's new state, and the bytes to discard, from its verdict. It changes only the plan.
func (s *survey) applyVerdict(l *LogPlan) {
	switch {
	case l.Verdict == Remove:
		if l.unidentified { // the directory may belong to a newer log of that name
			s.Ignored[l.Dir] = fmt.Errorf("it has the name of a dropped log, but no valid %s", logdir.MetaFile)
		}
		l.Discard = nil
		if l.unidentified || l.Dir != l.State.Name {
			l.Dir = ""
		}
		return
	case l.Verdict == Offline:
		// A later reboot must not turn the damage into a torn tail.
		l.State.Held = l.State.Held || (s.Killed && l.remedy == giveUp)
		l.Discard = nil
		l.Err = s.explain(l.Rule, l.finding(), l.State.Name)
		return
	}

	if l.adopts {
		l.State = l.tail.state
		l.unsynced = append(l.unsynced, l.tail.batches...)
		l.Discard = append(l.Discard, l.tail.rest...)
	} else {
		l.Discard = append(l.Discard, l.tail.all...)
	}

	// The commit log has a trim, but this unlogged log has lost the records up to it. It restarts empty at its
	// start.
	if x := &l.State; x.End < x.Start {
		x.End, x.Segment = x.Start, x.Start
		x.Position, x.Prefix = 0, 0
	}

	// List the unverified segments as awaiting their seals. The engine may shut down before it opens the log and
	// seals them, and the next start would then take them for damaged.
	for _, u := range l.Unverified {
		if !u.Damaged {
			l.State.Rolled = append(slices.Clip(l.State.Rolled), commit.Chain{Base: u.Segment})
		}
	}

	l.State.Cleaned = min(l.State.Cleaned, l.State.End)
	l.State.Truncating, l.State.Placing, l.State.Held = false, false, false
}

// finding describes what the survey has found wrong with a log.
func (l *LogPlan) finding() error {
	if l.defect != nil {
		return l.defect
	}
	t := &l.tail
	switch {
	case l.Facts.Mode == Unlogged && l.Facts.Sealed:
		return fmt.Errorf("the intact records of log %s end at offset %d, but the .seal of %s says that more were synced: a segment is missing or corrupt",
			l.State.Name, t.state.End, t.lastName())
	case l.Facts.Mode == Unlogged:
		return fmt.Errorf("the intact records of log %s end at offset %d, and %d bytes follow; no power was lost, so %s is corrupt",
			l.State.Name, t.state.End, bytesOf(t.rest), t.lastName())
	case l.remedy == salvageCommitLog:
		return fmt.Errorf("the commit log ends at offset %d of log %s, but its segments hold %d more bytes, with acknowledged records: its tail was lost or corrupted, possibly with records of other logs",
			t.known.End, l.State.Name, bytesOf(t.all))
	case l.Facts.Rest == Corrupt:
		return fmt.Errorf("the intact records of log %s end at offset %d, and %d bytes with further batches follow: %s is corrupt",
			l.State.Name, t.state.End, bytesOf(t.rest), t.lastName())
	}
	return fmt.Errorf("log %s has %d bytes after offset %d, where it ended at a clean shutdown", l.State.Name, bytesOf(t.all), t.known.End)
}

// explain returns the error for a refusal or an offline log.
func (s *survey) explain(r *Rule, finding error, log string) error {
	switch r.remedy {
	case salvageCommitLog:
		finding = fmt.Errorf("%w; continue with the intact records, and on a cluster member fetch the others again: `streambus log repair %s`", finding, s.o.Dir)
	case giveUp:
		finding = fmt.Errorf("%w; restore the file from a backup, or end the log at the damage: `streambus log repair --give-up %s %s`", finding, log, s.o.Dir)
	}
	if errors.Is(finding, fault.ErrCorrupt) {
		return finding
	}
	return fmt.Errorf("%w: %w", fault.ErrCorrupt, finding)
}

func bytesOf(ranges []Range) (n int64) {
	for _, r := range ranges {
		n += r.Hi - r.Lo
	}
	return n
}

// Step is one line of a printed plan.
type Step struct {
	Path    string // the directory or file that it concerns
	Case    string // the row of the Table
	Verdict Verdict
	What    string
}

// Steps describes the plan. It omits the logs that are kept as they are.
func (p *Plan) Steps() (steps []Step) {
	if p.refused != nil {
		return []Step{{p.o.Dir, p.refused.Case, Refuse, p.Refusal.Error()}}
	}
	for _, x := range p.Skipped {
		steps = append(steps, Step{x.File, Decide(Facts{Defect: BadCommitLog}).Case, Salvaged,
			fmt.Sprintf("%v; records that no segment holds are lost", x.Err)})
	}
	for _, l := range p.Logs {
		if l.Verdict != Keep || len(l.Unverified) > 0 {
			steps = append(steps, Step{p.o.file(l.State.Name), l.Case, l.Verdict, l.describe()})
		}
	}
	return steps
}

func (l *LogPlan) describe() string {
	var parts []string
	switch l.Verdict {
	case Remove:
		return l.defect.Error()
	case Offline:
		parts = append(parts, l.Err.Error())
	default:
		parts = append(parts, fmt.Sprintf("the log ends at offset %d, and the checkpoint has it up to %d", l.State.End, l.from.End))
	}
	if doubt := l.Doubt(); doubt != "" {
		parts = append(parts, doubt)
	}
	for _, x := range l.shifts {
		parts = append(parts, fmt.Sprintf("offsets [%d, %d) are lost", x.lost, x.from))
	}
	for _, r := range l.Discard {
		parts = append(parts, fmt.Sprintf("bytes [%d, %d) of segment %d are removed", r.Lo, r.Hi, r.Segment))
	}
	for _, u := range l.Unverified {
		parts = append(parts, u.String())
	}
	if l.unplayed {
		parts = append(parts, fmt.Sprintf("its batches in the commit log from offset %d on are copied to %s", l.replayTo, logdir.SetAsideDir))
	}
	return strings.Join(parts, "; ")
}
