package meta

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/streambus/streambus/broker/internal/base/immutable"
	"github.com/streambus/streambus/engine/batch"
)

// RemoteStorage is the feature that allows the records of this file. The controller raises it (EnableRemoteStorage).
const RemoteStorage = "remote.storage.version"

// Stamp identifies one upload of a partition, and is part of the names of its objects.
type Stamp struct {
	Epoch    batch.Epoch // of the leader that uploaded
	Sequence uint64      // one more than that of the manifest that the upload extends
	Nonce    uint64      // random, so that no object is overwritten; 0: there is no such manifest
}

// Pointer locates a partition's records in the bucket. Its size does not depend on how many there are.
type Pointer struct {
	// Manifest lists the objects. Without a nonce there are none, and it only bounds the stamps used so far.
	Manifest Stamp
	// Start is the log start offset that clients see. The manifest may still list objects below it.
	Start batch.Offset
	// End is where the next upload begins. It is at least Start.
	End          batch.Offset
	LastEpoch    batch.Epoch // leader epoch of the batch that ends at End, or NoEpoch if that was deleted before its upload
	Bytes        int64       // of the manifest's objects
	MaxTimestamp int64       // of the manifest's objects, in ms
	// Disabled means that tiering was turned off for the partition. Only Manifest is set, without a nonce.
	Disabled bool
}

// HasManifest reports whether the pointer references a manifest.
func (p Pointer) HasManifest() bool { return p.Manifest.Nonce != 0 }

// TierKey identifies a partition.
type TierKey struct {
	Topic     UUID
	Partition int32
}

// Backup is the state of the cluster's backups.
type Backup struct {
	Number uint64 // of the last backup that this cluster began; 0: none
	Nonce  uint64 // of that backup
	First  uint64 // the number of its first backup since it claimed the bucket
	Time   int64  // of the last backup that it completed, in ms; 0: none
	// Detached means that another cluster owns the bucket. This one reads it, and changes nothing in it.
	Detached bool
}

// Tiers is the metadata of tiered storage.
type Tiers struct {
	Pointers   immutable.Map[TierKey, Pointer]
	Tombstones immutable.Map[UUID, string] // IDs and names of deleted topics whose objects may still exist
	Backup     Backup
}

// Pointer returns a partition's pointer. ok is false if nothing was committed yet, or if tiering was turned off.
func (t *Tiers) Pointer(topic UUID, partition int32) (p Pointer, ok bool) {
	p, ok = t.Pointers.Lookup(TierKey{topic, partition})
	return p, ok && !p.Disabled
}

// InUse reports whether any partition depends on the bucket.
func (t *Tiers) InUse() bool {
	for p := range t.Pointers.Values() {
		if !p.Disabled {
			return true
		}
	}
	return false
}

// Tiered reports whether tiered storage is enabled in the cluster.
func (i *Image) Tiered() bool { return i.Level(RemoteStorage) > 0 }

// EnableRemoteStorage raises RemoteStorage. Errors: ErrFeature if a registered broker does not support it.
func EnableRemoteStorage(i *Image) ([]Change, error) {
	if i.Tiered() {
		return nil, nil
	}
	if err := i.checkFeature(FeatureUpdate{RemoteStorage, 1, UpgradeOnly}); err != nil {
		return nil, err
	}
	return []Change{{record{kind: featureLevel, name: RemoteStorage, level: 1}}}, nil
}

// checkRemoteStorage restricts what administrators may do with RemoteStorage. Errors: ErrFeature.
func (i *Image) checkRemoteStorage(level int16) error {
	switch {
	case level > i.Level(RemoteStorage):
		return fmt.Errorf("%w: the controller raises %s once all brokers have remote.storage.url", ErrFeature, RemoteStorage)
	case level == 0 && i.Tiers.InUse():
		return fmt.Errorf("%w: %s cannot be lowered while topics have records in the bucket; set remote.storage.enable=false "+
			"and remote.log.delete.on.disable=true on all topics first", ErrFeature, RemoteStorage)
	}
	return nil
}

// SetPointer replaces a partition's pointer. decisions.CommitPointers decides whether it may.
func SetPointer(at TierKey, p Pointer) Change {
	return Change{record{kind: pointerSet, id: at.Topic, partitions: uint32(at.Partition), tier: &tierRecord{pointer: p}}}
}

