package segment

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

func TestTrustAheadLastsLonger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var x trust
		x.set(0, 1, trustAheadFor)
		x.set(1, 2, trustFor) // must not inherit the longer time
		x.set(2, 3, trustAheadFor)
		want := func(margin time.Duration, want [3]bool) {
			t.Helper()
			runs := x.lasting(margin)
			if got := [3]bool{runs.has(0), runs.has(1), runs.has(2)}; got != want {
				t.Errorf("trusted: %v, want %v", got, want)
			}
		}
		want(0, [3]bool{true, true, true})
		want(trustFor, [3]bool{true, false, true})
		time.Sleep(trustFor)
		want(0, [3]bool{true, false, true})
		time.Sleep(trustAheadFor - trustFor)
		want(0, [3]bool{})
	})
}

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
		earlier.CheckAhead(0, at)
		wantCorruption(t, s.Sums().CheckCold(at, s.Size()), s, append(all, placed{added, at}), at+500)
	})
}
