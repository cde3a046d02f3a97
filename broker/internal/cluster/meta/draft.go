package meta

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/streambus/streambus/broker/internal/base/immutable"
	"github.com/streambus/streambus/broker/internal/security/quota"
)

// draft is an Image under construction. It must not be modified once its Image is published (M5).
type draft struct {
	Image
	unshared bool  // it started empty, so it shares no map with a published Image
	copied   []any // the fields whose maps it has already copied
}

// applyAll returns a new Image with the records applied.
func (i *Image) applyAll(recs []record) (*Image, error) {
	d := &draft{Image: *i}
	for _, r := range recs {
		if err := d.apply(r); err != nil {
			return nil, err
		}
	}
	return &d.Image, nil
}

// setTopic adds or replaces a topic.
func (i *Image) setTopic(t *Topic) { i.Topics, i.ByID = i.Topics.With(t.Name, t), i.ByID.With(t.ID, t) }

// derive updates the derived fields for the change of one partition. The zero Replicas is that of no partition.
func (d *draft) derive(p PartitionID, was, now Replicas) {
	if !slices.Equal(was.Brokers, now.Brokers) {
		d.countReplicas(was.Brokers, -1)
		d.countReplicas(now.Brokers, 1)
	}
	if len(now.Adding)+len(now.Removing) > 0 {
		d.reassigning = d.reassigning.With(p, struct{}{})
	} else if len(was.Adding)+len(was.Removing) > 0 {
		d.reassigning = d.reassigning.Without(p)
	}
}

// countReplicas adds delta partitions with these replicas to ReplicaCounts.
func (d *draft) countReplicas(brokers []int32, delta int) {
	for n, id := range brokers {
		own(d, &d.ReplicaCounts)
		count := d.ReplicaCounts[id]
		count.Replicas += delta
		if n == 0 {
			count.Preferred += delta
		}
		d.ReplicaCounts[id] = count
		if count.Replicas == 0 {
			delete(d.ReplicaCounts, id)
		}
	}
}

// apply applies a record. After an error the draft must be discarded. Errors: errRecord if r is inconsistent with the
// state, which no writer in this package causes.
func (d *draft) apply(r record) error {
	d.count(&r)
	switch r.kind {
	case clusterCreated:
		if d.ClusterID != (UUID{}) {
			return fmt.Errorf("%w: cluster %v is created again as %v", errRecord, d.ClusterID, r.id)
		}
		d.ClusterID = r.id
	case brokerStarted:
		d.starts++
	case topicCreated:
		return d.add(&Topic{ID: r.id, Name: r.name, Partitions: int(r.partitions), Settings: r.settings, createdAtStart: d.starts}, false)
	case topicDeleted, topicChanged, partitionsSet:
		return d.alter(r)
	case topicDropped:
		if d.Deleted[r.id] == nil {
			return fmt.Errorf("%w: topic %v is dropped without having been deleted", errRecord, r.id)
		}
		own(d, &d.Deleted)
		delete(d.Deleted, r.id)
	case producerIDs:
		if int64(r.next) <= d.NextProducerID {
			return fmt.Errorf("%w: next producer ID does not increase: from %d to %d", errRecord, d.NextProducerID, int64(r.next))
		}
		d.NextProducerID, d.producerDates = int64(r.next), nil
	case brokerSettings:
		d.raiseFloorsOfLosses(&r)
		d.setBrokerSettings(r.node, r.settings)
	case groupSettings:
		d.GroupSettings = withValues(d.GroupSettings, r.name, r.settings)
	case clientQuotas:
		return d.setQuotas(r)
	case featureLevel:
		if r.level > math.MaxInt16 {
			return fmt.Errorf("%w: feature %q at level %d", errRecord, r.name, r.level)
		}
		own(d, &d.features)
		d.features[r.name] = int16(r.level)
		d.FeaturesEpoch++
		if r.name == RemoteStorage && r.level == 0 { // so that snapshots hold no kind that an older release lacks
			d.Tiers = Tiers{}
		}
	case scramSet:
		d.Scram = d.Scram.With(ScramKey{r.name, r.scram.Mechanism}, r.scram)
	case scramRemoved:
		d.Scram = d.Scram.Without(ScramKey{r.name, r.scram.Mechanism})
	case aclsCreated, aclsDeleted:
		return d.setACLs(r)
	case loginSecret:
		d.LoginSecret = r.id
	case brokerRegistered, brokerChanged, brokerRemoved:
		return d.setBroker(r)
	case replicasSet:
		return d.place(r)
	case pointerSet, tombstoneSet, tombstoneRemoved, backupSet:
		return d.setTiers(r)
	default:
		return fmt.Errorf("%w: unexpected kind %d", errRecord, r.kind)
	}
	return nil
}

