package seal

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/streambus/streambus/engine/batch"
)

// Checksums that were taken while copying give the same seal as a pass over the stamped batch, also if it was expected
// elsewhere.
func TestDraftWithBlocks(t *testing.T) {
	random := make([]byte, 19*BlockSize)
	_, _ = rand.NewChaCha8([32]byte{}).Read(random)
	for _, pos := range []int{0, 100, BlockSize - batch.PrefixSize, BlockSize - 10, BlockSize} {
		for _, size := range []int{100, BlockSize + batch.PrefixSize, 2 * BlockSize, len(random)} {
			for _, miss := range []int{0, 4096} {
				var want summer
				d := NewDraft(0, 4096)
				want.add(random[:pos])
				d.sums.add(random[:pos])
				d.h.Size = int64(pos)

				var known Blocks
				b := make(batch.Batch, size)
				known.Copy(b, random[:size], int64(pos+miss))
				if !bytes.Equal(b, random[:size]) {
					t.Fatalf("%d bytes at %d: the copy differs", size, pos)
				}
				b.Stamp(7, 3)
				want.add(b)
				d.Add(b, &known)
				if !reflect.DeepEqual(d.sums, want) || size == len(random) && known.n != len(known.sums) {
					t.Errorf("%d bytes at %d, expected at %d, %d known blocks: the checksums are %x, want %x",
						size, pos, pos+miss, known.n, d.sums.table, want.table)
				}
			}
		}
	}
}
