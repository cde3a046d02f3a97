package engine

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"path"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/tools/testenv"
)

// stockLoad queues rounds of 16 KB batches for 64 logs on a disk whose commit log takes 10 ms for a sync, and whose
// segments take perPortion to open. It returns each log's acknowledged bytes. After an error it stops early.
func stockLoad(t *testing.T, fs disk.FS, perPortion time.Duration, rounds, descriptors int) (e *Engine, acked [][]byte) {
	var logs []*Log
	var watchers []*watcher
	o := smallOptions(disk.Inject(fs, func(op disk.Op, name string) error {
		if op == "sync" && path.Dir(name) == "/d/commit" {
			time.Sleep(10 * time.Millisecond)
		} else if op == "open" && path.Ext(name) == segment.Suffix {
			time.Sleep(perPortion)
		}
		return nil
	}), "/d")
	o.CommitFileBytes, o.CommitFiles, o.LargeCacheBytes = 8<<20, 2, 16<<20
	o.WriteOnceBytes = 96_000 // A heavy group may then place portions of three batches.
	e = mustOpen(t, o)
	e.SetNewLogLimit(func() int { return descriptors })
	for i := range 64 {
		watchers = append(watchers, newWatcher())
		logs = append(logs, mustLog(t, e, fmt.Sprint("t-", i), LogOptions{Observer: watchers[i]}))
	}
	acked = make([][]byte, len(logs))
	for round := range rounds {
		sent := make([][]byte, len(logs))
		for n := range 3 * len(logs) {
			i := n % len(logs)
			b := makeBatch(fmt.Sprint(round, n, strings.Repeat("x", 16_000)), 1, 0)
			at, err := logs[i].Append(batch.Batch(bytes.Clone(b)), 3, nil)
			if err != nil {
				return e, acked
			}
			b.Stamp(at.Base, 3)
			if sent[i] = append(sent[i], b...); n == 0 {
				synctest.Wait() // the others queue up behind its group
			}
		}
		for i, l := range logs {
			if watchers[i].Wait(l.EndOffset()) != nil {
				return e, acked
			}
			acked[i] = append(acked[i], sent[i]...)
		}
	}
	return e, acked
}

func TestStockLoadIsWrittenOnceIfThatIsCheaper(t *testing.T) {
	testenv.SkipSlowRace(t)
	// The first of six rounds measures the frames, and the second announces. Placing ends within three on a slow disk.
	for perPortion, want := range map[time.Duration]int64{10 * time.Microsecond: 4, 5 * time.Millisecond: 3} {
		synctest.Test(t, func(t *testing.T) {
			const roundBytes = 3 * 64 * 16_000
			e, _ := stockLoad(t, disk.NewMem(), perPortion, 6, 1000)
			if placed := e.Stats().DirectBytes / (roundBytes * 9 / 10); placed != want {
				t.Errorf("at %v for each portion, %d rounds were placed, want %d", perPortion, placed, want)
			}
			must(t, e.Close())
		})
	}
}

func TestPlacingKeepsToTheDescriptorLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const spare, portionBytes = 20, 3 * 16_200
		e, _ := stockLoad(t, disk.NewMem(), 0, 3, 64+spare) // the third round is placed
		if got := e.Stats().DirectBytes; got == 0 || got > spare*portionBytes {
			t.Errorf("%d bytes were placed, want at most %d portions of %d", got, spare, portionBytes)
		}
		must(t, e.Close())
	})
}

// The power fails while the portions of many logs are written or synced together.
func TestPowerCutUnderStockLoad(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipSlowRace(t)
	for _, writes := range []int{20, 70, 100} {
		synctest.Test(t, func(t *testing.T) {
			mem, cut := disk.NewMem(), new(cutter)
			cut.left.Store(1 << 30)
			opened := 0
			e, acked := stockLoad(t, disk.Inject(mem, func(op disk.Op, name string) error {
				if op == "open" && path.Ext(name) == segment.Suffix { // only the committer opens segments by now
					if opened++; opened == 3*64 {
						cut.left.Store(int64(writes))
					}
				}
				return cut.rule(op, name)
			}), 0, 6, 1000)
			if _ = e.Close(); e.Stats().DirectBytes == 0 || len(acked[0]) > 5*3*16_200 {
				t.Fatal("the power did not fail after a placed round")
			}
			o := smallOptions(mem.Crash(rand.New(rand.NewPCG(1, uint64(writes))), 0.5), "/d")
			e = mustOpen(t, o)
			for i, want := range acked {
				if got, err := readBytes(mustLog(t, e, fmt.Sprint("t-", i), LogOptions{}), 0, 1<<20); err != nil || !bytes.HasPrefix(got, want) {
					t.Fatalf("log %d has %d bytes, but %d were acknowledged: %v", i, len(got), len(want), err)
				}
			}
			must(t, e.Close())
		})
	}
}