// setBrokerSettings keeps the claims and the dates apart. Among the BrokerSettings, each of their changes would make every broker
// visit all topics.
func (d *draft) setBrokerSettings(node int32, settings map[string]string) {
	if len(settings) == 0 {
		settings = nil
	}
	switch node {
	case claimsNode:
		d.claimed = settings
	case datesNode:
		d.producerDates = settings
	default:
		own(d, &d.BrokerSettings)
		delete(d.BrokerSettings, node)
		if settings != nil {
			d.BrokerSettings[node] = settings
		}
	}
}

// add adds a topic, or a deleted one whose logs remain.
func (d *draft) add(t *Topic, deleted bool) error {
	switch {
	case d.Topics.Get(t.Name) != nil && !deleted || d.ByID.Get(t.ID) != nil || d.Deleted[t.ID] != nil:
		return fmt.Errorf("%w: topic %q (%v) is created twice", errRecord, t.Name, t.ID)
	case t.Partitions < 1 || t.Partitions > MaxPartitions:
		return fmt.Errorf("%w: topic %q has %d partitions", errRecord, t.Name, t.Partitions)
	}
	if deleted {
		own(d, &d.Deleted)
		d.Deleted[t.ID] = t
		return nil
	}
	d.setTopic(t)
	return nil
}

// alter changes or deletes a topic.
func (d *draft) alter(r record) error {
	old := d.ByID.Get(r.id)
	if old == nil {
		return fmt.Errorf("%w: change or deletion of unknown topic %v", errRecord, r.id)
	}
	t := *old
	switch r.kind {
	case topicDeleted:
		d.Topics, d.ByID = d.Topics.Without(t.Name), d.ByID.Without(t.ID)
		for n, at := range t.Replicas.All() {
			d.derive(PartitionID{t.ID, int32(n)}, at, Replicas{})
		}
		d.deleteTiers(old)
		d.raiseFloor(t.Name)
		if !d.clustered { // in a cluster each broker tracks its own remaining logs (Member.Hosted)
			own(d, &d.Deleted)
			d.Deleted[t.ID] = old
		}
		return nil
	case topicChanged:
		if t.Settings[MirrorSetting] != r.settings[MirrorSetting] {
			d.raiseFloor(t.Name)
		}
		t.Settings = r.settings
	case partitionsSet:
		if r.partitions < 1 || r.partitions > MaxPartitions {
			return fmt.Errorf("%w: topic %q gets %d partitions", errRecord, t.Name, r.partitions)
		}
		t.Partitions = int(r.partitions)
	}
	d.setTopic(&t)
	return nil
}

func (d *draft) setQuotas(r record) error {
	if r.entity == (quota.Entity{}) {
		return fmt.Errorf("%w: quotas for an empty entity", errRecord)
	}
	var values map[string]float64
	for k, text := range r.settings {
		v, err := strconv.ParseFloat(text, 64)
		if err != nil || math.IsNaN(v) || math.IsInf(v, 0) {
			return fmt.Errorf("%w: quota %s = %q", errRecord, k, text)
		}
		if values == nil {
			values = map[string]float64{}
		}
		values[k] = v
	}
	d.Quotas = withValues(d.Quotas, r.entity, values)
	return nil
}

// withValues sets k's values, or removes k if there are none.
func withValues[K comparable, V any](m immutable.Map[K, map[string]V], k K, values map[string]V) immutable.Map[K, map[string]V] {
	if len(values) == 0 {
		return m.Without(k)
	}
	return m.With(k, values)
}

// own makes one of the draft's maps safe to change. It copies a map that is shared with a published Image, once.
func own[K comparable, V any](d *draft, field *map[K]V) {
	switch {
	case *field == nil:
		*field = map[K]V{}
	case !d.unshared && !slices.Contains(d.copied, any(field)):
		*field, d.copied = maps.Clone(*field), append(d.copied, field)
	}
}

