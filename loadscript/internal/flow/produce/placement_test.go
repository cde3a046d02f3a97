package produce

import (
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
)

func TestRotationLeavesAnUnreachableLeader(t *testing.T) {
	p := newPartitioner(&plan.Produce{Partitioner: plan.Rotate, Linger: time.Second}, 1<<20, 3, 0, 1)
	var got []int32
	for i := range time.Duration(7) {
		p.idled = true
		got = append(got, p.place(100, i*time.Second))
	}
	if !slices.Equal(got, []int32{0, 0, 1, 1, 2, 2, 0}) {
		t.Errorf("partitions %v", got)
	}
}

func TestPlacement(t *testing.T) {
	key := []byte("order-1")
	for name, c := range map[string]struct {
		flow plan.Produce
		key  []byte
		want int32
		ok   bool
	}{
		"a key is hashed": {key: key, want: gen.Partition(key, 100), ok: true},
		"a record without a key is left to its producer": {},
		"a pinned flow ignores the key":                  {flow: plan.Produce{Pinned: true, Partition: 7}, key: key, want: 7, ok: true},
		"a pinned flow needs no key":                     {flow: plan.Produce{Pinned: true, Partition: 7}, want: 7, ok: true},
	} {
		if got, ok := newPlacement(&c.flow, nil, 100)(c.key); got != c.want || ok != c.ok {
			t.Errorf("%s: partition %d, %t; want %d, %t", name, got, ok, c.want, c.ok)
		}
	}
}
