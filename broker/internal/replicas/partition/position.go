package partition

import (
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// History is the view of a log that divergence checks need. engine.Log implements it.
type History interface {
	StartOffset() batch.Offset
	FlushedEnd() batch.Offset
	EndOffset() batch.Offset
	EpochEnd(e batch.Epoch) (epoch batch.Epoch, end batch.Offset, ok bool)
	EpochBefore(end batch.Offset) batch.Epoch
}

// Position is a follower's fetch position.
type Position struct {
	Broker      int32
	BrokerEpoch int64
	Epoch       batch.Epoch  // leader epoch in which it follows
	LastEpoch   batch.Epoch  // leader epoch of its last record, or NoEpoch if the log is empty
	End         batch.Offset // its flushed end
	Held        batch.Offset // its receipt: the end of what it holds in memory, or 0
	Start       batch.Offset // its log start offset
	Full        bool         // it is out of disk space
}

// Diverged tells a follower where to truncate (Kafka: diverging epoch). Epoch is the leader's largest epoch up to the
// follower's last, and End is its end offset on the leader.
type Diverged struct {
	Epoch batch.Epoch
	End   batch.Offset
}

// Position returns the fetch position of a follower with this role and log.
func (r *Role) Position(log History) Position {
	end := log.FlushedEnd()
	last := batch.NoEpoch
	if end > log.StartOffset() {
		last = log.EpochBefore(end)
	}
	return Position{Broker: r.Self, Epoch: r.Epoch, LastEpoch: last, End: end}
}

// ValidateFetch checks that a follower can continue from its position. If its log diverges from the leader's, it
// returns where. The errors are in Kafka's order: ErrFencedEpoch, ErrUnknownEpoch (the follower has newer metadata),
// ErrNotLeader, engine.ErrOffsetOutOfRange.
func (r *Role) ValidateFetch(log History, f Position) (*Diverged, error) {
	if err := r.CheckEpoch(f.Epoch); err != nil {
		return nil, err
	}
	if !r.Leads() {
		return nil, ErrNotLeader
	}
	if !slices.Contains(r.Replicas, f.Broker) {
		return nil, fmt.Errorf("%w: broker %d is not a replica in this broker's metadata", ErrUnknownEpoch, f.Broker)
	}

	// Check for a divergence, except in records of the current epoch. Those come from this leader, flushed or not. It
	// may count an acknowledgement of them at any moment, so it must never have them truncated.
	if own := f.LastEpoch == r.Epoch && f.End <= log.EndOffset(); !own && f.LastEpoch != batch.NoEpoch {
		epoch, end, ok := log.EpochEnd(f.LastEpoch)
		if ok && (epoch < f.LastEpoch || end < f.End) {
			return &Diverged{epoch, end}, nil
		}
	}

	// The fetch offset must be within the leader's log. A follower whose records all lie below the leader's log start
	// cannot be compared, and may have diverged. One that sends a receipt has been compared already, and the leader may
	// have deleted committed records that it is still flushing.
	start, end := log.StartOffset(), log.EndOffset()
	below := f.End < start || (f.End == start && f.LastEpoch != batch.NoEpoch)
	if f.Held > 0 {
		below = f.Held < start
	}
	if below || max(f.End, f.Held) > end {
		return nil, fmt.Errorf("%w: fetch offset %d, leader's log [%d, %d)", engine.ErrOffsetOutOfRange, f.End, start, end)
	}
	return nil, nil
}

// Fetched returns the event for a position that the leader's role and log have validated.
func (f Position) Fetched(r *Role, log History, eligible EligibleFunc, now time.Time) Fetched {
	return Fetched{Epoch: r.Epoch, Broker: f.Broker, BrokerEpoch: f.BrokerEpoch, End: f.End, Held: f.Held, Start: f.Start,
		HasDeleted: f.Start < log.StartOffset(), Full: f.Full, Eligible: eligible, Now: now}
}

// MustRestart reports whether a follower that got an out-of-range error must restart its log at the leader's log start
// offset. If its log has grown past that offset since the fetch, it must not: the leader may have counted those records
// and acknowledged them to producers.
func MustRestart(log History, start batch.Offset) bool {
	end := log.EndOffset()
	return end <= start || end == log.StartOffset()
}

// CanTruncate reports whether truncation can repair a follower's log that is compacted up to cleaned. start is the
// leader's log start offset. Truncation cannot help if the logs diverge below start, because the leader cannot tell
// where. After an unclean election they may also diverge below the follower's log start or below cleaned. The leader
// then has older records that the follower has deleted, some in favor of records that it must now truncate.
func (d Diverged) CanTruncate(log History, start, cleaned batch.Offset) bool {
	return d.End > start && d.End >= log.StartOffset() && d.TruncationOffset(log) >= cleaned
}

// TruncationOffset returns the follower's new log end offset. If the leader knows only an older epoch, the next fetch
// checks the remaining log again (KIP-279).
func (d Diverged) TruncationOffset(log History) batch.Offset {
	to := min(d.End, log.EndOffset())
	if _, end, ok := log.EpochEnd(d.Epoch); ok {
		to = min(to, end)
	}
	return max(to, log.StartOffset())
}

// CheckEpoch compares a client's leader epoch with the role's (KIP-320). NoEpoch skips the check. Errors:
// ErrFencedEpoch, ErrUnknownEpoch.
func (r *Role) CheckEpoch(epoch batch.Epoch) error {
	switch {
	case epoch == batch.NoEpoch || epoch == r.Epoch:
		return nil
	case epoch < r.Epoch:
		return fmt.Errorf("%w: request has epoch %d, current epoch is %d", ErrFencedEpoch, epoch, r.Epoch)
	default:
		return fmt.Errorf("%w: request has epoch %d, current epoch is %d", ErrUnknownEpoch, epoch, r.Epoch)
	}
}
