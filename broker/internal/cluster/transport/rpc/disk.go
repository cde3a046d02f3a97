package rpc

import (
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// CallDisk asks a broker about its data directory, for the autopilot. A broker without the feature meta.AutopilotVersion
// rejects it.
const CallDisk int8 = 70 // DiskQuery -> Disk; any broker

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
	Sizes   []ReplicaSize `json:"Sizes"` // without the empty replicas
}

// ReplicaSize is the size of a replica's local log.
type ReplicaSize struct {
	Topic meta.UUID `json:"Topic"`
	Index int32     `json:"Index"`
	Bytes int64     `json:"Bytes"`
}

// Decisions converts the message.
func (d Disk) Decisions() decisions.Disk {
	sizes := make(map[decisions.Partition]int64, len(d.Sizes))
	for _, s := range d.Sizes {
		sizes[decisions.Partition{Topic: s.Topic, Index: s.Index}] = s.Bytes
	}
	return decisions.Disk{Total: d.Total, Used: d.Used, Reserve: d.Reserve, Other: d.Other, Sizes: sizes}
}
