package engine

import (
	"path"
	"sync/atomic"
	"testing"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

func TestOversizedAgreesWithRead(t *testing.T) {
	sizes := []int{100, 300_000, 300_000, 100, 100, 5000, 200_000, 100, 400_000}
	for name, add := range map[string]func(*coldLog, *testing.T, batch.Epoch, ...int){
		"stored": (*coldLog).add, "cached": (*coldLog).addCached,
	} {
		t.Run(name, func(t *testing.T) {
			o := smallOptions(disk.NewMem(), "/d")
			o.CommitFileBytes = 4 << 20
			c := newColdLog(t, mustOpen(t, o), "t-0", LogOptions{SegmentBytes: 700_000})
			add(c, t, 3, sizes...)
			r := replicaControl{l: c.Log}
			for from := range c.EndOffset() {
				b := c.batches[from/2]
				for _, limit := range []int{0, len(b) - 1, len(b), 250_000} {
					want := 0
					if len(b) > limit {
						want = len(b)
					}
					if got := r.Oversized(from, c.EndOffset(), limit); got != want {
						t.Errorf("offset %d, limit %d: %d, want %d", from, limit, got, want)
					}
				}
				if got := r.Oversized(from, b.NextOffset()-1, 0); got != 0 {
					t.Errorf("offset %d: %d for a batch that is not below the end", from, got)
				}
			}
		})
	}
}

func TestOversizedReadsOnlyHeaders(t *testing.T) {
	var reads atomic.Int32
	fs := disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
		if op == "read" && path.Ext(name) == ".log" {
			reads.Add(1)
		}
		return nil
	})
	c := newColdLog(t, mustOpen(t, coldOptions(fs, "/d")), "t-0", LogOptions{}, 300_000, 300_000, 300_000)
	// Verifying or reading the batch would find this.
	must(t, poke(fs, partsOf(c.Log)[0].seg.Path, 450_000))
	c.evict(t)
	r := replicaControl{l: c.Log}
	reads.Store(0)
	if got := r.Oversized(2, 6, 400_000); got != 0 || reads.Load() > 0 {
		t.Errorf("a batch that the index shows to fit: %d, after %d reads", got, reads.Load())
	}
	if got := r.Oversized(2, 6, 200_000); got != len(c.batches[1]) || reads.Load() > 2 {
		t.Errorf("a batch that does not fit: %d, after %d reads", got, reads.Load())
	}
}
