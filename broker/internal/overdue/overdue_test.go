package overdue

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestABubbleHasTimeOfItsOwn: where hours pass at once, no test is late.
func TestABubbleHasTimeOfItsOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		Watch(t)
		time.Sleep(10 * limit * time.Second)
	})
	watched.Lock()
	defer watched.Unlock()
	if len(watched.seconds) > 0 {
		t.Errorf("%d tests are watched that have ended", len(watched.seconds))
	}
}
