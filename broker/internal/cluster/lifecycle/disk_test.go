package lifecycle

import (
	"testing"
	"time"
)

// TestPauseIsNoDiskStall samples a write that stays outstanding across a pause of the process.
func TestPauseIsNoDiskStall(t *testing.T) {
	t.Parallel()
	c, start := stallClock{maxGap: time.Second}, time.Now()
	for _, step := range []struct{ ms, want time.Duration }{{0, 0}, {300, 300}, {600, 600}, {9000, 0}, {9300, 300}, {9600, 600}} {
		age := step.ms * time.Millisecond
		if got := c.sample(age, start.Add(age)); got != step.want*time.Millisecond {
			t.Errorf("after %v: stalled for %v, want %d ms", age, got, step.want)
		}
	}
}
