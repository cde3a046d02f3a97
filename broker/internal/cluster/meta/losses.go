package meta

import (
	"cmp"
	"encoding/binary"
	"maps"
	"strconv"
	"strings"

	"github.com/streambus/streambus/engine/batch"
)

// The metadata keeps each partition's latest Loss in the settings of broker IDs that cannot exist, so earlier releases keep
// it without reading it. A key is TOPIC_ID:PARTITION, and its value is the epoch. The partitions are spread over lossNodes
// IDs, from firstLossNode down, because a record's size is limited.
//
// Recording it in the leader epoch, as for an unclean election, was rejected. That lets followers truncate committed records.
const (
	firstLossNode = -1000
	lossNodes     = 1024
)

// LossyStart is registered like a capability, by a broker whose data directory was repaired or restored before this start,
// or that crashed with unflushed logs. The controller cannot tell the latter from its own settings.
const LossyStart = "streambus.lossy.start"

// HadLossyStart reports whether this incarnation has registered LossyStart.
func (b *Broker) HadLossyStart() bool { return b.Has(LossyStart) }

// Loss is a leader epoch at whose start a log may have lacked records that consumers had read, without an unclean election.
type Loss struct {
	PartitionID
	Epoch batch.Epoch
}

func (p PartitionID) lossNode() int32 {
	return firstLossNode - int32((binary.BigEndian.Uint32(p.Topic[:])+uint32(p.Index))%lossNodes)
}

func (p PartitionID) lossKey() string { return p.Topic.String() + ":" + strconv.Itoa(int(p.Index)) }

// holdsLosses reports whether a record is from RecordLosses. An election needs those, so no limit for clients applies to them.
func (r *record) holdsLosses() bool {
	return r.kind == brokerSettings && r.node <= firstLossNode && r.node > firstLossNode-lossNodes
}

// LastLoss returns the epoch of a partition's latest Loss, or 0. It may be that of an election that is not yet committed.
func (i *Image) LastLoss(p PartitionID) batch.Epoch {
	return parseLoss(i.BrokerSettings[p.lossNode()][p.lossKey()])
}

func parseLoss(text string) batch.Epoch {
	epoch, _ := strconv.Atoi(cmp.Or(text, "0")) // Only this file writes the values.
	return batch.Epoch(epoch)
}

// RecordLosses returns the changes that store losses. They omit the entries of deleted topics.
func (i *Image) RecordLosses(all []Loss) (changes []Change) {
	byNode := map[int32]map[string]string{}
	for _, l := range all {
		node := l.lossNode()
		if byNode[node] == nil {
			byNode[node] = cloneSettings(i.BrokerSettings[node])
			maps.DeleteFunc(byNode[node], func(key, _ string) bool { return i.topicOfLoss(key) == nil })
		}
		byNode[node][l.lossKey()] = strconv.Itoa(int(l.Epoch))
	}
	for _, node := range sortedKeys(byNode) {
		changes = append(changes, SetBrokerSettings(node, byNode[node]))
	}
	return changes
}

// topicOfLoss returns the topic of a lossKey, or nil.
func (i *Image) topicOfLoss(key string) *Topic {
	var id UUID
	text, _, _ := strings.Cut(key, ":")
	if id.UnmarshalText([]byte(text)) != nil {
		return nil
	}
	return i.ByID.Get(id)
}

// raiseFloorsOfLosses precedes a record of broker settings. A new loss may have taken all batches of a producer.
func (d *draft) raiseFloorsOfLosses(r *record) {
	if !r.holdsLosses() {
		return
	}
	for key, epoch := range r.settings {
		if t := d.topicOfLoss(key); t != nil && epoch != d.BrokerSettings[r.node][key] {
			d.raiseFloor(t.Name)
		}
	}
}

// mergeLosses keeps the results of several calls of RecordLosses on one Image from overwriting each other.
func mergeLosses(recs []record) []record {
	earlier := map[int32]map[string]string{}
	for n := range recs {
		if r := &recs[n]; r.holdsLosses() {
			for key, epoch := range earlier[r.node] {
				if parseLoss(epoch) > parseLoss(r.settings[key]) {
					r.settings[key] = epoch
				}
			}
			earlier[r.node] = r.settings
		}
	}
	return recs
}

// RecordLossyStart is RecordLosses for the current epoch of some topics of a standalone broker.
func (i *Image) RecordLossyStart(affected func(*Topic) bool) []Change {
	var all []Loss
	for t := range i.Topics.Values() {
		if affected(t) {
			for p := range int32(t.Partitions) {
				all = append(all, Loss{PartitionID{t.ID, p}, i.Epoch(t)})
			}
		}
	}
	return i.RecordLosses(all)
}
