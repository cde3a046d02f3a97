package partition

import (
	"fmt"
	"math"
	"slices"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// History is what a log can say of itself. engine.Log is one.
type History interface {
	StartOffset() batch.Offset
	FlushedEnd() batch.Offset
	EndOffset() batch.Offset
	EpochEnd(e batch.Epoch) (epoch batch.Epoch, end batch.Offset, ok bool)
}

// Position is where a follower is.
type Position struct {
	Broker int32
	Life   int64        // of its broker
	Epoch  batch.Epoch  // of the leader that it follows
	Last   batch.Epoch  // of its last record; NoEpoch: it has none
	End    batch.Offset // of what is on its disk
	Start  batch.Offset // of its log
	Full   bool         // it has no room for what follows
}

// Diverged says where a follower's log goes another way: what it has of Epoch beyond End, and of later epochs, it must cut off.
type Diverged struct {
	Epoch batch.Epoch
	End   batch.Offset
}

// Position is where a follower's log is, for its leader.
func (r *Role) Position(log History) Position {
	end := log.FlushedEnd()
	last := batch.NoEpoch
	if epoch, _, ok := log.EpochEnd(1<<31 - 1); ok && end > log.StartOffset() {
		last = epoch
	}
	return Position{Broker: r.Self, Epoch: r.Epoch, Last: last, End: end}
}

// Meet says whether a follower can go on where it is; if not, where its log goes another way than the leader's. Its errors are those that Kafka
// tells followers, in that order: ErrFencedEpoch, ErrUnknownEpoch (it knows more than this broker, or this broker does not know yet where the last
// epoch ends), ErrNotLeader, engine.ErrOffsetOutOfRange.
func (r *Role) Meet(log History, f Position) (*Diverged, error) {
	if err := r.CheckEpoch(f.Epoch); err != nil {
		return nil, err
	}
	if !r.Leads() {
		return nil, ErrNotLeader
	}
	if !slices.Contains(r.Brokers, f.Broker) {
		return nil, fmt.Errorf("%w: broker %d is no replica, as far as is known here", ErrUnknownEpoch, f.Broker)
	}
	// Records of the current epoch come from this leader, flushed or not. It may count an acknowledgement of them at any
	// moment, so it must never have them truncated.
	if own := f.Last == r.Epoch && f.End <= log.EndOffset(); !own && f.Last != batch.NoEpoch {
		wet := log.FlushedEnd() < log.EndOffset() // asked first: it may be over in a moment
		epoch, end, ok := log.EpochEnd(f.Last)
		if ok && (epoch < f.Last || end < f.End) {
			if newest, _, _ := log.EpochEnd(math.MaxInt32); wet && epoch == newest && epoch < r.Epoch {
				return nil, fmt.Errorf("%w: what this broker took over from the last leader is not on its disk yet", ErrUnknownEpoch)
			}
			return &Diverged{epoch, end}, nil
		}
	}
	// Who has nothing but what is gone here cannot be compared: it may have gone another way before.
	if start, end := log.StartOffset(), log.EndOffset(); f.End < start || f.End == start && f.Last != batch.NoEpoch || f.End > end {
		return nil, fmt.Errorf("%w: %d; the leader has [%d, %d)", engine.ErrOffsetOutOfRange, f.End, start, end)
	}
	return nil, nil
}

// Outrun says whether a follower's log must begin anew where its leader's starts, which has answered that it has nothing that follows. If it has grown beyond
// that start since it was asked about, it goes on: the leader may count what it has there, and have told producers so.
func Outrun(log History, start batch.Offset) bool {
	end := log.EndOffset()
	return end <= start || end == log.StartOffset()
}

// Keeps says whether anything can stay of a follower's log, which was compacted up to cleaned; else it must begin anew, where its leader's log starts. It
// must if they parted below that start: the leader does not know where. After an unclean election they may also part below the follower's start, or
// below cleaned. Then the leader has older records that have gone here, some for the sake of what is cut off now.
func (d Diverged) Keeps(log History, start, cleaned batch.Offset) bool {
	return d.End > start && d.End >= log.StartOffset() && d.Cut(log) >= cleaned
}

// Cut is where a follower's log must end now. The leader may know an older epoch only: then what is left is asked about again (KIP-279).
func (d Diverged) Cut(log History) batch.Offset {
	to := min(d.End, log.EndOffset())
	if _, end, ok := log.EpochEnd(d.Epoch); ok {
		to = min(to, end)
	}
	return max(to, log.StartOffset())
}

// CheckEpoch compares the leader epoch that somebody knows with the role's (KIP-320). NoEpoch is one who does not say. Errors: ErrFencedEpoch,
// ErrUnknownEpoch.
func (r *Role) CheckEpoch(theirs batch.Epoch) error {
	switch {
	case theirs == batch.NoEpoch || theirs == r.Epoch:
		return nil
	case theirs < r.Epoch:
		return fmt.Errorf("%w: the client is at %d, the leader at %d", ErrFencedEpoch, theirs, r.Epoch)
	default:
		return fmt.Errorf("%w: the client is at %d, the leader at %d", ErrUnknownEpoch, theirs, r.Epoch)
	}
}
