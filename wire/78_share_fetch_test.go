package wire

import (
	"bytes"
	"testing"

	"github.com/streambus/streambus/tools/testenv"
)

// Splicing the records in at the cuts gives the frame that copying them gives.
func TestShareFetchSplice(t *testing.T) {
	rng := testenv.Rand(t)
	const prefix = "an earlier response"
	for round := range 200 {
		version := int16(1 + round%2)
		r := randomOurs(rng, sides[1], KeyShareFetch, version).(*ShareFetchResponse)
		want := AppendResponseFrame([]byte(prefix), 7, r, version)
		records := map[[2]int][]byte{}
		for i := range r.Topics {
			for j := range r.Topics[i].Partitions {
				if p := &r.Topics[i].Partitions[j]; rng.IntN(4) > 0 {
					records[[2]int{i, j}] = p.Records
					p.Records, p.RecordsSize = nil, len(p.Records)
				}
			}
		}
		buf, cuts := AppendShareFetchFrame([]byte(prefix), []Cut{{At: 1}}, 7, r, version)
		var got []byte
		from := 0
		for _, c := range cuts[1:] {
			spliced := records[[2]int{c.Topic, c.Partition}]
			if c.Size == 0 || c.Size != len(spliced) {
				t.Fatalf("cut %+v for %d bytes", c, len(spliced))
			}
			got, from = append(append(got, buf[from:c.At]...), spliced...), c.At
		}
		if got = append(got, buf[from:]...); !bytes.Equal(got, want) {
			t.Fatalf("spliced %x\ncopied  %x", got, want)
		}
	}
}
