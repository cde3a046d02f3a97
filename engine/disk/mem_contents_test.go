package disk

import (
	"bytes"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// TestContentsMatchASlice changes any of several clones, and compares all of them with plain slices.
func TestContentsMatchASlice(t *testing.T) {
	position := rapid.OneOf(rapid.IntRange(0, 3*PageSize), rapid.SampledFrom([]int{PageSize - 1, PageSize, 2 * PageSize}))
	extend := func(b []byte, size int) []byte { return append(b, make([]byte, max(size-len(b), 0))...) }
	rapid.Check(t, func(t *rapid.T) {
		files, want := []contents{{}}, [][]byte{nil}
		for range 30 {
			i, at := rapid.IntRange(0, len(files)-1).Draw(t, "file"), position.Draw(t, "position")
			switch rapid.SampledFrom([]string{"write", "resize", "clone"}).Draw(t, "operation") {
			case "write":
				p := bytes.Repeat([]byte{rapid.ByteMax(3).Draw(t, "byte")}, 1+position.Draw(t, "length"))
				files[i].write(int64(at), p)
				want[i] = extend(want[i], at+len(p))
				copy(want[i][at:], p)
			case "resize":
				files[i].resize(int64(at))
				want[i] = extend(want[i], at)[:at]
			case "clone":
				files, want = append(files, files[i].clone()), append(want, slices.Clone(want[i]))
			}
			from := position.Draw(t, "from")
			for i, w := range want {
				got := bytes.Repeat([]byte{0xff}, len(w)+1)
				if n := files[i].read(int64(from), got); !bytes.Equal(got[:n], w[min(from, len(w)):]) {
					t.Fatalf("file %d of %d bytes: the %d bytes from %d differ", i, len(w), n, from)
				}
			}
		}
	})
}
