// Package pace spreads a disk's background I/O evenly over time. A flush waits for whatever the disk has queued, so the
// same work costs producers a fraction of a millisecond in small pieces, and hundreds of milliseconds in one burst.
// At 100 MB/s on 600 partitions, the p99 is ten times as high without it.
//
// Each Task calls Wait before each piece. Its rate follows the rate of appends (tuning.go), so that it keeps up with any
// load. The engine scales that rate by the task's Share. Pacing stops while nothing is appended, and while the task is
// urgent: disk space is short, or a caller waits for it. A configured limit always holds.
//
// The package does no I/O, and does not choose the size of a piece.
package pace

import (
	"math"
	"time"

	"github.com/streambus/streambus/engine/internal/lock"
)

// Task is a kind of background I/O. All goroutines of one Task share its rate.
type Task int

// The tasks.
const (
	WriteBack Task = iota // writing the dirty pages of segments
	Seal                  // reading rolled segments
	Delete                // freeing the blocks of deleted segments
	Upload                // reading segments for tiered storage
	ZeroFill              // preparing commit-log files
	Compaction
	Scrub      // also reading for background digests
	Digest     // reading for digests that a caller waits for
	Checkpoint // syncs and snapshots
	Tasks      // the number of tasks
)

func (t Task) String() string {
	return [Tasks]string{"write_back", "seal", "delete", "upload", "zero_fill", "compaction", "scrub", "digest", "checkpoint"}[t]
}

// Share adjusts a task's rate.
type Share struct {
	// Factor scales the rate. 0 stops the task.
	Factor float64
	// Floor is the lowest rate before that scaling, in bytes per second.
	Floor float64
}

// Usual leaves a task's rate as it is, and Urgent lets the task run at full speed.
var Usual, Urgent = Share{Factor: 1}, Share{Factor: math.Inf(1)}

// IsUrgent reports whether the task runs at full speed.
func (s Share) IsUrgent() bool { return math.IsInf(s.Factor, 1) }

// Totals is what a Task has done since New.
type Totals struct {
	Bytes   int64
	Urgent  int64         // the part of Bytes that was not paced, because the task was urgent
	Delayed time.Duration // sum of the sleeps
}

// Pacer is safe for concurrent use. Its lock is a leaf.
type Pacer struct {
	began   time.Time
	share   func(Task) Share
	stopped <-chan struct{}
	// Each channel of turns holds a value while one goroutine of that task waits for the schedule. The task's other
	// goroutines queue on the channel in order. A task's timer belongs to the goroutine whose turn it is.
	turns  [Tasks]chan struct{}
	timers [Tasks]*time.Timer

	mu       lock.Mutex
	schedule schedule
	totals   [Tasks]Totals
}

// New returns a Pacer. Wait calls share with no lock held. Closing stopped ends all waits.
func New(share func(Task) Share, stopped <-chan struct{}) *Pacer {
	p := &Pacer{began: time.Now(), share: share, stopped: stopped}
	for t := range p.turns {
		p.turns[t] = make(chan struct{}, 1)
		p.timers[t] = time.NewTimer(time.Hour)
		p.timers[t].Stop()
	}
	return p
}

// Appends describes the bytes of a group commit.
type Appends struct {
	Bytes int64
	// Placed is the part of Bytes that is on the disk already, and needs no write-back.
	Placed int64
	// Unsynced is the part of Bytes in logs that only checkpoints and seals sync.
	Unsynced int64
}

// Appended adds what clients have appended to the load.
func (p *Pacer) Appended(a Appends) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.schedule.note(a, time.Since(p.began))
}

// Load returns the recent rate of appends, in bytes per second.
func (p *Pacer) Load() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return int64(p.schedule.loadAt(time.Since(p.began)))
}

// SetLimit fixes a task's rate, whatever the load and the urgency.
func (p *Pacer) SetLimit(t Task, bytesPerSecond int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.schedule.tasks[t].limit = bytesPerSecond
}

// AddBacklog notes n bytes of work that is queued for a task, or with a negative n, that it is done.
func (p *Pacer) AddBacklog(t Task, n int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.schedule.addBacklog(t, n, time.Since(p.began))
}

// Totals returns the totals of every task.
func (p *Pacer) Totals() [Tasks]Totals {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.totals
}

// Wait returns true when the task may do n bytes of I/O, or false as soon as the Pacer is stopped or canceled is closed.
// canceled may be nil. The caller must hold no mutex.
func (p *Pacer) Wait(t Task, n int64, canceled <-chan struct{}) bool {
	for {
		p.mu.Lock()
		part := p.schedule.turn(t, n)
		p.mu.Unlock()
		if !p.takeTurn(t, part, canceled) {
			return false
		}
		n -= part
		if n == 0 {
			return true
		}
	}
}

// takeTurn waits for the task's turn, and then until the schedule admits n bytes. It returns false if the wait is
// ended.
func (p *Pacer) takeTurn(t Task, n int64, canceled <-chan struct{}) bool {
	// A select chooses at random among its ready cases, so check for cancellation before competing for the turn.
	select {
	case <-p.stopped:
		return false
	case <-canceled:
		return false
	default:
	}

	select {
	case p.turns[t] <- struct{}{}:
		defer func() { <-p.turns[t] }()
	case <-p.stopped:
		return false
	case <-canceled:
		return false
	}

	// Ask again after each sleep, because the load and the share may have changed.
	for slept := time.Duration(0); ; {
		wait := p.admit(t, n, p.share(t), slept)
		if wait == 0 {
			return true
		}
		p.timers[t].Reset(wait)
		select {
		case <-p.timers[t].C:
			slept = wait
		case <-p.stopped:
			return false
		case <-canceled:
			return false
		}
	}
}

// admit is schedule.admit under the lock. It also updates the task's totals.
func (p *Pacer) admit(t Task, n int64, share Share, slept time.Duration) (wait time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	total := &p.totals[t]
	total.Delayed += slept

	// An urgent piece counts as such only if it would have had to wait.
	now, urgent := time.Since(p.began), share.IsUrgent()
	if urgent {
		share = Usual
	}
	wait = p.schedule.admit(t, n, now, share)
	if wait > 0 && urgent {
		wait = p.schedule.admit(t, n, now, Urgent)
		if wait == 0 {
			total.Urgent += n
		}
	}
	if wait == 0 {
		total.Bytes += n
	}
	return wait
}
