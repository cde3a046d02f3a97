package lag

import "testing"

func TestOffsets(t *testing.T) {
	for p, want := range map[Position]int64{
		{Committed: 0, Reset: 3, End: 10}:    10,
		{Committed: 4, Finished: 2, End: 10}: 4,
		{Committed: 12, End: 10}:             0,
		{Committed: -1, Reset: 3, End: 10}:   7,
		{Committed: -1, Reset: 12, End: 10}:  0,
	} {
		if got := p.Offsets(); got != want {
			t.Errorf("%+v: got %d, want %d", p, got, want)
		}
	}
}
