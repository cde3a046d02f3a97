package replication

import (
	"cmp"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// Settings configure the fetches of a broker. All are required unless noted.
type Settings struct {
	Node           int32
	MaxWait        time.Duration // how long the leader may hold a fetch
	Backoff        time.Duration // the delay of a partition after an error
	MaxBytes       int           // the size limit of one response
	PartitionBytes int           // the size limit of one partition in a response
	Logger         *slog.Logger

	// Rate returns the replication throttle in bytes per second that applies to a partition outside the ISR. A negative
	// rate means unlimited.
	Rate func(decisions.Partition) int64
	// MoveRate is like Rate, for a partition that Rate does not limit. It applies only to the records that the leader
	// had when the copy began, so that a busy partition catches up. Nil means unlimited.
	MoveRate func(decisions.Partition) int64
	// Protects reports whether a follower must refuse to truncate committed records (decisions.Policy.ProtectsCommitted).
	// Nil means that none must.
	Protects func(decisions.Partition) bool
	// Object tells the controller about a leader that lacks such records. It must not block, and is called again after
	// each backoff.
	Object func(decisions.Objection)
}

// Shared is what the Cores of one broker have in common. They may use it concurrently.
type Shared struct {
	Settings
	LogChange func(message, partition, reason string, args ...any) // statelog.Logger.Change

	throttle Throttle
	moves    Throttle      // for MoveRate
	received atomic.Uint64 // bytes of record batches
}

// Replica is a follower's replica of a partition; partition.Follower documents the methods. It must be comparable. The
// methods of the last group may block for long, so a Core calls them only in a Realignment.
type Replica interface {
	Name() string
	Role() *partition.Role
	History() partition.History
	HighWatermark() batch.Offset
	Erased() (engine.Erased, bool)
	Err() error
	Blank() bool
	ReportConsumers() bool
	MayHold() bool
	Receipt() batch.Offset

	Receive(epoch batch.Epoch, batches []byte, buf partition.Buffer) error
	UpdateHighWatermark(epoch batch.Epoch, high, replicated batch.Offset)
	UpdateLogStart(epoch batch.Epoch, at batch.Offset)
	SetLeaderUnreadable(epoch batch.Epoch, unreadable bool) (changed bool)
	// AwaitFlush reports whether the log is still being flushed up to end. If so, the shell must call
	// Core.AcknowledgeFlushed when that is done.
	AwaitFlush(end batch.Offset) bool

	Truncate(epoch batch.Epoch, d partition.Diverged) error
	Restart(epoch batch.Epoch, at batch.Offset, producers []byte) error
	BeginInitialSync(epoch batch.Epoch) error
	Inherit(o engine.ErasedOffsets, from engine.ErasedSource) error
	MarkStale(required batch.Offset) error
}

// Core decides what a follower fetches from one leader in one Lane, and what it does with the responses. It has no
// clock, socket or goroutine, and is not safe for concurrent use. After every call, its shell runs the result of
// StartRealignments and calls Poll.
type Core struct {
	*Shared
	leader int32

	replicas   map[decisions.Partition]*replica
	ids        map[Replica]decisions.Partition // index into replicas: a failover removes thousands at once
	removed    []decisions.Partition           // partitions that the next fetch tells the leader to forget
	pending    []*replica                      // replicas that the next fetch names
	delayed    []*replica                      // replicas that are backing off or throttled
	flushing   []*replica                      // replicas with unflushed responses
	realigning realignments
	departures departures
	receipts   receipts

	inSession   bool      // a fetch was sent on the current connection
	inFlight    int       // fetches without a response
	answered    int       // fetches with a response, on all connections
	brokerEpoch int64     // this broker's epoch, as the fetches so far have carried it
	rateChecked time.Time // when throttled replicas last checked for a new rate
}

// replica is a partition that this broker replicates. A fetch names it once at the start, and again after the flush of
// each response.
type replica struct {
	Replica
	log             partition.History // Replica.History
	id              decisions.Partition
	delayedUntil    time.Time     // end of its backoff or throttle delay
	rate            int64         // the throttle rate behind that delay; negative if it is not throttled
	backlogEnd      batch.Offset  // the high watermark of the first response with records; 0 before that
	lastErr         error         // the error behind its backoff
	full            bool          // the last response failed for lack of disk space or file descriptors
	unreadableSince time.Time     // since when every response has been a storage error; zero otherwise
	notReadyBackoff time.Duration // the last backoff for errLeaderNotReady
	removed         bool
	start           batch.Offset // the log start offset last reported to the leader
	realign         func() error // a pending realignment, which suspends its fetches, or nil
	scheduled       bool         // realign is queued or running
	free            func()       // if not nil, called when the realignment of a removed replica ends

	firstFetch int          // the number of the first fetch that named it since it was last realigned or refused, or 0
	lastFetch  int          // the number of the last fetch that named it
	leaderHigh batch.Offset // the highest high watermark in a response

	pipelined   bool // the last response was appended, so the leader may keep its send position
	continuity  partition.Continuity
	unflushed   []unflushedResponse
	owesReceipt bool // it has appended records since its last receipt
	flushing    bool // it is in Core.flushing
}

// NewCore returns a Core without replicas.
func NewCore(s *Shared, leader int32) *Core {
	return &Core{Shared: s, leader: leader, replicas: map[decisions.Partition]*replica{}, departures: departures{},
		ids: map[Replica]decisions.Partition{}, realigning: realignments{running: map[Replica]*replica{}}}
}

// Len returns the number of replicas.
func (c *Core) Len() int { return len(c.replicas) }

// Behind counts the replicas that have not received all that the leader had committed at its last response.
func (c *Core) Behind() (n int) {
	for _, r := range c.replicas {
		// errLeaderNotReady does not count. A leader that has become ready sends nothing for an empty partition, so no
		// response would clear it. backOff resets firstFetch instead, and the next response ends that wait.
		failing := r.lastErr != nil && !errors.Is(r.lastErr, errLeaderNotReady)
		if r.firstFetch == 0 || r.firstFetch > c.answered || r.realign != nil || failing || r.log.EndOffset() < r.leaderHigh {
			n++
		}
	}
	return n
}

// Add starts fetching a partition.
func (c *Core) Add(p Replica, at decisions.Partition) {
	r := &replica{Replica: p, log: p.History(), id: at, rate: -1}
	c.replicas[at], c.ids[p] = r, at
	c.pending = append(c.pending, r)
}

// Remove stops fetching a partition. If a realignment is still running, it returns false, and Realigned calls free
// unless that is nil.
func (c *Core) Remove(p Replica, free func()) bool {
	at := c.ids[p]
	delete(c.ids, p)
	if r := c.replicas[at]; r != nil && r.Replica == p {
		delete(c.replicas, at)
		r.removed = true
		c.removed = append(c.removed, at)
		if c.inSession {
			c.departures[at] = c.nextFetch()
		}
	}
	r := c.realigning.running[p]
	if r != nil {
		r.free = free
	}
	return r == nil
}

// Disconnected reports that the connection is closed. The next fetch starts a new fetch session.
func (c *Core) Disconnected() {
	c.inSession, c.inFlight = false, 0
	clear(c.departures)
	c.refetchAll()
}

// Idle reports that no fetch awaits a response.
func (c *Core) Idle() bool { return c.inFlight == 0 }

// nextFetch returns the number of the next fetch. Fetches are numbered from 1 and answered in order, so fetch n has its
// response once c.answered is at least n.
func (c *Core) nextFetch() int { return c.answered + c.inFlight + 1 }

// refetchAll includes all replicas in the next fetch, as probes.
func (c *Core) refetchAll() {
	c.pending, c.flushing = c.pending[:0], c.flushing[:0]
	c.delayed = slices.DeleteFunc(c.delayed, func(r *replica) bool { return r.realign == nil })
	// Sorting makes the request deterministic, and groups the partitions of each topic in it.
	for _, id := range slices.SortedFunc(maps.Keys(c.replicas), decisions.Partition.Compare) {
		r := c.replicas[id]
		r.pipelined = false
		r.unflushed = nil
		r.lastFetch = 0
		r.flushing = false
		if r.realign == nil {
			c.pending = append(c.pending, r)
		}
	}
}

// maxInFlight limits the outstanding fetches. Later ones carry acknowledgements while earlier ones wait for records.
// The leader completes the first when the last arrives, so an acknowledgement can always be sent.
const maxInFlight = 3

// Poll reports whether a fetch is due: there is something new to report, or none is outstanding. wait is the time until
// the next delay ends. brokerEpoch is this broker's.
func (c *Core) Poll(now time.Time, brokerEpoch int64) (due bool, wait time.Duration) {
	wait = c.releaseDelayed(now)
	// The leader ignores positions with an older broker epoch, so all of them must be sent again.
	if brokerEpoch != c.brokerEpoch {
		c.brokerEpoch = brokerEpoch
		c.refetchAll()
	}
	c.deferUnflushed(now)
	wait = min(wait, c.scheduleReceipts(now))

	// Keep one fetch waiting at the leader, unless every replica is delayed. A departure needs a response too.
	if c.inFlight == 0 {
		return (len(c.replicas) > 0 && len(c.replicas) != len(c.delayed)) || len(c.departures) > 0, wait
	}
	return c.inFlight < maxInFlight && (len(c.pending) > 0 || len(c.removed) > 0), wait
}

// Request builds an incremental fetch of the pending replicas, which the caller must send.
func (c *Core) Request(now time.Time) *wire.FetchRequest {
	req := &wire.FetchRequest{
		ReplicaID: c.Node, ReplicaEpoch: c.brokerEpoch, MaxWaitMs: int32(c.MaxWait.Milliseconds()),
		MinBytes: 1, MaxBytes: int32(c.MaxBytes), SessionEpoch: 1,
	}
	// Session epoch 0 tells the leader that this is the first fetch on the connection.
	if !c.inSession {
		req.SessionEpoch = 0
		c.inSession = true
	}
	c.inFlight++

	// Poll has done this already, but a partition may have been added while the shell connected.
	c.deferUnflushed(now)

	// The fetch offset of each partition is its flushed end, which the leader takes as an acknowledgement (F1).
	for _, r := range c.pending {
		if r.removed || r.realign != nil || r.lastFetch == c.answered+c.inFlight {
			continue
		}
		r.lastFetch = c.answered + c.inFlight
		pos := r.Role().Position(r.log)
		r.start = r.log.StartOffset()
		r.firstFetch = cmp.Or(r.firstFetch, r.lastFetch)
		if n := len(req.Topics); n == 0 || req.Topics[n-1].TopicID != wire.UUID(r.id.Topic) {
			req.Topics = append(req.Topics, wire.FetchRequestTopic{TopicID: wire.UUID(r.id.Topic)})
		}
		last := &req.Topics[len(req.Topics)-1]
		last.Partitions = append(last.Partitions, wire.FetchRequestPartition{
			PartitionIndex: r.id.Index, CurrentLeaderEpoch: int32(pos.Epoch), FetchOffset: int64(pos.End),
			LastFetchedEpoch:  int32(pos.LastEpoch),
			PartitionMaxBytes: int32(c.maxBytes(r)), LogStartOffset: int64(r.start), WindowBytes: int32(c.window(r)),
			HasConsumers: r.ReportConsumers(), HeldOffset: int64(c.receiptOf(r, pos.End)),
		})
	}

	for _, at := range c.removed {
		req.ForgottenTopics = append(req.ForgottenTopics, wire.FetchRequestForgottenTopic{TopicID: wire.UUID(at.Topic),
			Partitions: []int32{at.Index}})
	}

	clear(c.pending)
	c.pending, c.removed = c.pending[:0], nil
	return req
}

// releaseDelayed resumes the replicas whose delay has ended, and returns the time until the next one ends.
func (c *Core) releaseDelayed(now time.Time) (next time.Duration) {
	next = time.Hour
	checkRates := now.Sub(c.rateChecked) >= rateCheckInterval
	if checkRates {
		c.rateChecked = now
	}

	c.delayed = slices.DeleteFunc(c.delayed, func(r *replica) bool {
		left := r.delayedUntil.Sub(now)
		if r.rate >= 0 && left > 0 {
			// A throttle delay may be long, so it ends early if the rate has changed.
			left = min(left, rateCheckInterval)
			if checkRates && c.rate(r) != r.rate {
				left = 0
			}
		}
		if left > 0 && !r.removed {
			next = min(next, left)
			return false
		}

		r.delayedUntil = time.Time{}
		r.rate = -1
		switch {
		case r.scheduled:
			// The delay began before the realignment, which must not run twice (F6).
		case r.realign != nil:
			c.scheduleRealignment(r, r.realign)
		default:
			c.pending = append(c.pending, r)
		}
		return true
	})
	return next
}

// deferUnflushed holds back the partitions that are to fetch without a window, until their logs are flushed. The leader
// responds from the fetch offset and compares the logs only up to there, so an unflushed tail from an older epoch would
// escape the divergence check.
func (c *Core) deferUnflushed(now time.Time) {
	c.pending = slices.DeleteFunc(c.pending, func(r *replica) bool {
		if r.removed || r.realign != nil || c.window(r) > 0 || r.Err() != nil {
			return false
		}
		end := r.log.EndOffset()
		if !r.AwaitFlush(end) {
			return false
		}
		r.unflushed = r.unflushed[:0]
		c.awaitFlush(r, end, now)
		return true
	})
}

// awaitFlush schedules an acknowledgement for when the log is flushed up to end.
func (c *Core) awaitFlush(r *replica, end batch.Offset, now time.Time) {
	r.unflushed = append(r.unflushed, unflushedResponse{end, now})
	if !r.flushing {
		r.flushing = true
		c.flushing = append(c.flushing, r)
	}
}

// AcknowledgeFlushed schedules a fetch for the partitions that have flushed at least one whole response.
func (c *Core) AcknowledgeFlushed(now time.Time) {
	c.receipts.oldest = time.Time{}
	c.flushing = slices.DeleteFunc(c.flushing, func(r *replica) bool {
		// Count the responses that are flushed. AwaitFlush asks for a wake-up at the first one that is not.
		n := 0
		for n < len(r.unflushed) && !r.removed && !r.AwaitFlush(r.unflushed[n].end) {
			c.receipts.noteFlush(r.unflushed[n], now)
			n++
		}

		switch {
		case n == 0:
		case now.Before(r.delayedUntil):
			// The replica is throttled, so its acknowledgement waits for the end of its delay.
			c.delayed = append(c.delayed, r)
		default:
			c.pending = append(c.pending, r)
		}

		r.unflushed = slices.Delete(r.unflushed, 0, n)
		r.flushing = len(r.unflushed) > 0 && !r.removed
		if r.flushing {
			c.receipts.noteUnflushed(r.unflushed[0])
		}
		return !r.flushing
	})
}
