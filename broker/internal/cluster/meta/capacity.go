package meta

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
)

// ErrCapacity reports a change that a broker could not hold (Kafka: POLICY_VIOLATION).
var ErrCapacity = errors.New("not enough capacity")

// Capacity is what a broker's process may use. A zero field is unlimited, or unknown as for an older release.
type Capacity struct {
	Descriptors int   // the open-file limit
	MemoryBytes int64 // the memory limit
}

// memoryPerReplica is how much of the memory limit allows one replica. An idle one takes a quarter of it.
const memoryPerReplica = 32 << 10

// Segments returns how many segments may be open before new replicas are refused. The other descriptors are a reserve
// for the commit log, checkpoints, peers, health checks and administration.
func (c Capacity) Segments() int {
	if c.Descriptors == 0 {
		return math.MaxInt32
	}
	return c.Descriptors - min(max(c.Descriptors/20, 160), 1024, c.Descriptors/2)
}

// Margin returns how many of Segments are kept for further segments of the replicas, and for connections.
func (c Capacity) Margin() int { return c.Segments() / 20 }

// Overflow returns by how many descriptors a broker exceeds its Capacity.Margin now. A nil Overflow means by none.
type Overflow func(broker int32) int

// Of returns the overflow of a broker.
func (o Overflow) Of(broker int32) int {
	if o == nil {
		return 0
	}
	return o(broker)
}

// Replicas returns how many replicas the broker can hold, given its Overflow, and the limit that decides it.
func (c Capacity) Replicas(overflow int) (n int, limit string) {
	n, limit = math.MaxInt32, "no limit"
	if c.Descriptors > 0 {
		n = max(c.Segments()-c.Margin()-overflow, 0)
		limit = fmt.Sprintf("open-file limit of %d (ulimit -n, LimitNOFILE=)", c.Descriptors)
		if overflow > 0 {
			limit += ", beside its other segments and its connections,"
		}
	}
	if byMemory := c.MemoryBytes / memoryPerReplica; c.MemoryBytes > 0 && byMemory < int64(n) {
		n, limit = int(byMemory), fmt.Sprintf("memory limit of %d MiB", c.MemoryBytes>>20)
	}
	return n, limit
}

// MetadataBytes returns the limit on Image.Bytes: a sixteenth of the memory.
func (c Capacity) MetadataBytes() int64 {
	if c.MemoryBytes == 0 {
		return math.MaxInt64 / 2
	}
	return c.MemoryBytes / 16
}

// A broker registers its capacity among its features, which every release stores and passes on unchanged. Each number
// takes the 15 value bits of both ends of a Range.
const (
	descriptorsFeature = "streambus.capacity.descriptors"
	memoryFeature      = "streambus.capacity.memory.mib"
)

// SetCapacity records a capacity in a registration that is still being built.
func (b *Broker) SetCapacity(c Capacity) {
	for name, n := range map[string]int64{descriptorsFeature: int64(c.Descriptors), memoryFeature: c.MemoryBytes >> 20} {
		if n = min(n, 1<<30-1); n > 0 {
			b.Features[name] = Range{Min: int16(n >> 15), Max: int16(n & math.MaxInt16)}
		}
	}
}

// Capacity returns what the broker has registered.
func (b *Broker) Capacity() Capacity {
	number := func(name string) int { r := b.Features[name]; return max(int(r.Min)<<15|int(r.Max), 0) }
	return Capacity{Descriptors: number(descriptorsFeature), MemoryBytes: int64(number(memoryFeature)) << 20}
}

