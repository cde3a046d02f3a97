package observe

import (
	"testing"
	"time"
)

func TestDiagnose(t *testing.T) {
	const late = 190 * time.Second
	behind := func(p *PartitionLag) { p.End, p.Stable, p.Behind = 38_100, 38_100, late }
	halted := func(p *PartitionLag) { behind(p); p.Age, p.Unchanged = late, late }
	silent := func(p *PartitionLag) { behind(p); p.Age, p.Unchanged, p.Behind = time.Hour, time.Hour, time.Hour }
	// sibling adds a partition of the same member, in which it has just committed a record that had waited for delay.
	sibling := func(g *Group, delay time.Duration) {
		g.Partitions = append(g.Partitions, PartitionLag{Commit: Commit{Topic: "orders", Partition: 5, Offset: 7, Subscribed: true},
			Position: Position{Known: true, Stable: 7, End: 7, Next: 7}, Delay: delay})
	}
	rebalances := func(g *Group, ages ...time.Duration) {
		for _, age := range ages {
			g.Rebalances = append(g.Rebalances, Rebalance{age * time.Second, "member m left"})
		}
	}
	for _, c := range []struct {
		change  func(*Group, *PartitionLag)
		cause   Cause
		problem bool
		text    string
	}{
		{func(*Group, *PartitionLag) {}, UpToDate, false, "The group is keeping up: its oldest uncommitted record is 2s old."},
		{func(_ *Group, p *PartitionLag) { p.End, p.Next, p.Behind, p.Unchanged = 101, 101, 0, late }, // a transaction marker
			UpToDate, false, "The group has consumed every record."},
		{func(_ *Group, p *PartitionLag) { p.Age, p.Unchanged = late, late }, // a new record in a quiet partition
			UpToDate, false, "The group is keeping up: its oldest uncommitted record is 2s old."},
		{func(_ *Group, p *PartitionLag) { halted(p); p.Owner, p.Subscribed = -1, false }, // a former subscription
			LagUnknown, false, "The group has committed no offsets in the topics that it consumes, so its lag is unknown."},
		{func(g *Group, p *PartitionLag) { halted(p); p.Owner, p.Subscribed = -1, false; sibling(g, 0) },
			UpToDate, false, "The group has consumed every record."},
		{func(g *Group, p *PartitionLag) {
			halted(p)
			g.ID, g.Members, p.Owner = "console-consumer-48213", nil, -1
		},
			Abandoned, false, "The group has no members, and its name looks generated for a single use."},
		{func(g *Group, p *PartitionLag) { behind(p); g.Members, p.Owner, g.In, g.Out = nil, -1, 0, 1.0/60 }, // after a reset to +1
			NoMembers, true, "The group has no members, and its lag is 38,000 records."},
		{func(g *Group, p *PartitionLag) { halted(p); g.Members, p.Owner, p.Subscribed = nil, -1, false },
			NoMembers, true, "The group has no members, and its lag is 38,000 records."},
		{func(g *Group, _ *PartitionLag) { g.Members, g.Partitions, g.Lingering = nil, nil, &Consumer{"c", "h"} }, // before its first commit
			NotPolling, false, "Consumer c (h) has left the group but is still connected, as one does that exceeds max.poll.interval.ms."},
		{func(_ *Group, p *PartitionLag) { p.DeadLetters, p.Dropped = 7, 2 },
			FailedJobs, false, "The queue is keeping up, but 9 of its jobs did not succeed."},
		{func(g *Group, p *PartitionLag) { g.Members, p.Owner, p.Subscribed = nil, -1, false }, // it uses assign()
			UpToDate, false, "The group is keeping up: its oldest uncommitted record is 2s old."},
		{func(g *Group, p *PartitionLag) {
			behind(p)
			g.Members, p.Owner, p.Age = nil, -1, 3*time.Second
			rebalances(g, 2)
		}, // it has just left
			NoMembers, true, "The group has no members, and its lag is 38,000 records."},
		{func(g *Group, p *PartitionLag) { behind(p); g.Period, g.Out = 20*time.Second, 0 },
			Lagging, false, "The group is 3m 10s behind; its rate is still being measured."},
		{func(g *Group, p *PartitionLag) { halted(p); rebalances(g, 400, 200, 140, 80, 20) },
			Rebalancing, true, "The group has rebalanced 4 times in 5m, most recently because member m left."},
		{func(g *Group, _ *PartitionLag) { rebalances(g, 29, 28, 27, 26, 25, 24, 23, 22, 21, 20) }, // a deployment
			UpToDate, false, "The group is keeping up: its oldest uncommitted record is 2s old."},
		{func(g *Group, _ *PartitionLag) { rebalances(g, 9, 8, 7, 6, 5, 4, 3, 2, 1, 0) },
			Rebalancing, true, "The group has rebalanced 10 times in 5m, most recently because member m left."},
		{func(g *Group, _ *PartitionLag) { rebalances(g, 1); g.State = "Reconciling" },
			Rebalancing, false, "The group is rebalancing because member m left."},
		{func(g *Group, _ *PartitionLag) { rebalances(g, 70); g.State = "PreparingRebalance" },
			Rebalancing, true, "The group has been rebalancing for 1m 10s, because member m left."},
		{func(_ *Group, p *PartitionLag) { halted(p); p.Owner = -1 },
			Unassigned, true, "Partition orders-4 has a lag of 38,000 records and is assigned to no member."},
		{func(_ *Group, p *PartitionLag) { halted(p); p.Start, p.Next = 600, 600 },
			RecordsDeleted, true, "Partition orders-4 now starts at offset 600, so 500 records were deleted before the group committed them."},
		{func(_ *Group, p *PartitionLag) { halted(p); p.Stable = 100 },
			OpenTransaction, true, "Partition orders-4 is blocked at offset 100 by a transaction that has been open for 3m 10s."},
		{func(g *Group, p *PartitionLag) { g.Share, p.Blocker, p.Blocked = true, 100, 1391 }, // although its records are young
			BlockedKeys, true, "In partition orders-4, so many records wait for their keys that newer records of all keys wait too."},
		{func(_ *Group, p *PartitionLag) { halted(p); p.Throttled = true },
			Throttled, true, "A fetch quota throttles billing-2 (10.0.0.7), which is 3m 10s behind on partition orders-4."},
		{func(_ *Group, p *PartitionLag) { silent(p); p.Stable = 200 },
			Stuck, true, "Partition orders-4 is stuck at offset 100: billing-2 (10.0.0.7) has not committed for 1h."},
		{func(_ *Group, p *PartitionLag) { halted(p) }, // a Java consumer in the middle of a slow batch
			NoProgress, false, "Records wait in partition orders-4, and billing-2 (10.0.0.7) has committed none for 3m 10s."},
		{func(_ *Group, p *PartitionLag) { halted(p); p.Unchanged = time.Hour }, // it was idle before, and kept committing
			NoProgress, false, "Records wait in partition orders-4, and billing-2 (10.0.0.7) has committed none for 3m 10s."},
		{func(_ *Group, p *PartitionLag) { silent(p); p.Behind = late }, // librdkafka does not commit while it is idle
			NoProgress, false, "Records wait in partition orders-4, and billing-2 (10.0.0.7) has committed none for 3m 10s."},
		{func(_ *Group, p *PartitionLag) { silent(p); p.Age, p.Behind = 6*time.Minute, 6*time.Minute },
			Stuck, true, "Partition orders-4 is stuck at offset 100: billing-2 (10.0.0.7) has not committed for 6m."},
		{func(g *Group, p *PartitionLag) { silent(p); rebalances(g, 3) }, // the consumer has just been started again
			Lagging, false, "The group is 1h behind; its rate is still being measured."},
		{func(g *Group, p *PartitionLag) { halted(p); sibling(g, time.Second) },
			Stuck, true, "Partition orders-4 is stuck at offset 100: billing-2 (10.0.0.7) keeps up with its other partitions, but has left this one for 3m 10s."},
		{func(g *Group, p *PartitionLag) { halted(p); sibling(g, late) }, // librdkafka drains one partition after another
			TooSlow, true, "The group is 3m 10s behind and is not catching up: it consumes 1,000 records a second while 1,200 arrive."},
		{func(g *Group, p *PartitionLag) { halted(p); sibling(g, Unknown) },
			TooSlow, true, "The group is 3m 10s behind and is not catching up: it consumes 1,000 records a second while 1,200 arrive."},
		{func(g *Group, p *PartitionLag) { behind(p); p.Offset = -1; sibling(g, 0) }, // records arrived after the assignment
			Stuck, true, "Partition orders-4 is stuck before its first commit: billing-2 (10.0.0.7) keeps up with its other partitions, but has left this one for 3m 10s."},
		{func(g *Group, p *PartitionLag) { p.Offset, p.Next, p.Behind = -1, p.End, 0; sibling(g, 0) }, // and before it
			LagUnknown, false, "Partition orders-4 has records but no committed offset, so its lag is unknown."},
		{func(g *Group, p *PartitionLag) { p.Offset, p.Position = -1, Position{Known: true}; sibling(g, 0) }, // an empty partition
			UpToDate, false, "The group has consumed every record."},
		{func(g *Group, p *PartitionLag) { halted(p); p.Age = 0; g.Partitions = append(g.Partitions, *p) },
			Stuck, true, "Partition orders-4 (and 1 more) is stuck at offset 100: billing-2 (10.0.0.7) has committed the same offset for 3m 10s."},
		{func(g *Group, p *PartitionLag) { behind(p); g.Share, g.Out, p.Dead = true, 0, 2000 },
			DeadLetters, true, "Partition orders-4 cannot write the dead letters of 2,000 records."},
		{func(g *Group, p *PartitionLag) { behind(p); g.Share, g.In, p.Dead = true, 900, 2 }, // they are being written
			CatchingUp, false, "The group is 3m 10s behind and will catch up in about 6m 20s."},
		{func(_ *Group, p *PartitionLag) { p.Position = Position{} },
			LagUnknown, true, "The lag of partition orders-4 is unknown, because its leader did not report it."},
		{func(_ *Group, p *PartitionLag) { silent(p); p.Offset = -1 }, // it may keep its offsets elsewhere
			LagUnknown, false, "The group has committed no offsets in the topics that it consumes, so its lag is unknown."},
		{func(_ *Group, p *PartitionLag) { behind(p) },
			TooSlow, true, "The group is 3m 10s behind and is not catching up: it consumes 1,000 records a second while 1,200 arrive."},
		{func(g *Group, p *PartitionLag) { behind(p); g.In = 900 },
			CatchingUp, false, "The group is 3m 10s behind and will catch up in about 6m 20s."},
		{func(g *Group, p *PartitionLag) { behind(p); g.Period = 0 },
			Lagging, false, "The group is 3m 10s behind; its rate is still being measured."},
	} {
		g := &Group{
			GroupReport: GroupReport{State: "Stable", In: 1200, Out: 1000, Period: time.Minute,
				Members: []Member{{ID: "m", Consumer: Consumer{"billing-2", "10.0.0.7"}}}},
			Partitions: []PartitionLag{{Commit: Commit{Topic: "orders", Partition: 4, Offset: 100, Subscribed: true},
				Position: Position{Known: true, Stable: 105, End: 105, Next: 100, Behind: 2 * time.Second}}},
		}
		c.change(g, &g.Partitions[0])
		g.total()
		d := Diagnose(g)
		if d.Cause != c.cause || d.Problem != c.problem || d.Text != c.text {
			t.Errorf("got  %s, %t: %s\nwant %s, %t: %s", d.Cause, d.Problem, d.Text, c.cause, c.problem, c.text)
		}
		if d.Cause == Stuck && g.Partitions[0].Lag() < 0 && d.Record != nil ||
			d.Cause == Stuck && g.Partitions[0].Lag() >= 0 && (d.Record == nil || *d.Record != Offset{"orders", 4, 100}) {
			t.Errorf("%s links to %v", d.Text, d.Record)
		}
	}
}

