package tier

import (
	"log/slog"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
)

// A broker's view of a topic may lag behind the metadata. Only the metadata can say that the objects are to be dropped.
func TestOnlyTheMetadataDisablesTiering(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, logger := t.Context(), slog.New(slog.DiscardHandler)
	c, err := config.Load(config.Sources{Set: []string{"remote.storage.url=file:///bucket"}})
	must(err)
	e, err := engine.Open(ctx, engine.Options{Dir: "/d", FS: disk.NewMem(), CommitFileBytes: 1 << 20, CommitFiles: 2, ReserveBytes: -1})
	must(err)
	defer e.Close()
	journal, err := partition.Open(e, topics.MetadataTopic+"-0", 0, meta.LogOptions())
	must(err)
	store, err := meta.Open(ctx, journal)
	must(err)
	all, err := topics.Open(ctx, e, store, config.NewLive(c), logger)
	must(err)
	defer all.Close()

	// The topics are opened before the cluster enables tiered storage, so neither counts as tiered here.
	var pointers []meta.Change
	for name, enable := range map[string]string{"on": "true", "off": "false"} {
		topic, err := all.Create(ctx, topics.Spec{Name: name, Partitions: 1, Settings: map[string]string{"remote.storage.enable": enable}})
		must(err)
		pointers = append(pointers, meta.SetPointer(meta.TierKey{Topic: topic.ID}, meta.Pointer{Manifest: meta.Stamp{Sequence: 1, Nonce: 1}}))
	}
	must(store.Decide(ctx, meta.EnableRemoteStorage))
	must(store.Decide(ctx, func(*meta.Image) ([]meta.Change, error) { return pointers, nil }))

	m := &Manager{o: Options{Topics: all}, tiered: true}
	m.Reader = newReader(ctx, nil, store.Image, all.Live().View().Remote, 0, logger)
	m.poll(ctx, time.Now())
	if got := m.commits.pending; len(got) != 1 || got[0].Op != decisions.Disable || got[0].Topic != all.Topic("off").ID {
		t.Errorf("the commits are %+v, want only one that disables the topic %v", got, all.Topic("off").ID)
	}
}