// SetBackup replaces the state of the backups.
func SetBackup(b Backup) Change { return Change{record{kind: backupSet, tier: &tierRecord{backup: b}}} }

// RemoveTombstone records that the objects of a deleted topic are gone. A missing tombstone is not an error.
func RemoveTombstone(topic UUID) Change { return Change{record{kind: tombstoneRemoved, id: topic}} }

// tierRecord is the body of a pointerSet or a backupSet.
type tierRecord struct {
	pointer Pointer
	backup  Backup
}

// setTiers applies a record of tiered storage.
func (d *draft) setTiers(r record) error {
	if !d.Tiered() {
		return fmt.Errorf("%w: kind %d needs %s 1", errRecord, r.kind, RemoteStorage)
	}
	switch r.kind {
	case pointerSet:
		t, p := d.ByID.Get(r.id), r.tier.pointer
		if t == nil || r.partitions >= uint32(t.Partitions) || p.Start < 0 || p.End < p.Start {
			return fmt.Errorf("%w: pointer to [%d, %d) of partition %d of topic %v", errRecord, p.Start, p.End, r.partitions, r.id)
		}
		d.Tiers.Pointers = d.Tiers.Pointers.With(TierKey{r.id, int32(r.partitions)}, p)
	case tombstoneSet:
		d.Tiers.Tombstones = d.Tiers.Tombstones.With(r.id, r.name)
	case tombstoneRemoved:
		d.Tiers.Tombstones = d.Tiers.Tombstones.Without(r.id)
	case backupSet:
		d.Tiers.Backup = r.tier.backup
	}
	return nil
}

// deleteTiers replaces a deleted topic's pointers with a tombstone. Even a topic without pointers gets one, because an
// upload may be in progress.
func (d *draft) deleteTiers(t *Topic) {
	if !d.Tiered() {
		return
	}
	for n := range t.Partitions {
		d.Tiers.Pointers = d.Tiers.Pointers.Without(TierKey{t.ID, int32(n)})
	}
	d.Tiers.Tombstones = d.Tiers.Tombstones.With(t.ID, t.Name)
}

// appendRecords appends the state as the records of a snapshot.
func (t *Tiers) appendRecords(out []record) []record {
	order := func(a, b UUID) int { return bytes.Compare(a[:], b[:]) }
	for _, at := range slices.SortedFunc(t.Pointers.Keys(), func(a, b TierKey) int {
		return cmp.Or(order(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	}) {
		out = append(out, SetPointer(at, t.Pointers.Get(at)).record)
	}
	for _, id := range slices.SortedFunc(t.Tombstones.Keys(), order) {
		out = append(out, record{kind: tombstoneSet, id: id, name: t.Tombstones.Get(id)})
	}
	if t.Backup != (Backup{}) {
		out = append(out, SetBackup(t.Backup).record)
	}
	return out
}

func appendPointer(dst []byte, p Pointer) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(p.Manifest.Epoch))
	dst = appendUint64s(dst, p.Manifest.Sequence, p.Manifest.Nonce, uint64(p.Start), uint64(p.End))
	dst = binary.BigEndian.AppendUint32(dst, uint32(p.LastEpoch))
	return append(appendUint64s(dst, uint64(p.Bytes), uint64(p.MaxTimestamp)), bit(p.Disabled))
}

func (d *decoder) pointer() Pointer {
	return Pointer{
		Manifest: Stamp{batch.Epoch(d.u32()), d.u64(), d.u64()}, Start: batch.Offset(d.u64()), End: batch.Offset(d.u64()),
		LastEpoch: batch.Epoch(d.u32()), Bytes: int64(d.u64()), MaxTimestamp: int64(d.u64()), Disabled: d.bit(),
	}
}

func appendBackup(dst []byte, b Backup) []byte {
	return append(appendUint64s(dst, b.Number, b.Nonce, b.First, uint64(b.Time)), bit(b.Detached))
}

func (d *decoder) backup() Backup { return Backup{d.u64(), d.u64(), d.u64(), int64(d.u64()), d.bit()} }

func appendUint64s(dst []byte, all ...uint64) []byte {
	for _, v := range all {
		dst = binary.BigEndian.AppendUint64(dst, v)
	}
	return dst
}
