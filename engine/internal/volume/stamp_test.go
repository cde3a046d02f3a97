package volume

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/internal/steady"
)

// A repeated Stamp takes no lock, and still follows the majority at once.
func TestRepeatedStamp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		wall := time.Now().Round(0)
		c := &times{now: func() time.Time { return wall }, begun: time.Now()}
		c.clock = steady.New(c.reading(), time.Minute)
		expect := func(want time.Time) {
			t.Helper()
			if got := c.Stamp(); !got.Equal(want) {
				t.Errorf("stamp %v, want %v", got, want)
			}
		}
		expect(wall)
		c.mu.Lock()
		expect(wall)
		c.mu.Unlock()

		peer := steady.Peer{Now: wall.Add(time.Hour), Skew: time.Hour}
		c.ObserveClocks([]steady.Peer{peer, peer}, 3)
		expect(peer.Now)
		expect(peer.Now)
	})
}
