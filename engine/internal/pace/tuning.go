package pace

import "time"

// rates gives each task ofLoad times the rate of appends, and at least floor bytes per second. A task whose work grows
// with the appends has an ofLoad above the number of times that it handles each byte, so it keeps up with any load and
// recovers from a stall. The floor finishes a backlog beside a light load.
var rates = [Tasks]struct {
	floor, ofLoad float64
	shared        bool // several goroutines share a limit, and take turns
}{
	WriteBack:  {floor: 16 << 20, ofLoad: 1.25},
	Seal:       {floor: 64 << 20, ofLoad: 1.5},
	Delete:     {floor: 128 << 20, ofLoad: 1.25},
	Upload:     {floor: 512 << 20, ofLoad: 6},   // reads each byte three times
	ZeroFill:   {floor: 16 << 20},               // pauses under heavy load
	Compaction: {floor: 64 << 20, shared: true}, // the engine sets a limit for these two
	Scrub:      {floor: 16 << 20},
	Digest:     {floor: 128 << 20},
	Checkpoint: {floor: 16 << 20, ofLoad: 1.25},
}

const (
	// loadWindow is the time constant of the load's moving average.
	loadWindow = 500 * time.Millisecond
	// burstWindow replaces it for the write-back of unsynced logs. When a lasting load begins, about three seconds of it
	// accumulate, which are written back within half a minute.
	burstWindow = 5 * time.Second
	// A task is at least fast enough to do its backlog in backlogTime, so freeing a terabyte does not take hours.
	backlogTime = 5 * time.Minute
	// idleAfter is the time without appends after which tasks run at full speed.
	idleAfter = time.Second
	// slack is how early or late a piece may start without shifting the next. Go's timers are no finer on an idle CPU.
	slack = time.Millisecond
	// maxCredit is the most lost time that a task with a backlog makes up for, so a stall is followed by a short burst only.
	maxCredit = 10 * time.Millisecond
	// recheck is the longest sleep of a task without a limit. After it, a new limit, a shortage or the end of the
	// load takes effect.
	recheck = 100 * time.Millisecond
)
