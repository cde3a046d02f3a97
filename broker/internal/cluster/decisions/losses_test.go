package decisions

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/engine/batch"
)

func TestElectionsRecordPossibleLosses(t *testing.T) {
	for name, x := range map[string]struct {
		relaxed, repaired, suspect bool
		want                       batch.Epoch
	}{
		"a power cut tears an unacknowledged write": {suspect: true},
		"a relaxed topic restarts":                  {relaxed: true},
		"a relaxed topic loses power":               {relaxed: true, suspect: true, want: 3},
		"another log is repaired":                   {repaired: true},
		"the log is repaired":                       {repaired: true, suspect: true, want: 3},
	} {
		c := newCluster(t, 3)
		c.policy.Relaxed = func(*meta.Topic) bool { return x.relaxed }
		if x.repaired {
			c.image.Registered[2].Features[meta.LossyStart] = meta.Range{Max: 1}
		}
		c.fence(1) // A failover within the ISR loses nothing.
		c.do(c.policy.Fence(c.image, 2, 3), nil)
		c.ready(2)
		c.ready(3)
		log := Log{End: 80, Suspect: x.suspect}
		c.do(c.surveyed(map[int32]Log{2: log, 3: log}).Reconcile(c.image), nil)
		if got := LastLoss(c.image, meta.PartitionID{Topic: first.Topic}, c.at().Epoch); got != x.want || c.at().Leader != 2 {
			t.Errorf("%s: %s; a loss in epoch %d, want %d", name, c.describe(), got, x.want)
		}
	}
}
