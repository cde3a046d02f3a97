package decisions

import (
	"errors"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/engine/batch"
)

func TestCommitPointers(t *testing.T) {
	at := meta.TierKey{Topic: meta.UUID{1}}
	old := meta.Pointer{Manifest: meta.Stamp{Epoch: 3, Sequence: 7, Nonce: 1}, Start: 10, End: 20, LastEpoch: 3}
	stamp := meta.Stamp{Epoch: 4, Sequence: 8, Nonce: 2}
	enable, _ := meta.EnableRemoteStorage(&meta.Image{})
	topic := meta.NewTopic(at.Topic, "t", nil, meta.Placement{Replicas: meta.Replicas{Brokers: []int32{1}, Leader: 1, Epoch: 4}})
	image, err := new(meta.Image).With(1, append(append(enable, topic...), meta.SetPointer(at, old))...)
	if err != nil {
		t.Fatal(err)
	}
	upload := func(op PointerOp, start, end batch.Offset) PointerCommit {
		return PointerCommit{at, op, 4, old.Manifest, meta.Pointer{Manifest: stamp, Start: start, End: end, LastEpoch: 4}}
	}
	advance := func(start batch.Offset) PointerCommit {
		return PointerCommit{TierKey: at, Op: AdvanceStart, Epoch: 4, Pointer: meta.Pointer{Start: start}}
	}
	extend, deposed := upload(Extend, 10, 30), upload(Extend, 10, 30)
	deposed.Epoch, deposed.Pointer.Manifest.Epoch = 3, 3
	for name, c := range map[string]struct {
		all      []PointerCommit
		detached bool
		rejected bool // the last one
		want     meta.Pointer
	}{
		"upload":                 {all: []PointerCommit{extend}, want: extend.Pointer},
		"deposed leader":         {all: []PointerCommit{deposed}, rejected: true, want: old},
		"two on one predecessor": {all: []PointerCommit{extend, upload(Extend, 10, 40)}, rejected: true, want: extend.Pointer},
		"end decreases":          {all: []PointerCommit{upload(Extend, 10, 15)}, rejected: true, want: old},
		"replace":                {all: []PointerCommit{upload(Replace, 0, 15)}, want: upload(Replace, 10, 15).Pointer},
		"detached":               {all: []PointerCommit{extend}, detached: true, rejected: true, want: old},
		"start decreases":        {all: []PointerCommit{advance(5)}, want: old},
		"deletion during upload": {all: []PointerCommit{advance(25), extend}, want: upload(Extend, 25, 30).Pointer},
		"deletion beyond upload": {all: []PointerCommit{advance(35), extend},
			want: meta.Pointer{Manifest: stamp, Start: 35, End: 35, LastEpoch: batch.NoEpoch}},
		"disabled during upload": {all: []PointerCommit{{TierKey: at, Op: Disable, Epoch: 4}, extend}, rejected: true,
			want: meta.Pointer{Manifest: meta.Stamp{Epoch: 4, Sequence: 8}, Disabled: true}},
	} {
		before, _ := image.With(2, meta.SetBackup(meta.Backup{Detached: c.detached}))
		changes, errs := CommitPointers(before, c.all)
		after, err := before.With(3, changes...)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if got := after.Tiers.Pointers.Get(at); got != c.want || errors.Is(errs[len(errs)-1], ErrPointer) != c.rejected {
			t.Errorf("%s: pointer %+v, errors %v; want %+v", name, got, errs, c.want)
		}
	}
}
