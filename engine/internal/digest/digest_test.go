package digest

import (
	"fmt"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// logOf returns a log with one record of about 100 bytes for each key, its size, and the count of its scans.
func logOf(keys int) (log Log, size int64, scans *int) {
	var batches []batch.Batch
	for base := 0; base < keys; base += 100 {
		var b batch.Builder
		for i := range 100 {
			b.Add(time.UnixMilli(1), fmt.Append(nil, "key", base+i), make([]byte, 80))
		}
		built := b.Batch()
		built.Stamp(batch.Offset(base), 1)
		batches, size = append(batches, built), size+int64(len(built))
	}
	scans = new(int)
	return Log{Open: batch.NoOffset, Scan: func(f func(batch.Batch) error) (err error) {
		*scans++
		for i := 0; i < len(batches) && err == nil; i++ {
			err = f(batches[i])
		}
		return err
	}}, size, scans
}

// G4
func TestLargeTableTakesMorePasses(t *testing.T) {
	const keys = 10_000
	log, _, scans := logOf(keys)
	r := Range{To: keys, Compacted: keys, Salt: 1}
	want, err := Compute(log, r, keys)
	if err != nil || *scans != 1 {
		t.Fatalf("%d scans, %v", *scans, err)
	}
	for _, limit := range []int{keys - 1, 3000, 1000} {
		*scans = 0
		got, err := Compute(log, r, limit)
		if least, most := (keys+limit-1)/limit, keys*3/2/limit+1; err != nil || got != want || *scans < least || *scans > most {
			t.Errorf("with %d keys: %+v after %d scans, %v; want %+v after %d to %d", limit, got, *scans, err, want, least, most)
		}
	}
}

func BenchmarkCompute(b *testing.B) {
	const keys = 1_000_000
	log, size, _ := logOf(keys)
	for name, compacted := range map[string]batch.Offset{"batches": 0, "table": keys} {
		b.Run(name, func(b *testing.B) {
			b.SetBytes(size)
			for b.Loop() {
				if _, err := Compute(log, Range{To: keys, Compacted: compacted}, keys); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
