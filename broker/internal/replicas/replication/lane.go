package replication

import (
	"maps"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/wire"
)

// Lane is one of a follower's two connections to a leader. Each has its own Core. Responses on a connection arrive in
// order, so a record that a producer waits for would otherwise queue behind megabytes of another partition's backlog.
type Lane uint8

// The lanes.
const (
	InSync  Lane = iota // replicas in the ISR
	CatchUp             // all others
)

// LaneOf returns the lane in which a replica with this role belongs.
func LaneOf(r *partition.Role) Lane {
	if slices.Contains(r.ISR, r.Self) {
		return InSync
	}
	return CatchUp
}

// Handover is what a replica takes along to the other lane. It starts there with a probe.
type Handover struct {
	id      decisions.Partition
	full    bool // keeps the probe from reporting that the disk has space again
	lastErr error
}

// Release stops fetching a replica so that the other lane can Adopt it. It refuses while a realignment is pending (F6).
func (c *Core) Release(p Replica) (h Handover, ok bool) {
	r := c.replicas[c.ids[p]]
	if r == nil || r.Replica != p || r.realign != nil {
		return Handover{}, false
	}
	c.Remove(p, nil)
	return Handover{r.id, r.full, r.lastErr}, true
}

// Admits reports whether Adopt may take a partition: no response from its previous time in this lane can still arrive
// (F8). That stays true until the partition leaves this lane again.
func (c *Core) Admits(at decisions.Partition) bool {
	_, recent := c.departures[at]
	return !recent
}

// Adopt starts fetching a replica that the other lane has released.
func (c *Core) Adopt(p Replica, h Handover) {
	c.Add(p, h.id)
	r := c.replicas[h.id]
	r.full, r.lastErr = h.full, h.lastErr
}

// departures are the partitions that have left a Core, and that a response on its connection may still name.
// Each maps to the number of the fetch that tells the leader to forget it.
type departures map[decisions.Partition]int

// expire removes the departures that the response to a fetch ends. No later response names a partition that this
// fetch or an earlier one has told the leader to forget. The exception follows a response with producer state, because
// Session.Fill may then have deferred other refusals to the next response.
func (d departures) expire(fetch int, response *wire.FetchResponse) {
	if len(d) == 0 {
		return
	}
	for _, t := range response.Topics {
		if slices.ContainsFunc(t.Partitions, func(p wire.FetchResponsePartition) bool { return p.Tags != nil && p.Tags.Producers != "" }) {
			return
		}
	}
	maps.DeleteFunc(d, func(_ decisions.Partition, forgotten int) bool { return forgotten <= fetch })
}
