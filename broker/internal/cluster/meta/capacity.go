package meta

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/streambus/streambus/broker/internal/base/fair"
	"github.com/streambus/streambus/broker/internal/base/memory"
)

// ErrCapacity reports a change that a broker could not hold (Kafka: POLICY_VIOLATION).
var ErrCapacity = errors.New("not enough capacity")

// Capacity is what a broker's process may use. A zero field is unlimited, or unknown as for an older release.
type Capacity struct {
	Descriptors int   // the open-file limit
	MemoryBytes int64 // the memory limit
}

// replicaBytes estimates the memory of one replica.
const replicaBytes = 10 << 10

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
	if byMemory := memory.StateBytes(c.MemoryBytes) / (replicaBytes + partitionBytes); c.MemoryBytes > 0 && byMemory < int64(n) {
		n, limit = int(byMemory), fmt.Sprintf("memory limit of %d MiB", c.MemoryBytes>>20)
	}
	return n, limit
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

// StateOn returns what the metadata and a broker's replicas take of its state budget (memory.State).
func (i *Image) StateOn(broker int32) int64 {
	return withCopies(i.bytes, i.ByID.Len(), i.partitions) + int64(i.ReplicasOn(broker))*replicaBytes
}

// withCopies adds the copies that snapshots and listings make of so many bytes of metadata. The estimates of topics and
// partitions include theirs, and all else counts four times.
func withCopies(bytes int64, topics, partitions int) int64 {
	return bytes + 3*max(bytes-int64(topics)*topicBytes-int64(partitions)*partitionBytes, 0)
}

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
		if r.node == claimsNode || r.node == datesNode || r.holdsLosses() {
			return 0, 0
		}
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

// Admission refuses changes that a broker could not hold. It never refuses one that adds nothing, so a cluster that is
// over its capacity keeps working and can shrink. Only Overflow may be nil.
type Admission struct {
	Own       Capacity                // of a standalone broker; the members of a cluster register theirs
	Overflow  Overflow                // a standalone broker is NoBroker to it
	Essential func(topic string) bool // topics that are created in any case, because the broker depends on them

	// OtherState returns what all else takes of this broker's state budget. Coordinators and partitions are spread evenly,
	// so the controller assumes the same of every broker.
	OtherState func() int64
	OnRefused  func(error)

	claims *claims
}

// SetAdmission limits further changes.
func (s *Store) SetAdmission(a Admission) {
	a.claims = new(claims)
	s.admission.Store(&a)
}

// CheckPartitions checks that new partitions fit, without creating them. placed is nil on a standalone broker. Errors:
// ErrCapacity.
func (s *Store) CheckPartitions(ctx context.Context, topic string, partitions int, placed []Placement) error {
	recs := []record{{kind: topicCreated, name: topic, partitions: uint32(partitions)}, {kind: replicasSet, placed: placed}}
	_, err := s.admission.Load().check(s.Image(), holderOf(ctx), recs)
	return err
}

// admit checks a change that is about to be written, and appends a record if it changes the holders' totals. The caller holds
// the write lock, and calls written once the records are applied. Errors: ErrCapacity.
func (a *Admission) admit(i *Image, holder string, recs []record) (all []record, written func(), err error) {
	reserved, err := a.check(i, holder, recs)
	switch {
	case err != nil:
		a.OnRefused(err)
		return nil, nil, err
	case reserved != nil:
		return append(recs, a.claims.recordWith(i, *reserved)), func() { a.claims.stored(i, *reserved) }, nil
	case a != nil && len(i.claimed) > 0 && recs[0].kind == topicCreated && !a.usesReserve(i):
		return append(recs, record{kind: brokerSettings, node: claimsNode}), a.claims.reset, nil
	}
	return recs, func() {}, nil
}

// usesReserve reports whether any broker's usage is within a reserve.
func (a *Admission) usesReserve(i *Image) bool {
	uses := func(id int32, c Capacity) bool {
		most, _ := c.Replicas(a.Overflow.Of(id))
		return i.ReplicasOn(id) > UnreservedReplicas(most) || i.StateOn(id) > stateReserve(c, a.OtherState()).from
	}
	if !i.clustered {
		return uses(NoBroker, a.Own)
	}
	for id, b := range i.Registered {
		if uses(id, b.Capacity()) {
			return true
		}
	}
	return false
}