// setBroker applies a broker record.
func (d *draft) setBroker(r record) error {
	own(d, &d.Registered)
	old := d.Registered[r.broker.ID]
	if r.kind != brokerRegistered && old == nil {
		return fmt.Errorf("%w: change of unregistered broker %d", errRecord, r.broker.ID)
	}
	b := *r.broker
	switch r.kind {
	case brokerRegistered:
		if b.Epoch == 0 { // only a snapshot's record carries the epoch
			b.Epoch = int64(d.index)
		}
	case brokerChanged:
		b = *old
		b.Fenced, b.ShuttingDown = r.broker.Fenced, r.broker.ShuttingDown
	case brokerRemoved:
		delete(d.Registered, b.ID)
		return nil
	}
	d.Registered[b.ID] = &b
	return nil
}

// place applies a replicasSet record.
func (d *draft) place(r record) error {
	old := d.ByID.Get(r.id)
	if old == nil {
		return fmt.Errorf("%w: replicas of unknown topic %v", errRecord, r.id)
	}
	t := *old
	for n := t.Partitions; n < old.Replicas.Len(); n++ {
		d.derive(PartitionID{t.ID, int32(n)}, old.Replicas.At(n), Replicas{})
	}
	placed := make(map[int]Replicas, len(r.placed))
	for _, p := range r.placed {
		if p.Partition < 0 || int(p.Partition) >= t.Partitions || len(p.Brokers) == 0 {
			return fmt.Errorf("%w: topic %q: partition %d does not exist or has no replicas", errRecord, t.Name, p.Partition)
		}
		n := int(p.Partition)
		was, again := placed[n]
		if !again && n < old.Replicas.Len() {
			was = old.Replicas.At(n)
		}
		if was.Epoch > p.Epoch || was.PartitionEpoch > p.PartitionEpoch {
			return fmt.Errorf("%w: %s-%d goes back from leader epoch %d, partition epoch %d to %d, %d", errRecord,
				t.Name, p.Partition, was.Epoch, was.PartitionEpoch, p.Epoch, p.PartitionEpoch)
		}
		if p.Epoch/UncleanEpochs > was.Epoch/UncleanEpochs {
			d.raiseFloor(t.Name)
		}
		d.derive(PartitionID{t.ID, p.Partition}, was, p.Replicas)
		placed[n] = p.Replicas
	}
	t.Replicas = old.Replicas.With(t.Partitions, maps.All(placed))
	d.setTopic(&t)
	return nil
}

// restore applies a record of a snapshot.
func (d *draft) restore(r record) error {
	switch r.kind {
	case clusterState:
		if d.starts != 0 || d.ClusterID != (UUID{}) {
			return fmt.Errorf("%w: snapshot has two cluster records", errRecord)
		}
		if r.starts > 1<<31-1 || int64(r.next) < 0 || int64(r.epoch) < 0 {
			return fmt.Errorf("%w: snapshot has %d starts, producer ID %d, features epoch %d", errRecord, r.starts,
				int64(r.next), int64(r.epoch))
		}
		d.ClusterID, d.starts, d.NextProducerID, d.FeaturesEpoch = r.id, int(r.starts), int64(r.next), int64(r.epoch)
		return nil
	case topicState:
		if int(r.starts) > d.starts {
			return fmt.Errorf("%w: topic %q was created at start %d of %d", errRecord, r.name, r.starts, d.starts)
		}
		d.count(&r)
		return d.add(&Topic{ID: r.id, Name: r.name, Partitions: int(r.partitions), Settings: r.settings,
			createdAtStart: int(r.starts)}, r.deleted)
	case clusterFormed:
		d.clustered, d.index = true, r.next
		return nil
	case brokerSettings, groupSettings, clientQuotas, scramSet, featureLevel, aclsCreated, loginSecret, brokerRegistered, replicasSet,
		pointerSet, tombstoneSet, backupSet:
		epoch := d.FeaturesEpoch // the clusterState record has its final value
		err := d.apply(r)
		d.FeaturesEpoch = epoch
		return err
	}
	return fmt.Errorf("%w: kind %d in a snapshot", errRecord, r.kind)
}
