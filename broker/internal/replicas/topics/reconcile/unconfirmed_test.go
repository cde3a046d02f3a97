package reconcile

import (
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// membershipAfter returns the membership of a replica that has seen a role in each of some leader epochs. It was outside the ISR
// in the negative ones.
func membershipAfter(epochs ...batch.Epoch) partition.Membership {
	var core partition.Core
	for i, epoch := range epochs {
		role := partition.Role{Self: 2, Leader: 1, Epoch: epoch, PartitionEpoch: int32(i), Replicas: []int32{1, 2}, ISR: []int32{1, 2}}
		if epoch < 0 {
			role.Epoch, role.ISR = -epoch, []int32{1}
		}
		core.Step(partition.RoleChanged{Role: role})
	}
	return core.Membership()
}

func TestWitnessed(t *testing.T) {
	for name, x := range map[string]struct {
		first, current batch.Epoch
		second         partition.Membership
		want           bool
	}{
		"both were in sync throughout":         {3, 5, membershipAfter(2, 3, 5), true},
		"one joined in the records' epoch":     {3, 5, membershipAfter(-3, 3, 5), true},
		"one has restarted":                    {3, 5, membershipAfter(5), false},
		"one has left the ISR and rejoined":    {3, 5, membershipAfter(3, -4, 4, 5), false},
		"one has left the ISR":                 {0, 0, partition.Membership{}, false},
		"one has not seen the last election":   {3, 5, membershipAfter(3), false},
		"an unclean election follows":          {3, 100_000, membershipAfter(3, 100_000), false},
		"the records' leader epoch is unknown": {engine.UnknownEpoch, 5, membershipAfter(0, 5), false},
	} {
		if got := Witnessed(x.first, x.current, []partition.Membership{membershipAfter(0, x.current), x.second}); got != x.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestExpired(t *testing.T) {
	const day = 24 * time.Hour
	since := time.Unix(1e9, 0)
	for name, x := range map[string]struct {
		retention   Retention
		state       engine.CopyState
		newest, now time.Duration
		want        bool
	}{
		"retention has passed its offsets":  {Retention{7 * day, day, 20, 30}, engine.UnconfirmedCopy, 0, 9 * day, true},
		"retention has emptied the replica": {Retention{7 * day, day, 10, 10}, engine.UnconfirmedCopy, 0, 9 * day, true},
		"only the clock says so":            {Retention{7 * day, day, 19, 30}, engine.UnconfirmedCopy, 0, 9 * day, false},
		"its segment could still be there":  {Retention{7 * day, day, 20, 30}, engine.UnconfirmedCopy, -day, 8 * day, false},
		"a record is dated ahead":           {Retention{7 * day, day, 20, 30}, engine.UnconfirmedCopy, 2 * day, 9 * day, false},
		"retention is unlimited":            {Retention{0, day, 20, 30}, engine.UnconfirmedCopy, 0, 999 * day, false},
		"it is a known last copy":           {Retention{7 * day, day, 20, 30}, engine.LastCopy, 0, 999 * day, false},
		"it waits for a confirmation":       {Retention{7 * day, day, 20, 30}, engine.PendingCopy, 0, 999 * day, false},
	} {
		contents := engine.Contents{Start: 10, End: 20, Newest: since.Add(x.newest)}
		if got := x.retention.Expired(engine.Copy{State: x.state, Since: since}, contents, since.Add(x.now)); got != x.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
