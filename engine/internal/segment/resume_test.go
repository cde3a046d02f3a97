package segment

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

// A resumed segment equals a fully scanned one, for any end position and any timestamps.
func TestResumeEqualsScan(t *testing.T) {
	seed := testenv.Seed(0)
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 1))
	for round := range 30 {
		mem := disk.NewMem()
		if err := mem.MkdirAll("/d"); err != nil {
			t.Fatal(err)
		}
		from, err := Create(mem, "/d", 100, 200)
		if err != nil {
			t.Fatal(err)
		}
		var ends []int64
		ms := int64(1_000_000)
		for next := batch.Offset(100); len(ends) < 400; {
			switch round % 3 {
			case 0:
				ms++
			case 1:
				ms += rng.Int64N(7) - 3
			}
			var b batch.Builder
			b.Add(time.UnixMilli(ms), nil, []byte(strings.Repeat("x", rng.IntN(1500))))
			x := b.Batch()
			x.Stamp(next, 1)
			if err := from.Write([][]byte{x}, from.Size()); err != nil {
				t.Fatal(err)
			}
			from.Append(x, int64(len(x)))
			next = x.NextOffset()
			ends = append(ends, from.Size())
		}
		for range 20 {
			pos := ends[rng.IntN(len(ends))]
			open := func() *Segment {
				s, err := Open(mem, "/d", 100, 200)
				if err != nil {
					t.Fatal(err)
				}
				return s
			}
			want, got, headers := open(), open(), 0
			if _, err := want.Scan(pos, nil); err != nil {
				t.Fatal(err)
			}
			if err := got.Resume(from, pos); err != nil {
				t.Fatal(err)
			}
			if _, err := got.Scan(pos, func(batch.Batch) { headers++ }); err != nil {
				t.Fatal(err)
			}
			a, b := want.AppendIndex(nil), got.AppendIndex(nil)
			if !bytes.Equal(a, b) || want.Size() != got.Size() || want.Next() != got.Next() ||
				fmt.Sprint(want.Newest()) != fmt.Sprint(got.Newest()) {
				t.Fatalf("round %d, truncated at %d of %d: newest %+v, want %+v; %d and %d bytes of index", round, pos,
					from.Size(), got.Newest(), want.Newest(), len(b), len(a))
			}
			if headers > 200 {
				t.Errorf("%d headers were read", headers)
			}
		}
	}
}
