package group

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/base/clock"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine/batch"
)

// TestDeleteWithCommitInFlight deletes offsets while a newer commit is not yet durable.
func TestDeleteWithCommitInFlight(t *testing.T) {
	const retention = time.Hour
	member := func(t *testing.T, c *Coordinator) {
		c.Leave("g", []Identity{{Member: formGroup(t, c, "g", "t")}})
	}
	simple := func(*testing.T, *Coordinator) {}
	expire := func(c *Coordinator) { c.expirer.expire(c.ctx, clock.Func(time.Now)) }
	for name, x := range map[string]struct {
		group func(t *testing.T, c *Coordinator)
		out   func(c *Coordinator)
		txn   bool
		part  int32        // partition of the new commit
		want  batch.Offset // -1: none
	}{
		"the old offset expires":                                  {simple, expire, false, 0, 2},
		"the old offset expires in a group that had members":      {member, expire, false, 0, 2},
		"the old offset expires and the new one is transactional": {simple, expire, true, 0, 2},
		"the topic is deleted":                                    {simple, func(c *Coordinator) { c.TopicsDeleted("t") }, false, 1, -1},
		"the group is deleted": {member,
			func(c *Coordinator) { _ = c.Admin.Delete("g", partition.NewFuture()) }, false, 1, -1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &memLog{}
				c := startOn(t, Limits{Retention: constant(retention), CheckInterval: 1000 * time.Hour}, s)
				x.group(t, c)
				commitOffset(t, c, "g", "t", 1)
				time.Sleep(2 * retention)
				s.setManual(true)
				r := CommitRequest{Group: "g", Generation: NoGeneration, Offsets: []Committed{at("t", x.part, 2)}}
				if x.txn {
					r.Producer = &Producer{7, 0}
				}
				done := partition.NewFuture()
				if err := c.CommitOffsets(r, done); err != nil {
					t.Fatal(err)
				}
				x.out(c)
				s.setManual(false)
				s.flush(nil)
				if err := done.Wait(t.Context()); err != nil {
					t.Fatal(err)
				}
				if x.txn {
					end := partition.NewFuture()
					if err := c.Offsets.Marker(*r.Producer, 0, 0, true, end); err != nil || end.Wait(t.Context()) != nil {
						t.Fatal(err)
					}
				}
				for _, when := range []string{"same coordinator", "after a restart"} {
					if got, ok := c.Offsets.Get("g", r.Offsets[0].TopicPartition); ok != (x.want >= 0) || ok && got.Offset != x.want {
						t.Errorf("%s: %+v, %t; want %d", when, got, ok, x.want)
					}
					c.Close()
					c = startOn(t, Limits{}, s)
				}
				c.Close()
			})
		})
	}
}
