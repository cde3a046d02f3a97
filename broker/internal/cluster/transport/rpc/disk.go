package rpc

import (
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// CallDisk asks a broker about its data directory, for the autopilot.
const CallDisk int8 = 70 // DiskQuery -> Disk; any broker

// CallHandover gives a broker a copy of the autopilot's clocks, or asks for its copy. Earlier releases reject it.
const CallHandover int8 = 75 // Handover -> Handover; any broker

func (Handover) message()  {}
func (DiskQuery) message() {}
func (Disk) message()      {}

// DiskQuery says whether the response must have the sizes of the replicas.
type DiskQuery struct {
	Sizes bool `json:"Sizes"`
}

// Disk is decisions.Disk.
type Disk struct {
	Total   int64         `json:"Total"`
	Used    int64         `json:"Used"`
	Reserve int64         `json:"Reserve"`
	Other   int64         `json:"Other"`
	Sizes   []ReplicaSize `json:"Sizes"`         // without the empty replicas
	Ends    []ReplicaEnd  `json:"Ends,omitzero"` // not nil, except from earlier releases
}

// ReplicaSize is the size of a replica's local log.
type ReplicaSize struct {
	Topic meta.UUID `json:"Topic"`
	Index int32     `json:"Index"`
	Bytes int64     `json:"Bytes"`
}

// ReplicaEnd is the end offset of a replica's log.
type ReplicaEnd struct {
	Topic  meta.UUID `json:"Topic"`
	Index  int32     `json:"Index"`
	Offset int64     `json:"Offset"`
}

// Decisions converts the message.
func (d Disk) Decisions() decisions.Disk {
	sizes := make(map[decisions.Partition]int64, len(d.Sizes))
	for _, s := range d.Sizes {
		sizes[decisions.Partition{Topic: s.Topic, Index: s.Index}] = s.Bytes
	}
	var ends map[decisions.Partition]int64
	if d.Ends != nil {
		ends = make(map[decisions.Partition]int64, len(d.Ends))
	}
	for _, e := range d.Ends {
		ends[decisions.Partition{Topic: e.Topic, Index: e.Index}] = e.Offset
	}
	return decisions.Disk{Total: d.Total, Used: d.Used, Reserve: d.Reserve, Other: d.Other, Sizes: sizes, Ends: ends}
}

// Handover is decisions.SyncClocks.
type Handover struct {
	Term   uint64      `json:"Term"` // of the controller that sends its clocks; 0 in a query and in a response
	Clocks []SyncClock `json:"Clocks"`
}

// SyncClock is the clock of one replica.
type SyncClock struct {
	Topic   meta.UUID     `json:"Topic"`
	Index   int32         `json:"Index"`
	Broker  int32         `json:"Broker"`
	Elapsed time.Duration `json:"Elapsed"`
}

// FromClocks returns the message for some clocks.
func FromClocks(term uint64, clocks decisions.SyncClocks) Handover {
	h := Handover{Term: term}
	for r, elapsed := range clocks {
		h.Clocks = append(h.Clocks, SyncClock{r.Topic, r.Index, r.Broker, elapsed})
	}
	return h
}

// Decisions converts the message.
func (h Handover) Decisions() decisions.SyncClocks {
	clocks := make(decisions.SyncClocks, len(h.Clocks))
	for _, c := range h.Clocks {
		clocks[decisions.Replica{Partition: decisions.Partition{Topic: c.Topic, Index: c.Index}, Broker: c.Broker}] = c.Elapsed
	}
	return clocks
}
