package segment

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// alwaysCached is a file whose pages the kernel has read ahead.
type alwaysCached struct{ disk.File }

func (alwaysCached) InCache(int64, int64) bool { return true }

func (f alwaysCached) ReadCached(p []byte, off int64) (int, error) { return f.ReadAt(p, off) }

// A check that began before a direct write does not vouch for the batch that it adds to the last unit.
func TestCheckDoesNotTrustALaterDirectWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, all := sized(t, disk.NewMem(), "/d", 1000)
		s.file = alwaysCached{s.file}
		earlier, at := s.Sums(), s.Size()
		var b batch.Builder
		b.Add(time.UnixMilli(1), nil, make([]byte, 1000))
		added := b.Batch()
		added.Stamp(s.Next(), 5)
		if err := s.Write([][]byte{added}, at); err != nil {
			t.Fatal(err)
		}
		bits{t, s.file}.flip(8 * (at + 500))
		s.AppendDirect(added, int64(len(added)))
		if err := earlier.Check(0, at); err != nil {
			t.Fatal(err)
		}
		wantCorruption(t, s.Sums().CheckCold(at, s.Size()), s, append(all, placed{added, at}), at+500)
	})
}
