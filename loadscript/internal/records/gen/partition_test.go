package gen

import (
	"testing"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// The partitions are those that librdkafka 2.16 chose among 97. Sarama 1.61 chose those of fnv1a_random.
func TestKeysArePlacedAsByOtherClients(t *testing.T) {
	const spread = -1
	keys := [][]byte{nil, {}, []byte("a"), []byte("customer-1"), []byte("order-4711"), []byte("José"), {0, 0, 0x12, 0x67}}
	for hash, partitions := range map[plan.Hash][]int32{
		"":                  {spread, 35, 49, 20, 22, 10, 18},
		"murmur2_random":    {spread, 35, 49, 20, 22, 10, 18},
		"murmur2":           {35, 35, 49, 20, 22, 10, 18},
		"consistent_random": {spread, spread, 80, 76, 66, 30, 41},
		"consistent":        {0, 0, 80, 76, 66, 30, 41},
		"fnv1a_random":      {spread, 68, 49, 49, 32, 40, 76},
		"fnv1a":             {68, 68, 49, 49, 32, 40, 76},
	} {
		flow := &plan.Produce{Hash: hash}
		for i, key := range keys {
			got, hashed := Place(flow, key, 97)
			if want := partitions[i]; hashed == (want == spread) || (hashed && got != want) {
				t.Errorf("%s: key %q is in partition %d (%t), want %d", hash, key, got, hashed, want)
			}
		}
		if n := testing.AllocsPerRun(10, func() { Place(flow, keys[3], 97) }); n > 0 {
			t.Errorf("%s allocates %v times", hash, n)
		}
	}
}
