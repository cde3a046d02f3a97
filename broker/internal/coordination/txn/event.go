package txn

import (
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// Ticket identifies a request that awaits a response. Zero means that no response is wanted.
type Ticket uint64

// Event is an input to the state machine.
type Event interface{ isEvent() }

// Client requests.
type (
	// Init requests a producer ID and epoch, and yields an InitResult. The caller has validated the timeout.
	Init struct {
		Ticket    Ticket
		TimeoutMs int32
		Expected  *Producer // the client's current ID and epoch (KIP-360), or nil
		Holder    string    // to which the Coordinator charges the memory of the ID
	}
	// Add adds partitions, starting a transaction if none is ongoing, and yields an AddResult.
	Add struct {
		Ticket     Ticket
		Producer   Producer
		Partitions []TopicPartition
		Version    int16 // transaction protocol: 2 when a broker adds partitions for a client
	}
	// Admit requests permission to append to partitions, and yields an AdmitResult.
	Admit struct {
		Ticket     Ticket
		Producer   Producer
		Partitions []TopicPartition
		Implicit   bool      // V2: add missing partitions, and wait up to AdmitWait for a concurrent operation
		deadline   time.Time // set when the request is parked
	}
	// End commits or aborts, and yields an EndResult.
	End struct {
		Ticket   Ticket
		Producer Producer
		Commit   bool
		Version  int16 // transaction protocol: 2 bumps the epoch
	}
)

// Events from the shell: one completion per effect, and timers.
type (
	// Written completes a Write.
	Written struct {
		Err  error // nil if the record is durable
		Lost bool  // the record may or may not survive a restart, and no further write is possible
	}
	// MarkerWritten completes a SendMarker. The shell reports ErrMarkerFenced as nil.
	MarkerWritten struct {
		Partition TopicPartition
		Err       error
	}
	// Allocated completes an Allocate.
	Allocated struct {
		ID  batch.ProducerID
		Err error
	}
	// Resume is the first event of a loaded ID.
	Resume struct {
		Restored bool // its record is from a backup (X9)
	}
	// Expire removes the ID if it has had no transaction for IdleFor, and yields a bool that says whether it did.
	Expire struct {
		Ticket  Ticket
		IdleFor time.Duration
	}
	// Tick reports that the Deadline has passed.
	Tick struct{}
)

func (Init) isEvent()          {}
func (Add) isEvent()           {}
func (Admit) isEvent()         {}
func (End) isEvent()           {}
func (Written) isEvent()       {}
func (MarkerWritten) isEvent() {}
func (Allocated) isEvent()     {}
func (Resume) isEvent()        {}
func (Expire) isEvent()        {}
func (Tick) isEvent()          {}

// Effect is an action for the shell, which executes effects in order.
type Effect interface{ isEffect() }

type (
	// Write appends Meta, or a tombstone, as the ID's latest record. At most one Write is in flight.
	Write struct {
		Meta      Meta
		Tombstone bool
	}
	// SendMarker writes a marker to a partition.
	SendMarker struct {
		Partition   TopicPartition
		Producer    Producer
		Commit      bool
		EpochBumped bool // the marker's epoch is above that of the records
	}
	// Allocate requests an unused producer ID.
	Allocate struct{}
	// Respond completes a request with an InitResult, AddResult, AdmitResult, EndResult or bool.
	Respond struct {
		Ticket Ticket
		Result any
	}
)

func (Write) isEffect()      {}
func (SendMarker) isEffect() {}
func (Allocate) isEffect()   {}
func (Respond) isEffect()    {}

// Request results.
type (
	// InitResult is the issued producer ID and epoch, or None and an error.
	InitResult struct {
		Producer
		Err error
	}
	// AddResult is the result of an Add.
	AddResult struct{ Err error }
	// AdmitResult has an error or nil for each requested partition.
	AdmitResult struct{ Errs []error }
	// EndResult is the producer ID and epoch for the next transaction, or None and an error.
	EndResult struct {
		Producer
		Err error
	}
)
