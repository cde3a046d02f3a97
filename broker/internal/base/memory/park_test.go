package memory

import (
	"slices"
	"testing"
	"testing/synctest"
)

// M5: only as many leases give way as are needed: the largest of the largest holder, whether they park before or after
// the request begins to wait.
func TestParkedLeasesGiveWay(t *testing.T) {
	for _, parkFirst := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			const unit = 16 << 10
			p := NewPool(4 * 20 * unit) // 20 units for polling
			lease := func() *Lease { return p.Account(func(int64) { t.Error("evicted") }).Lease(Poll) }
			holders, sizes := []string{"idle", "idle", "idle", "idle", "shop"}, []int64{5, 3, 3, 3, 6}
			var all []*Lease
			for _, n := range sizes {
				if all = append(all, lease()); !all[len(all)-1].TryResize(n * unit) {
					t.Fatal("one holder cannot fill the tier")
				}
			}
			var signals []<-chan struct{}
			park := func() {
				for i, l := range all {
					signals = append(signals, l.Park(holders[i]))
				}
			}
			if parkFirst {
				park()
			}
			granted := make(chan error, 1)
			go func() { granted <- lease().Resize(t.Context(), 4*unit) }()
			synctest.Wait()
			if !parkFirst {
				park()
			}
			var gaveWay []int
			for i, l := range all {
				if signaled := len(signals[i]) > 0; l.Unpark() != signaled || len(signals[i]) > 0 {
					t.Errorf("lease %d: its signal and Unpark disagree", i)
				} else if signaled {
					gaveWay = append(gaveWay, i)
					l.Release()
				}
			}
			synctest.Wait()
			if !slices.Equal(gaveWay, []int{0}) || len(granted) == 0 || <-granted != nil {
				t.Errorf("parked first %t: leases %v gave way", parkFirst, gaveWay)
			}
		})
	}
}