// CheckReplicas checks that each registered broker has room for its number of added replicas. Errors: ErrCapacity.
func (i *Image) CheckReplicas(added map[int32]int, overflow Overflow) error {
	for _, id := range slices.Sorted(maps.Keys(added)) {
		if b := i.Registered[id]; b != nil {
			err := b.Capacity().checkReplicas(fmt.Sprint("broker ", id), i.ReplicasOn(id), added[id], overflow.Of(id))
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// ReplicasOn returns how many replicas are assigned to a broker. A standalone broker has all.
func (i *Image) ReplicasOn(broker int32) int {
	if !i.clustered {
		return i.partitions
	}
	return i.ReplicaCounts[broker].Replicas
}

func (c Capacity) checkReplicas(broker string, has, added, overflow int) error {
	most, limit := c.Replicas(overflow)
	if added <= 0 || has+added <= most {
		return nil
	}
	return fmt.Errorf("%w: %s has %d replicas and would get %d more, but its %s allows %d; raise that limit, add brokers, "+
		"or delete topics", ErrCapacity, broker, has, added, limit, most)
}

// Bytes estimates the memory that every broker needs for the metadata that clients create.
func (i *Image) Bytes() int64 { return i.bytes }

// Estimates of the memory for one of each, without its strings.
const (
	topicBytes     = 2 << 10
	partitionBytes = 256
	entryBytes     = 512 // an ACL, a credential, or a map of settings or quotas
	settingBytes   = 64
)

func bytesOfTopic(name string, partitions int, settings map[string]string) int64 {
	return int64(topicBytes+len(name)+partitions*partitionBytes) + bytesOfSettings("", settings)
}

func bytesOfSettings(owner string, settings map[string]string) int64 {
	if len(settings) == 0 {
		return 0
	}
	n := entryBytes + len(owner)
	for k, v := range settings {
		n += settingBytes + len(k) + len(v)
	}
	return int64(n)
}

// growth returns by how much a record changes Bytes, and the number of partitions of all topics.
func (i *Image) growth(r *record) (bytes int64, partitions int) {
	entry := func(was, is bool, text int) int64 { return (int64(bit(is)) - int64(bit(was))) * int64(entryBytes+text) }
	switch r.kind {
	case topicCreated, topicState:
		if !r.deleted {
			return bytesOfTopic(r.name, int(r.partitions), r.settings), int(r.partitions)
		}
	case topicDeleted, topicChanged, partitionsSet:
		switch t := i.ByID.Get(r.id); {
		case t == nil:
		case r.kind == topicDeleted:
			return -bytesOfTopic(t.Name, t.Partitions, t.Settings), -t.Partitions
		case r.kind == topicChanged:
			return bytesOfSettings("", r.settings) - bytesOfSettings("", t.Settings), 0
		default:
			partitions = int(r.partitions) - t.Partitions
			return int64(partitions) * partitionBytes, partitions
		}
	case brokerSettings:
		return bytesOfSettings("", r.settings) - bytesOfSettings("", i.BrokerSettings[r.node]), 0
	case groupSettings:
		return bytesOfSettings(r.name, r.settings) - bytesOfSettings(r.name, i.GroupSettings.Get(r.name)), 0
	case clientQuotas:
		return entry(i.Quotas.Get(r.entity) != nil, len(r.settings) > 0, len(fmt.Sprint(r.entity))), 0
	case scramSet, scramRemoved:
		_, was := i.Scram.Lookup(ScramKey{r.name, r.scram.Mechanism})
		return entry(was, r.kind == scramSet, len(r.name)), 0
	case aclsCreated, aclsDeleted:
		for _, a := range r.acls {
			bytes += entry(i.ACLs.Index().Has(a), r.kind == aclsCreated, len(a.Name)+len(a.Principal)+len(a.Host))
		}
	}
	return bytes, 0
}

// count adds a record that is about to be applied to the totals.
func (d *draft) count(r *record) {
	bytes, partitions := d.growth(r)
	d.bytes, d.partitions = d.bytes+bytes, d.partitions+partitions
}

// admission refuses changes that a broker could not hold. It never refuses one that adds nothing, so a cluster that is
// over its capacity keeps working and can shrink.
type admission struct {
	own       Capacity                // of a standalone broker; the members of a cluster register theirs
	overflow  Overflow                // a standalone broker is NoBroker to it
	essential func(topic string) bool // topics that are created in any case
}

// SetCapacity sets the capacity of a standalone broker, and names the topics that are exempt from any capacity because
// the broker depends on them.
func (s *Store) SetCapacity(own Capacity, overflow Overflow, essential func(topic string) bool) {
	s.admission.Store(&admission{own, overflow, essential})
}

// CheckPartitions checks that new partitions fit, without creating them. placed is nil on a standalone broker. Errors:
// ErrCapacity.
func (s *Store) CheckPartitions(topic string, partitions int, placed []Placement) error {
	recs := []record{{kind: topicCreated, name: topic, partitions: uint32(partitions)}, {kind: replicasSet, placed: placed}}
	return s.admission.Load().check(s.Image(), recs)
}

// check checks the records of one change. A nil admission admits everything. Errors: ErrCapacity.
func (a *admission) check(i *Image, recs []record) error {
	first := recs[0].kind
	if a == nil || first == topicCreated && a.essential(recs[0].name) {
		return nil
	}
	var bytes int64
	var partitions int
	for n := range recs {
		b, p := i.growth(&recs[n])
		bytes, partitions = bytes+b, partitions+p
	}
	if bytes <= 0 {
		return nil
	}
	if err := a.checkPartitions(i, partitions, recs); err != nil {
		return err
	}
	broker, smallest := a.smallest(i)
	most := smallest.MetadataBytes()
	if first == topicChanged || first == brokerSettings || first == clientQuotas || first == scramSet {
		most += most / 4 // an operator needs these to stop the client that has filled the rest
	}
	if i.bytes+bytes <= most {
		return nil
	}
	return fmt.Errorf("%w: topics, ACLs, users, quotas and settings take %d KiB and would take %d KiB more, but the memory "+
		"limit of %s (%d MiB) allows %d KiB; raise that limit, or delete some", ErrCapacity, i.bytes>>10, (bytes+1023)>>10,
		broker, smallest.MemoryBytes>>20, most>>10)
}

// checkPartitions checks the replicas of new partitions, which are all that the records place.
func (a *admission) checkPartitions(i *Image, partitions int, recs []record) error {
	if !i.clustered {
		return a.own.checkReplicas("the broker", i.partitions, partitions, a.overflow.Of(NoBroker))
	}
	added := map[int32]int{}
	for n := range recs {
		for _, p := range recs[n].placed {
			for _, id := range p.Brokers {
				added[id]++
			}
		}
	}
	return i.CheckReplicas(added, a.overflow)
}

// smallest returns the broker with the least memory, since every broker holds all metadata.
func (a *admission) smallest(i *Image) (broker string, c Capacity) {
	if !i.clustered {
		return "the broker", a.own
	}
	for _, id := range sortedKeys(i.Registered) {
		if other := i.Registered[id].Capacity(); other.MetadataBytes() < c.MetadataBytes() {
			broker, c = fmt.Sprint("broker ", id), other
		}
	}
	return broker, c
}
