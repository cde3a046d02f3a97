package tier

import (
	"errors"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/topics/reconcile"
	"github.com/streambus/streambus/broker/internal/tier/backup"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

func TestObjectsForACopy(t *testing.T) {
	// The page that lists offsets [30, 40) is lost.
	contents := &backup.Contents{Objects: []format.Object{{Base: 10, End: 20}, {Base: 20, End: 30}, {Base: 40, End: 50}},
		Epochs: []format.EpochStart{{Epoch: 1, Start: 0}, {Epoch: 3, Start: 25}}}
	for name, x := range map[string]struct {
		start, end batch.Offset
		epoch      batch.Epoch
		objects    int
		want       reconcile.Evidence
	}{
		"a prefix":            {0, 25, 1, 2, reconcile.Elsewhere},
		"after the lost page": {40, 45, 3, 1, reconcile.Elsewhere},
		"all deleted":         {0, 10, 0, 0, reconcile.Elsewhere},
		"another history":     {0, 26, 1, 2, reconcile.InDoubt},
		"beyond the upload":   {40, 51, 3, 1, reconcile.InDoubt},
		"across the page":     {20, 45, 3, 2, reconcile.Missing},
	} {
		objects, got := objectsFor(contents, meta.Pointer{Start: 10, End: 50}, x.start, engine.Prefix{End: x.end, Epoch: x.epoch})
		if len(objects) != x.objects || got != x.want {
			t.Errorf("%s: %d objects and evidence %d, want %d and %d", name, len(objects), got, x.objects, x.want)
		}
	}
}

func TestOtherRecordsRestoreNoObject(t *testing.T) {
	var records batch.Builder
	records.Add(time.UnixMilli(1), nil, []byte("value"))
	b, builder := records.Batch(), format.NewBuilder(0)
	builder.Add(b)
	o, _, _ := builder.Finish(format.Stamp{}, nil)
	b.Stamp(0, 7)
	// The Manager has no store, so any request would panic.
	err := new(Manager).restoreObject(t.Context(), format.Partition{}, o, func(f func(batch.Batch) error) error { return f(b) })
	if !errors.Is(err, bucket.ErrNotFound) {
		t.Error(err)
	}
}
