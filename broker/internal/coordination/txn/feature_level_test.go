package txn

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestFeatureLevelUpgrade checks that timed-out producers can recover once transaction.version is raised under a
// running coordinator.
func TestFeatureLevelUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		level := int16(0)
		c := new(fakeEnv).start(t, func(o *Options) { o.Version, o.FeatureLevel = 0, func() int16 { return level } })
		defer c.Close()
		level = 2
		self := initID(t, c, "id")
		checkErr(t, "admit", wait(t, c.Admit("id", self, tps(0), true)).Errs[0], nil)
		time.Sleep(time.Minute + 11*time.Second) // the transaction times out
		if d, err := c.Describe("id"); err != nil || d.State != CompleteAbort {
			t.Fatalf("%+v, %v", d, err)
		}
		a := wait(t, c.EndTxn("id", self, false, 2))
		checkErr(t, "abort", a.Err, nil)
		if a.Producer != (Producer{self.ID, self.Epoch + 1}) {
			t.Errorf("the producer continues as %+v", a.Producer)
		}
	})
}
