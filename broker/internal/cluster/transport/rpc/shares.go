package rpc

import (
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// The messages of share groups. Package share/state explains the fields.

func (ShareOpen) message()     {}
func (ShareOpened) message()   {}
func (ShareSaves) message()    {}
func (ShareResults) message()  {}
func (ShareGroup) message()    {}
func (ShareKeys) message()     {}
func (ShareProbes) message()   {}
func (ShareStatuses) message() {}

// ShareGroup identifies a share group.
type ShareGroup struct {
	Group []byte `json:"Group"`
}

// ShareKeys lists share partitions.
type ShareKeys []ShareKey

// ShareKey identifies a share partition.
type ShareKey struct {
	Group     []byte    `json:"Group"` // not a string, because JSON would replace invalid UTF-8
	Topic     meta.UUID `json:"Topic"`
	Partition int32     `json:"Partition"`
}

// ShareState is the delivery state of a share partition.
type ShareState struct {
	LogEpoch int32  `json:"LogEpoch"`
	Start    int64  `json:"Start"`
	Finished int64  `json:"Finished,omitempty"`
	Lost     int64  `json:"Lost,omitempty"`
	Runs     []byte `json:"Runs,omitempty"`

	DeadLetters int64 `json:"DeadLetters,omitempty"`
	Dropped     int64 `json:"Dropped,omitempty"`
	LastDropped int64 `json:"LastDropped,omitempty"`
}

// ShareOpen opens a share partition for its leader.
type ShareOpen struct {
	Key         ShareKey `json:"Key"`
	LeaderEpoch int32    `json:"LeaderEpoch"`
	Start       int64    `json:"Start"`
}

// ShareOpened is the result of a ShareOpen.
type ShareOpened struct {
	Result string     `json:"Result"` // as in ShareResults; the other fields are valid only with ShareDone
	Token  uint64     `json:"Token"`
	State  ShareState `json:"State"`
}

// ShareSave saves a share partition.
type ShareSave struct {
	Key      ShareKey   `json:"Key"`
	Token    uint64     `json:"Token"`
	Sequence int64      `json:"Sequence"`
	State    ShareState `json:"State"`
}

// ShareSaves is a batch of saves for groups with the same coordinator.
type ShareSaves []ShareSave

// ShareResults has the result of each save. The caller retries after a result that it does not know.
type ShareResults []string

// ShareProbe is a coordinator's question about a share partition.
type ShareProbe struct {
	Key      ShareKey `json:"Key"`
	Start    int64    `json:"Start"`
	LogEpoch int32    `json:"LogEpoch"`
	Oldest   int64    `json:"Oldest,omitempty"`
}

// ShareProbes is a batch of probes for partitions with the same leader.
type ShareProbes []ShareProbe

// ShareStatus is the answer to a ShareProbe.
type ShareStatus struct {
	Known     bool          `json:"Known"`
	End       int64         `json:"End"`
	Next      int64         `json:"Next"`
	Oldest    int64         `json:"Oldest,omitempty"`
	Age       time.Duration `json:"Age,omitempty"`
	Retention float64       `json:"Retention,omitempty"`
	Blocker   int64         `json:"Blocker,omitempty"`
	Blocked   int64         `json:"Blocked,omitempty"`
}

// ShareStatuses has the status for each probe.
type ShareStatuses []ShareStatus

// The results of opening or saving a share partition.
const (
	ShareDone        = "done"
	ShareFenced      = "fenced"
	ShareNotFound    = "not_found"
	ShareUnavailable = "unavailable" // the broker is not the coordinator, or could not write; the outcome is unknown
)