// stateReserve begins where fair.Admits would refuse a holder of all metadata, and ends where it refuses everyone. other is
// Admission.OtherState.
func stateReserve(c Capacity, other int64) reserve {
	limit := memory.StateBytes(c.MemoryBytes)
	return reserve{limit - other/5*4, limit + limit/4 - other}
}

// check checks the records of one change, and returns its claim if it reaches into a reserve. A nil Admission admits everything.
// Errors: ErrCapacity.
func (a *Admission) check(i *Image, holder string, recs []record) (reserved *claim, err error) {
	first := recs[0].kind
	if a == nil || first == topicCreated && a.Essential(recs[0].name) {
		return nil, nil
	}
	var bytes int64
	var partitions int
	for n := range recs {
		b, p := i.growth(&recs[n])
		bytes, partitions = bytes+b, partitions+p
	}
	if bytes <= 0 {
		return nil, nil
	}
	added := claim{holder, recs[0].id, withCopies(bytes, int(bit(first == topicCreated)), partitions), map[int32]int{}}
	// A reassignment that pins its topic places replicas too, but Image.CheckReplicas has admitted those that are new.
	for n := 0; partitions > 0 && n < len(recs); n++ {
		for _, p := range recs[n].placed {
			for _, id := range p.Brokers {
				added.replicas[id]++
			}
		}
	}
	// Only a change that reaches into a reserve needs the holder's earlier claims.
	earlier := sync.OnceValue(func() claim {
		reserved = &added
		return a.claims.total(i, holder)
	})
	fits := func(broker string, id int32, c Capacity) error {
		if err := a.checkReplicas(i, broker, id, c, added.replicas[id], earlier); err != nil {
			return err
		}
		limit, has, more, other := memory.StateBytes(c.MemoryBytes), i.StateOn(id), added.bytesOn(id), a.OtherState()
		var ok bool
		switch {
		case partitions > 0:
			r := stateReserve(c, other)
			ok = has+more <= r.from || r.admits(earlier().bytesOn(id)+more, has+more)
		case first == topicChanged || first == brokerSettings || first == clientQuotas || first == scramSet:
			// An operator needs these to stop the client that has filled the rest.
			ok = fair.Admits(has/2, has, more, limit)
		default:
			// ACLs and settings count as one holder, apart from the topics.
			ofTopics := int64(i.ByID.Len())*topicBytes + int64(i.partitions)*partitionBytes + int64(i.ReplicasOn(id))*replicaBytes
			ok = fair.Admits(has-ofTopics, has+other, more, limit)
		}
		if ok {
			return nil
		}
		return fmt.Errorf("%w: topics, ACLs, users, quotas and settings take %d KiB and would take %d KiB more, beside %d KiB "+
			"of groups, producers and transactions, but the memory limit of %s (%d MiB) allows %d KiB; raise that limit, or "+
			"delete some", ErrCapacity, has>>10, (more+1023)>>10, other>>10, broker, c.MemoryBytes>>20, limit>>10)
	}
	if !i.clustered {
		added.replicas[NoBroker] = partitions
		err = fits("the broker", NoBroker, a.Own)
		return reserved, err
	}
	for _, id := range sortedKeys(i.Registered) {
		if err := fits(fmt.Sprint("broker ", id), id, i.Registered[id].Capacity()); err != nil {
			return nil, err
		}
	}
	return reserved, nil
}

// checkReplicas checks that a broker has room for a holder's added replicas. Errors: ErrCapacity.
func (a *Admission) checkReplicas(i *Image, broker string, id int32, c Capacity, added int, earlier func() claim) error {
	has, overflow := i.ReplicasOn(id), a.Overflow.Of(id)
	if err := c.checkReplicas(broker, has, added, overflow); err != nil {
		return err
	}
	most, limit := c.Replicas(overflow)
	r, used := reserve{int64(UnreservedReplicas(most)), int64(most)}, int64(has+added)
	if added == 0 || used <= r.from || r.admits(int64(earlier().replicas[id]+added), used) {
		return nil
	}
	return fmt.Errorf("%w: %s has %d replicas and would get %d more, but its %s allows %d, the last of which are reserved for "+
		"other users; raise that limit, add brokers, or delete topics", ErrCapacity, broker, has, added, limit, most)
}
