package meta

import (
	"bytes"
	"errors"
	"testing"

	"github.com/streambus/streambus/engine/batch"
)

func TestTiers(t *testing.T) {
	must := func(i *Image, err error) *Image {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return i
	}
	one := Placement{Replicas: Replicas{Brokers: []int32{1}}}
	kept, deleted := TierKey{Topic: UUID{1}}, TierKey{Topic: UUID{2}}
	i := must(new(Image).With(1, append(NewTopic(kept.Topic, "kept", nil, one), NewTopic(deleted.Topic, "deleted", nil, one)...)...))
	if _, err := i.With(2, SetPointer(kept, Pointer{})); !errors.Is(err, errRecord) {
		t.Errorf("a pointer at level 0: %v", err)
	}
	if _, err := EnableRemoteStorage(must(i.With(2, RegisterBroker(Broker{ID: 1})))); !errors.Is(err, ErrFeature) {
		t.Errorf("enabled with a broker of an older release: %v", err)
	}
	if err := i.checkRemoteStorage(1); !errors.Is(err, ErrFeature) {
		t.Errorf("an administrator raised the level: %v", err)
	}
	enable, _ := EnableRemoteStorage(i)
	i = must(i.With(2, append(enable, SetPointer(kept, Pointer{End: 1}), SetPointer(deleted, Pointer{End: 1}),
		SetBackup(Backup{Number: 3}), RemoveTopic(deleted.Topic))...))
	if i.Tiers.Pointers.Len() != 1 || i.Tiers.Tombstones.Get(deleted.Topic) != "deleted" {
		t.Errorf("after a deletion: %d pointers, %d tombstones", i.Tiers.Pointers.Len(), i.Tiers.Tombstones.Len())
	}
	if err := i.checkRemoteStorage(0); !errors.Is(err, ErrFeature) {
		t.Errorf("a downgrade with a pointer: %v", err)
	}

	size := len(i.State())
	for n := range 100_000 {
		i = must(i.With(3, SetPointer(kept, Pointer{Manifest: Stamp{Sequence: uint64(n), Nonce: 1}, End: batch.Offset(n)})))
	}
	if len(i.State()) != size {
		t.Errorf("uploads grew the image from %d to %d bytes", size, len(i.State()))
	}
	recs, err := decodeRecords(i.State())
	restored := &draft{unshared: true}
	for _, r := range recs {
		err = errors.Join(err, restored.restore(r))
	}
	if err != nil || !bytes.Equal(restored.State(), i.State()) || restored.Tiers.Backup.Number != 3 ||
		restored.Tiers.Pointers.Get(kept).End != 99_999 || restored.Tiers.Tombstones.Len() != 1 {
		t.Errorf("restored %+v, %v", restored.Tiers, err)
	}

	for _, r := range must(i.applyAll([]record{{kind: featureLevel, name: RemoteStorage}})).records() {
		if r.kind >= pointerSet {
			t.Errorf("after a downgrade the snapshot has kind %d", r.kind)
		}
	}
}
