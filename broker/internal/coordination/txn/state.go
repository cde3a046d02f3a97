package txn

import (
	"cmp"
	"slices"
	"strings"

	"github.com/streambus/streambus/engine/batch"
)

// State is the state of a transactional ID. The values are stored in Kafka's record format and are frozen.
type State int8

// The states have Kafka's names. Two are never written: Dead follows a tombstone, and PrepareEpochFence, Kafka's name
// for a fencing write in flight, is here part of the transition to PrepareAbort.
const (
	Empty             State = 0
	Ongoing           State = 1
	PrepareCommit     State = 2
	PrepareAbort      State = 3
	CompleteCommit    State = 4
	CompleteAbort     State = 5
	Dead              State = 6
	PrepareEpochFence State = 7
)

var stateNames = [...]string{"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort",
	"Dead", "PrepareEpochFence"}

func (s State) String() string { return stateNames[s] }

// ParseState returns the state with the name that ListTransactions uses.
func ParseState(name string) (s State, ok bool) {
	i := slices.Index(stateNames[:], name)
	return State(i), i >= 0
}

// prepared reports whether the outcome is decided and the markers are being written.
func (s State) prepared() bool { return s == PrepareCommit || s == PrepareAbort }

// Producer epochs. MaxEpoch is never issued, so one epoch is always left to fence a client with.
const (
	NoEpoch   batch.ProducerEpoch = -1
	MaxEpoch  batch.ProducerEpoch = 1<<15 - 1
	lastEpoch                     = MaxEpoch - 1 // the highest epoch issued to a client
)

// exhausted reports whether a producer ID has no epoch left to issue.
func exhausted(e batch.ProducerEpoch) bool { return e >= lastEpoch }

// TopicPartition identifies a partition in a transaction.
type TopicPartition struct {
	Topic     string
	Partition int32
}

func compare(a, b TopicPartition) int {
	return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// Producer is a producer ID and epoch.
type Producer struct {
	ID    batch.ProducerID
	Epoch batch.ProducerEpoch
}

// None is the Producer in a failed response, or in the request of a client that has no producer ID yet.
var None = Producer{batch.NoProducerID, NoEpoch}

// NoTime is an unset timestamp.
const NoTime int64 = -1

// Meta is the state of one transactional ID, as stored in its latest record. It is immutable.
type Meta struct {
	Producer
	LastEpoch  batch.ProducerEpoch // the previous epoch, if a retry may still carry it
	PreviousID batch.ProducerID    // the producer ID before the latest transition
	NextID     batch.ProducerID    // in a Prepare state with exhausted epochs, the client's next producer ID
	TimeoutMs  int32
	State      State
	Version    int16            // the transaction protocol that the client last used; 2 is KIP-890 part 2
	Partitions []TopicPartition // sorted and unique; shared, so read-only
	UpdatedMs  int64            // Unix time
	StartedMs  int64            // Unix time; NoTime before the first transaction
}

// clientProducer returns the producer ID and epoch that the client uses after its EndTxn response.
func (m *Meta) clientProducer() Producer {
	if m.NextID != batch.NoProducerID {
		return Producer{m.NextID, 0}
	}
	return m.Producer
}

// epochBeforeBump returns the epoch before a V2 transaction's end bumped it, and NoEpoch in any other state. Records of
// older releases lack LastEpoch, and a client may retry with that epoch against the next coordinator.
func (m *Meta) epochBeforeBump() batch.ProducerEpoch {
	switch {
	case m.Version < 2 || !m.State.prepared() && !completed(m.State):
		return NoEpoch
	case m.Epoch == 0 && m.PreviousID != m.ID: // the previous producer ID's epochs were exhausted
		return lastEpoch
	}
	return m.Epoch - 1
}

func (m *Meta) has(p TopicPartition) bool {
	_, ok := slices.BinarySearchFunc(m.Partitions, p, compare)
	return ok
}

func (m *Meta) hasAll(ps []TopicPartition) bool {
	return !slices.ContainsFunc(ps, func(p TopicPartition) bool { return !m.has(p) })
}

// with returns the union of m.Partitions and ps.
func (m *Meta) with(ps []TopicPartition) []TopicPartition {
	all := slices.Concat(m.Partitions, ps)
	slices.SortFunc(all, compare)
	return slices.Compact(all)
}
