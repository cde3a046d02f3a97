package mirror

import (
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

// TestRefusedWriteStopsStream: the mirror does not advance past a refused chunk, nor write the one it has fetched since.
func TestRefusedWriteStopsStream(t *testing.T) {
	bad, good := partitionID{"bad", 0}, partitionID{"good", 0}
	writes := map[partitionID]int{}
	r := newReplicator(nil, func(_ context.Context, deliveries []delivery) map[partitionID]error {
		for _, d := range deliveries {
			writes[d.source.partitionID]++
		}
		return map[partitionID]error{bad: kerr.PolicyViolation}
	})
	streams := []*stream{{source: route{partitionID: bad}}, {source: route{partitionID: good}}}
	r.streams[bad], r.streams[good] = streams[0], streams[1]
	for offset := range int64(2) {
		f := fetched{chunk: chunk{next: offset + 1, records: 1}}
		r.write(t.Context(), []delivery{{stream: streams[0], fetched: f, offset: offset}, {stream: streams[1], fetched: f, offset: offset}})
	}
	if s := r.state(bad); s.running || !errors.Is(s.err, kerr.PolicyViolation) || writes[bad] != 1 || r.replicated("bad") != 0 {
		t.Errorf("the refused stream: %+v after %d writes", s, writes[bad])
	}
	if s := r.state(good); !s.confirmed || s.written != 2 || r.replicated("good") != 2 {
		t.Errorf("the other stream: %+v", s)
	}
}
