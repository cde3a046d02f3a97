//go:build !portable

package disk

import (
	"bytes"
	"path"
	"testing"
)

func TestAdvance(t *testing.T) {
	bufs := [][]byte{[]byte("abc"), {}, []byte("defg"), []byte("h")}
	want := bytes.Join(bufs, nil)
	for first := range len(want) + 1 { // written in two steps of any size, nothing is lost or repeated
		for then := range len(want) - first + 1 {
			rest, skip := advance(bufs, 0, first)
			rest, skip = advance(rest, skip, then)
			if left := bytes.Join(rest, nil); !bytes.Equal(left[min(skip, len(left)):], want[first+then:]) {
				t.Fatalf("%d, then %d: %q, skip %d", first, then, rest, skip)
			}
		}
	}
}

func TestWritingAllocatesNothing(t *testing.T) {
	f := must[File](t)(OS{}.Create(path.Join(t.TempDir(), "f")))
	defer f.Close()
	bufs := [][]byte{make([]byte, 100), make([]byte, 200)}
	if n := testing.AllocsPerRun(100, func() {
		if err := f.WriteVec(bufs, 0); err != nil {
			t.Fatal(err)
		}
	}); n > 0 {
		t.Errorf("%.0f allocations a write", n)
	}
}
