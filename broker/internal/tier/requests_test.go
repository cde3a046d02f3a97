package tier

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/testsupport/buckettest"
)

// TestRequestsPerUpload pins the counts in docs/operations/tiered-storage.md, from which users estimate their bill.
func TestRequestsPerUpload(t *testing.T) {
	const rounds = 16 * 16
	synctest.Test(t, func(t *testing.T) {
		w := calmWorld(t, 1, 1, 64<<20)
		store, l := buckettest.Wrap(&w.objects), w.current()
		l.store = store
		for range rounds {
			w.extend(l.log.end + 1)
			if err := l.run(t.Context(), plan{op: decisions.Extend, upload: true, all: true}, time.Now(), 1); err != nil {
				t.Fatal(err)
			}
		}
		for op, name := range map[buckettest.Op]string{buckettest.Put: "PUT", buckettest.Get: "GET"} {
			if n := float64(len(store.Calls(op, ""))) / rounds; n < 2 || n > 2.1 {
				t.Errorf("an upload of one record takes %.2f %s requests", n, name)
			}
		}
	})
}
