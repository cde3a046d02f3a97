package overdue

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestSynctestTimeIsIgnored checks that hours of virtual time do not trigger the watchdog.
func TestSynctestTimeIsIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		Watch(t)
		time.Sleep(10 * limit * time.Second)
	})
	watched.Lock()
	defer watched.Unlock()
	if len(watched.seconds) > 0 {
		t.Errorf("%d finished tests are still watched", len(watched.seconds))
	}
}