// V2: a partition without a committed offset makes the totals lower bounds, and a former subscription does not count.
func TestTotals(t *testing.T) {
	at := func(offset, next int64, behind time.Duration, subscribed bool) PartitionLag {
		return PartitionLag{Commit: Commit{Offset: offset, Subscribed: subscribed}, Position: Position{Known: true, End: 10, Next: next, Behind: behind}}
	}
	for i, c := range []struct {
		partitions []PartitionLag
		lag        int64
		behind     time.Duration
		partial    bool
	}{
		{[]PartitionLag{at(9, 9, 1, true), at(0, 0, 99, false)}, 1, 1, false},
		{[]PartitionLag{at(10, 10, 0, true), at(-1, 10, 0, true)}, 0, 0, true},
		{[]PartitionLag{at(10, 10, 0, true), at(-1, 6, 5, true)}, 4, 5, true},
		{[]PartitionLag{at(-1, 0, 5, true)}, 10, 5, false},
		{[]PartitionLag{at(-1, 10, 0, true)}, Unknown, Unknown, false},
	} {
		g := Group{GroupReport: GroupReport{Members: make([]Member, 1)}, Partitions: c.partitions}
		g.total()
		if g.Lag != c.lag || g.Behind != c.behind || g.Partial != c.partial {
			t.Errorf("case %d: lag %d, behind %v, partial %t", i, g.Lag, g.Behind, g.Partial)
		}
	}
}
