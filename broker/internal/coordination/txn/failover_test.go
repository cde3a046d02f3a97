package txn

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/base/clock/clocktest"
)

// TestTimedOutProducerRecoversAfterFailover checks that a producer whose transaction timed out can get the next epoch,
// even from a coordinator that only loaded the abort.
func TestTimedOutProducerRecoversAfterFailover(t *testing.T) {
	for name, x := range map[string]struct{ self, next Producer }{
		"the next epoch":   {Producer{7, 5}, Producer{7, 6}},
		"the last epoch":   {Producer{7, lastEpoch - 1}, Producer{7, lastEpoch}},
		"epochs exhausted": {Producer{7, lastEpoch}, Producer{}}, // gets a new producer ID
	} {
		for where, again := range map[string]bool{"here": false, "elsewhere": true} {
			t.Run(name+", "+where, func(t *testing.T) {
				l := harnessAt(t, meta(Ongoing, x.self.ID, x.self.Epoch, 2))
				l.now, _ = l.core.Deadline()
				l.step(Tick{})
				if again {
					l.reload()
				}
				a := l.init(&x.self)
				if a.Err != nil || x.next != (Producer{}) && a.Producer != x.next || a.Epoch == MaxEpoch {
					t.Errorf("%+v, want %+v", a, x.next)
				}
			})
		}
	}
}

// TestLoadWithClockAhead checks that downtime which is not accepted yet times out transactions, but expires no ID.
func TestLoadWithClockAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := new(fakeEnv)
		c := r.start(t)
		initID(t, c, "idle")
		checkErr(t, "add", wait(t, c.AddPartitions("busy", initID(t, c, "busy"), tps(0), 0)).Err, nil)
		c.Close()
		c = r.start(t, func(o *Options) {
			o.Clock = clocktest.Jumped(func() time.Time { return time.Now().Round(0).AddDate(1, 0, 0) }, time.Now)
		})
		defer c.Close()
		time.Sleep(50 * time.Second)
		for id, want := range map[string]State{"idle": Empty, "busy": CompleteAbort} {
			if d, err := c.Describe(id); err != nil || d.State != want {
				t.Errorf("%s: %+v, %v", id, d, err)
			}
		}
	})
}
