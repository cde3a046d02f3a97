//go:build e2e

package proof

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/proof/victim"
	"github.com/streambus/streambus/tools/testenv"
)

// TestReserveOnRealFileSystems fills ext4 and XFS through segments of the default size. Each log must stop at its part of
// the reserve, although its segment is then larger than the free space, and retention must empty the disk,
// even after another program has taken the rest.
func TestReserveOnRealFileSystems(t *testing.T) {
	const reserve, room, tolerance = 8 << 20, 48 << 20, 1 << 20
	for _, kind := range []string{"ext4", "xfs"} {
		t.Run(kind, func(t *testing.T) {
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			v := newVolume(t, kind, 320<<20)
			e, err := engine.Open(context.Background(), engine.Options{
				Dir: filepath.Join(v.dir, "data"), CommitFileBytes: 2 << 20, CommitFiles: 2, ReserveBytes: reserve,
				LargeCacheBytes: 16 << 20, TidyInterval: 20 * time.Millisecond,
			})
			must(err)
			defer func() { must(e.Close()) }()
			ballast, err := disk.OS{}.Create(filepath.Join(v.dir, "ballast"))
			must(err)
			must(errors.Join(ballast.Allocate(e.Stats().FreeBytes-room), ballast.Close()))

			fill := func(name string, o engine.LogOptions, floor int64) *engine.Log {
				w := victim.NewWatcher()
				o.Observer = w
				l, err := e.OpenLog(name, o)
				for seq := uint32(0); err == nil; seq++ {
					var at engine.Appended
					if at, err = l.Append(victim.Make(victim.ID{Log: name, Seq: seq}, 500_000), victim.Epoch, nil); err == nil {
						err = w.Wait(at.Last + 1)
					}
				}
				if free := e.Stats().FreeBytes; !errors.Is(err, engine.ErrFull) || free < floor-tolerance/4 || free > floor+tolerance {
					t.Fatalf("%s stops with %d KiB free, want %d: %v", name, free>>10, floor>>10, err)
				}
				return l
			}
			records := fill("records-0", engine.LogOptions{}, reserve)
			fill("offsets-0", engine.LogOptions{Reserve: true}, reserve/2)
			fill("metadata-0", engine.LogOptions{Reserve: true, Metadata: true}, reserve/16)
			takeTheRest(t, v.dir)
			must(records.SetOptions(engine.LogOptions{RetentionTime: time.Millisecond}))
			// On ext4 the blocks that are reserved for root are refilled first, and do not count as free.
			testenv.Eventually(t, "retention frees the disk", func() bool { return e.Stats().FreeBytes > room/4 })
		})
	}
}

// takeTheRest fills a file system until it has room for neither a block nor, on XFS, a file.
func takeTheRest(t *testing.T, dir string) {
	f, err := os.Create(filepath.Join(dir, "rest"))
	for size := 1 << 20; size >= 1024 && (err == nil || disk.IsFull(err)); size /= 2 {
		for err = nil; err == nil; {
			if _, err = f.Write(make([]byte, size)); err == nil {
				err = f.Sync()
			}
		}
	}
	if closed := f.Close(); !disk.IsFull(err) || closed != nil {
		t.Fatal(err, closed)
	}
	for i := 0; i < 100 && os.WriteFile(filepath.Join(dir, fmt.Sprint("small-", i)), []byte{1}, 0o600) == nil; i++ {
	}
}
