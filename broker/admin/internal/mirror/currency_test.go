package mirror

import (
	"testing"
	"time"
)

func TestOffsetsCurrency(t *testing.T) {
	copied, read := time.Unix(100, 0), time.Unix(200, 0)
	s := &snapshot{caughtUp: map[string]time.Time{"t": copied}}
	for name, c := range map[string]struct {
		topic  string
		offset int64
		final  bool
		want   time.Time
	}{
		"within the copy":          {"t", 5, false, read},
		"beyond the copy":          {"t", 6, false, copied},
		"beyond a final copy":      {"t", 6, true, read},
		"beyond an unfinished one": {"new", 6, false, time.Time{}},
	} {
		p := position{partitionID: partitionID{c.topic, 0}, source: commit{offset: c.offset}, targetEnd: 5}
		if got := s.offsetsCurrency([]*group{{positions: []position{p}}}, read, c.final); !got.Equal(c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
