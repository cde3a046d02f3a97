package engine

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/streambus/streambus/engine/disk"
)

// reserveOnly is a disk that has nothing left but the reserve, once full is set.
type reserveOnly struct {
	disk.FS
	full atomic.Bool
}

func (d *reserveOnly) Free(name string) (int64, error) {
	if d.full.Load() {
		return 1 << 20, nil
	}
	return d.FS.Free(name)
}

// TestFullDiskIsReclaimedAtOnce checks that deleted records free their space while the clock stands still.
func TestFullDiskIsReclaimedAtOnce(t *testing.T) {
	for name, steps := range map[string][]string{
		"trim on a full disk":             {"fill", "trim"},
		"trim just before the disk fills": {"trim", "fill"},
		"trim of the active segment":      {"fill", "trim all"},
		"follower behind the leader":      {"fill", "restart"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fs := &reserveOnly{FS: disk.NewMem()}
				o := smallOptions(fs, "/d")
				o.ReserveBytes = 1 << 20
				e := mustOpen(t, o)
				l := mustLog(t, e, "t-0", LogOptions{SegmentBytes: 4096, Observer: newWatcher()})
				for range 3 { // a segment each
					must(t, appended(3000)(e, l))
				}
				for _, step := range steps {
					switch step {
					case "fill":
						fs.full.Store(true)
						if err := appended(3000)(e, l); !errors.Is(err, ErrFull) {
							t.Fatalf("append to a full disk: %v", err)
						}
					case "trim":
						must(t, l.Trim(2))
					case "trim all":
						must(t, l.Trim(3))
					case "restart":
						must(t, ReplicaOf(l).Restart(100))
					}
					synctest.Wait()
				}
				files, err := fs.ReadDir("/d/t-0")
				must(t, err)
				var segments []string
				for _, f := range files {
					if strings.Contains(f.Name, ".log") {
						segments = append(segments, f.Name)
					}
				}
				if len(segments) != 1 || segments[0] < "00000000000000000002.log" || !strings.HasSuffix(segments[0], ".log") {
					t.Errorf("segments %v remain of a log that starts at %d", segments, l.StartOffset())
				}
			})
		})
	}
}
