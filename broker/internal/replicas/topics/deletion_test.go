package topics

import (
	"errors"
	"testing"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
)

func TestDeleteRecordsRefusesTheRegistrysTopic(t *testing.T) {
	r := open(t, disk.NewMem())
	spec := Spec{Name: SchemasTopic, Partitions: 1, Settings: map[string]string{managedKey: "true", "cleanup.policy": "compact"}}
	if _, err := r.Create(t.Context(), spec); err != nil {
		t.Fatal(err)
	}
	if _, err := r.DeleteRecords(t.Context(), SchemasTopic, 0, ToHighWatermark); !errors.Is(err, ErrManaged) {
		t.Errorf("%v, want ErrManaged", err)
	}
}

func TestDeleteRecordsRefusesAFollower(t *testing.T) {
	r := startOutOfSync(t, stoppedWithRecord(t), 2, 1)
	if _, err := r.DeleteRecords(t.Context(), "a", 0, 1<<20); !errors.Is(err, partition.ErrNotLeader) {
		t.Errorf("%v, want ErrNotLeader", err)
	}
}

// A mirror deletes a topic to copy it again, but not one that applications may have written to meanwhile.
func TestDeleteMirrorSparesTopicsThatWereCutOver(t *testing.T) {
	r := open(t, disk.NewMem())
	a := r.create("a", 1)
	refused := func(why string) {
		t.Helper()
		if err := r.DeleteMirror(t.Context(), a.ID, 0); !errors.Is(err, ErrPolicy) {
			t.Fatalf("%s: %v", why, err)
		}
		r.wantLogs("a-0")
	}
	refused("never a mirror")
	for _, on := range []string{"true", "false", "true"} {
		r.mustSet(Resource{TopicResource, "a"}, mirrorKey+"="+on)
	}
	refused("a mirror again after a cutover")
	if err := r.DeleteMirror(t.Context(), a.ID, 1); err != nil {
		t.Fatal(err)
	}
	r.wantLogs()
}

// A log belongs to a partition only if it has exactly that partition's name.
func TestDropMatchingSparesSimilarNames(t *testing.T) {
	r := open(t, disk.NewMem())
	for _, name := range []string{"a-0", "a-00", "a-old"} {
		if _, err := r.engine.OpenLog(name, engine.LogOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	if err := dropMatching(r.engine, func(topic string, _ int) bool { return topic == "a" }); err != nil {
		t.Fatal(err)
	}
	r.wantLogs("a-00", "a-old")
}
