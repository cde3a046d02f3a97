package inspect_test

import (
	"strings"
	"testing"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/inspect"
)

// A follower of a compacted log receives batches with offset gaps between them. After a crash the commit log holds such
// batches above the checkpoint. Recovery accepts them, so verification must too.
func TestOffsetGapsOfAFollowerAreNotCorrupt(t *testing.T) {
	for name, batches := range map[string]int{"in one segment": 3, "across segments": 40} {
		t.Run(name, func(t *testing.T) {
			mem := disk.NewMem()
			s, err := openStore(mem, "/d")
			must(t, err)
			defer s.Close()
			l, err := s.open("follower", engine.Fsync)
			must(t, err)
			for i := range batches {
				b := makeBatch(i)
				b.Stamp(l.EndOffset()+3, 1)
				must(t, l.Log.Receive(b, nil))
			}
			end := l.EndOffset()
			must(t, l.w.Wait(end))

			crashed := synced(mem)
			if found := inspectPath(t, crashed, "/d", inspect.Options{Verify: true}).corruption(); len(found) > 0 {
				t.Errorf("false corruption: %+v", found)
			}
			recovered, err := openStore(crashed, "/d")
			must(t, err)
			defer recovered.Close()
			l, err = recovered.open("follower", engine.Fsync)
			must(t, err)
			if l.EndOffset() != end {
				t.Errorf("the recovered log ends at %d, want %d", l.EndOffset(), end)
			}
		})
	}
}

// The same gap is corruption if the checkpoint does not allow gaps in the log. An outdated checkpoint produces that.
func TestOffsetGapNeedsTheCheckpointFlag(t *testing.T) {
	mem := disk.NewMem()
	s, err := openStore(mem, "/d")
	must(t, err)
	defer s.Close()
	l, err := s.open("follower", engine.Fsync)
	must(t, err)
	outdated := files(t, synced(mem), "/d")["/d/checkpoint"]
	b := makeBatch(0)
	b.Stamp(3, 1)
	must(t, l.Log.Receive(b, nil))
	must(t, l.w.Wait(l.EndOffset()))

	all := files(t, synced(mem), "/d")
	all["/d/checkpoint"] = outdated
	found := inspectPath(t, diskOf(t, all), "/d", inspect.Options{Verify: true}).corruption()
	if len(found) == 0 || !strings.Contains(found[0].What, "but the commit log continues") {
		t.Errorf("the gap is not reported: %+v", found)
	}
}

// Truncating inside the gap at the start of a segment leaves that segment empty, and named for an offset below the
// log's end.
func TestOffsetGapTruncationIsNotCorrupt(t *testing.T) {
	mem := disk.NewMem()
	s, err := openStore(mem, "/d")
	must(t, err)
	l, err := s.open("follower", engine.Fsync)
	must(t, err)
	var last batch.Batch
	for i := 0; l.SizeBytes() <= 6<<10; i++ { // until a batch starts the second segment
		last = makeBatch(i)
		last.Stamp(l.EndOffset()+3, 1)
		must(t, l.Log.Receive(last, nil))
		must(t, l.w.Wait(l.EndOffset()))
	}
	must(t, l.Truncate(last.BaseOffset()-1))
	must(t, s.Close())
	for run := range 2 {
		if found := inspectPath(t, mem, "/d", inspect.Options{Verify: true}).corruption(); len(found) > 0 {
			t.Errorf("after %d restarts: %+v", run, found)
		}
		s, err = openStore(mem, "/d")
		must(t, err)
		must(t, s.Close())
	}
}
