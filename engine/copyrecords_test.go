package engine

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/internal/enginectl"
	"github.com/streambus/streambus/tools/testenv"
)

// The power is cut at each operation of CopyLog. A copy that awaits evidence is whole, and goes with its log.
func TestCopyLogCutAnywhere(t *testing.T) {
	testenv.SkipSlowRace(t)
	for n, copied := int64(0), false; !copied; n++ {
		mem, cut := disk.NewMem(), &cutter{}
		cut.left.Store(1 << 40)
		e := mustOpen(t, crashOptions(disk.Inject(mem, cut.rule)))
		_, batches := numbered(t, e, "t-0", 500, LogOptions{SegmentBytes: 3000})
		cut.left.Store(n)
		_, err := e.Control().CopyLog("t-0", enginectl.TieredCopy)
		copied = err == nil
		after := mustOpen(t, crashOptions(mem.Crash(rand.New(rand.NewPCG(uint64(n), 1)), 0.5)))
		_ = e.Close()
		copies := slices.DeleteFunc(after.Control().Copies(), func(c enginectl.Copy) bool { return !c.State.Unsettled() })
		if copied && len(copies) != 1 {
			t.Fatalf("the copies are %+v", copies)
		}
		for _, c := range copies {
			var read []byte
			must(t, after.Control().ScanCopy(c.Dir, 1, 11, func(b batch.Batch) error { read = append(read, b...); return nil }))
			if !bytes.Equal(read, slices.Concat(batches[1:11]...)) {
				t.Errorf("cut at operation %d: the copy has other batches", n)
			}
			must(t, after.Drop("t-0"))
			if left := after.Control().Copies(); len(left) > 0 {
				t.Errorf("a dropped log leaves %+v", left)
			}
		}
		must(t, after.Close())
	}
}

func TestCopyExtentIgnoresOnlyPadding(t *testing.T) {
	mem := disk.NewMem()
	e := mustOpen(t, smallOptions(mem, "/d"))
	l, batches := numbered(t, e, "t-0", 500, LogOptions{})
	dir, err := e.Control().CopyLog("t-0", enginectl.TieredCopy)
	must(t, err)
	for fill, want := range []error{nil, ErrCorrupt} {
		overwrite(t, mem, dir+"/00000000000000000000.log", append(slices.Concat(batches...), bytes.Repeat([]byte{byte(fill)}, 100)...), 0)
		if start, all, err := e.Control().CopyExtent(dir); !errors.Is(err, want) || start != 0 || all.End != l.EndOffset() {
			t.Errorf("followed by bytes of %d: [%d, %d), %v", fill, start, all.End, err)
		}
	}
}
