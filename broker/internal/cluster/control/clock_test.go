package control

import (
	"testing"
	"time"
)

func TestMajorityTime(t *testing.T) {
	for _, x := range []struct {
		clocks  []int64
		brokers int
		want    int64
	}{
		{[]int64{900, 10, 11}, 3, 11},        // one is ahead
		{[]int64{10, 11, 1}, 3, 10},          // one is behind, and holds back nothing
		{[]int64{900, 10}, 3, 10},            // two disagree, and the third is down
		{[]int64{900, 901, 10, 11}, 4, 11},   // half are ahead
		{[]int64{900, 901, 10}, 5, 10},       // most that respond are ahead, but not most of the cluster
		{[]int64{900, 10}, 5, 10},            // too few respond
		{[]int64{900, 901, 902, 10}, 5, 900}, // the majority decides
	} {
		var clocks []time.Time
		for _, s := range x.clocks {
			clocks = append(clocks, time.Unix(s, 0))
		}
		if got := majorityTime(clocks, x.brokers).Unix(); got != x.want {
			t.Errorf("%v of %d brokers: %d, want %d", x.clocks, x.brokers, got, x.want)
		}
	}
}
