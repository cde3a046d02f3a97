package observe

import (
	"cmp"
	"fmt"
	"regexp"
	"time"

	"github.com/streambus/streambus/internal/humanize"
)

// Cause is why a group lags.
type Cause string

// The causes, in the order in which Diagnose checks them.
const (
	DeadLetters     Cause = "dead letters"
	NotPolling      Cause = "not polling"
	Abandoned       Cause = "abandoned"
	NoMembers       Cause = "no members"
	Rebalancing     Cause = "rebalancing"
	Unassigned      Cause = "unassigned"
	RecordsDeleted  Cause = "records deleted"
	OpenTransaction Cause = "open transaction"
	Throttled       Cause = "throttled"
	BlockedKeys     Cause = "blocked keys"
	Stuck           Cause = "stuck"
	NoProgress      Cause = "no progress"
	LagUnknown      Cause = "unknown"
	TooSlow         Cause = "too slow"
	CatchingUp      Cause = "catching up"
	Lagging         Cause = "lagging"
	FailedJobs      Cause = "failed jobs"
	UpToDate        Cause = "up to date"
)

// Diagnosis explains a group's lag.
type Diagnosis struct {
	Cause   Cause
	Problem bool    // someone should act
	Text    string  // one sentence
	Advice  string  // may be empty
	Record  *Offset // the record at which the group waits, if there is one
}

// Thresholds of the diagnosis.
const (
	stuckAfter      = 30 * time.Second // six times the clients' default auto.commit.interval.ms
	stormWindow     = 5 * time.Minute
	stormRebalances = 4
	maxRebalances   = 10               // that a coordinator keeps for a group
	stormGap        = 10 * time.Second // rebalances closer together are one event, such as a deployment
)

// Diagnose returns the first cause that applies to a group, whose Partitions and totals are set.
func Diagnose(g *Group) Diagnosis {
	for _, rule := range []func(*Group) *Diagnosis{
		deadLetters, notPolling, noMembers, rebalancing, unassigned, recordsDeleted, openTransaction, throttled, blockedKeys, stuck,
		noProgress,
	} {
		if d := rule(g); d != nil {
			return *d
		}
	}
	d := trend(g)
	var failed int64
	for _, p := range g.Partitions {
		failed += p.DeadLetters + p.Dropped + p.Lost
	}
	if d.Cause == UpToDate && failed > 0 {
		d.Cause, d.Text = FailedJobs, fmt.Sprintf("The queue is keeping up, but %s of its jobs did not succeed.", humanize.Count(failed))
	}
	return d
}

// worst returns the partition that is furthest behind among those for which is holds, or nil, and their number.
func (g *Group) worst(is func(PartitionLag) bool) (worst *PartitionLag, n int) {
	for i, p := range g.Partitions {
		if !is(p) {
			continue
		}
		n++
		if worst == nil || cmp.Or(cmp.Compare(p.Behind, worst.Behind), cmp.Compare(p.Lag(), worst.Lag())) > 0 {
			worst = &g.Partitions[i]
		}
	}
	return worst, n
}

// overdue reports whether a record has waited, and the committed offset has not moved, for longer than is normal.
func overdue(p PartitionLag) bool {
	return p.Waiting() && (p.Offset < 0 || p.Unchanged >= stuckAfter) && p.Behind >= stuckAfter
}

func (p *PartitionLag) name() string { return fmt.Sprintf("%s-%d", p.Topic, p.Partition) }

func (p *PartitionLag) record() *Offset {
	if p == nil || !p.Waiting() || p.Lag() < 0 { // without a commit, the group may wait at an older record
		return nil
	}
	return &Offset{p.Topic, p.Partition, p.Next}
}

func (g *Group) owner(p *PartitionLag) string {
	if p.Owner < 0 {
		return "its consumer"
	}
	m := g.Members[p.Owner]
	return fmt.Sprintf("%s (%s)", cmp.Or(m.Instance, m.Consumer.ClientID, m.ID), m.Consumer.Host)
}

// throwaway matches the IDs that tools and frameworks generate for a group that they use once.
var throwaway = regexp.MustCompile(`^(console|console-share|perf|perf-share)-consumer-\d+$|^_confluent-ksql-.*transient_|` +
	`(?i:[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12})`)

// notPolling finds a last member that has left without shutting down. It may have committed nothing, or all it fetched.
func notPolling(g *Group) *Diagnosis {
	if g.Lingering == nil {
		return nil
	}
	p, _ := g.worst(PartitionLag.Waiting)
	return &Diagnosis{Cause: NotPolling, Problem: p != nil, Record: p.record(),
		Text: fmt.Sprintf("Consumer %s (%s) has left the group but is still connected, as one does that exceeds max.poll.interval.ms.",
			g.Lingering.ClientID, g.Lingering.Host),
		Advice: "Unless it has unsubscribed, it hangs on a record, and rejoins when it polls again. Check its log. " +
			"If it is only slow, raise max.poll.interval.ms or lower max.poll.records."}
}

func noMembers(g *Group) *Diagnosis {
	recent := stuckAfter
	if n := len(g.Rebalances); n > 0 { // the last member's own commits do not count
		recent = min(recent, g.Rebalances[n-1].Age)
	}
	_, committing := g.worst(func(p PartitionLag) bool { return p.Offset >= 0 && p.Age < recent })
	p, _ := g.worst(PartitionLag.Waiting)
	if len(g.Members) > 0 || p == nil {
		return nil
	}
	// Consumers that use assign() commit without joining. So does a reset that skips a record, but the group stays behind.
	if !g.Share && committing > 0 && (g.Out >= 1 || g.Out > 0 && p.Behind < stuckAfter) {
		return nil
	}
	if throwaway.MatchString(g.ID) {
		return &Diagnosis{Cause: Abandoned, Text: "The group has no members, and its name looks generated for a single use.",
			Advice: "Its offsets expire after offsets.retention.minutes. You can delete it now."}
	}
	return &Diagnosis{Cause: NoMembers, Problem: true, Record: p.record(),
		Text: fmt.Sprintf("The group has no members, and its lag is %s.", records(g.Lag)),
		Advice: "Start its consumers. If they are running, they may hang beyond max.poll.interval.ms, or be among the refused clients. " +
			"If the group is no longer needed, delete it."}
}

// deadLetters finds a queue that makes no progress while dead letters are pending. A working one has some briefly.
func deadLetters(g *Group) *Diagnosis {
	p, n := g.worst(func(p PartitionLag) bool { return p.Dead > 0 && p.Behind >= stuckAfter })
	if p == nil || g.Out > 0 || g.Period < 3*Interval {
		return nil
	}
	return &Diagnosis{Cause: DeadLetters, Problem: true, Record: p.record(),
		Text: fmt.Sprintf("Partition %s%s cannot write the dead letters of %s.", p.name(), others(n), records(p.Dead)),
		Advice: "Check that the group's errors.deadletterqueue.topic.name exists and has errors.deadletterqueue.group.enable=true. " +
			"The partition's leader logs the reason."}
}

func rebalancing(g *Group) *Diagnosis {
	if len(g.Members) == 0 || g.Share { // members of a share group keep consuming while others join
		return nil
	}
	events, total, previous := 0, 0, stormWindow+stormGap
	for _, r := range g.Rebalances {
		if r.Age > stormWindow {
			continue
		}
		total++
		if previous-r.Age >= stormGap {
			events, previous = events+1, r.Age
		}
	}
	settled := g.State == "Stable" || g.State == "Empty"
	last := Rebalance{Reason: "its coordinator changed during a rebalance"}
	if len(g.Rebalances) > 0 {
		last = g.Rebalances[len(g.Rebalances)-1]
	}
	switch {
	// A storm may be so fast that the history holds only its last seconds.
	case events >= stormRebalances && last.Age < stormWindow/2, total == maxRebalances && last.Age < stormGap:
		return &Diagnosis{Cause: Rebalancing, Problem: true,
			Text: fmt.Sprintf("The group has rebalanced %d times in %s, most recently because %s.", total, humanize.Duration(stormWindow), last.Reason),
			Advice: "Look for consumers that restart, or that exceed max.poll.interval.ms or session.timeout.ms. " +
				"With group.instance.id, a restart causes no rebalance."}
	case settled:
		return nil
	case last.Age >= stuckAfter:
		return &Diagnosis{Cause: Rebalancing, Problem: true,
			Text:   fmt.Sprintf("The group has been rebalancing for %s, because %s.", humanize.Duration(last.Age), last.Reason),
			Advice: "The rebalance waits until every member has polled. Look for one that is still processing records."}
	}
	return &Diagnosis{Cause: Rebalancing, Text: fmt.Sprintf("The group is rebalancing because %s.", last.Reason)}
}

func unassigned(g *Group) *Diagnosis {
	p, n := g.worst(func(p PartitionLag) bool { return p.Subscribed && p.Owner < 0 && p.Waiting() })
	if p == nil {
		return nil
	}
	return &Diagnosis{Cause: Unassigned, Problem: true, Record: p.record(),
		Text:   fmt.Sprintf("Partition %s%s has a lag of %s and is assigned to no member.", p.name(), others(n), records(p.MinLag())),
		Advice: "Check the members' subscriptions and their assignor. They see a new partition only after metadata.max.age.ms."}
}

func recordsDeleted(g *Group) *Diagnosis {
	p, n := g.worst(func(p PartitionLag) bool { return g.Active(p) && p.Lag() > 0 && p.Offset >= 0 && p.Offset < p.Start })
	if p == nil {
		return nil
	}
	return &Diagnosis{Cause: RecordsDeleted, Problem: true, Record: p.record(),
		Text: fmt.Sprintf("Partition %s%s now starts at offset %d, so %s were deleted before the group committed them.",
			p.name(), others(n), p.Start, records(p.Start-p.Offset)),
		Advice: "The consumer continues as auto.offset.reset says. Raise the topic's retention, or consume faster."}
}

func openTransaction(g *Group) *Diagnosis {
	p, n := g.worst(func(p PartitionLag) bool {
		return g.Active(p) && overdue(p) && p.Stable < p.End && p.Offset <= p.Stable && p.Next >= p.Stable
	})
	if p == nil {
		return nil
	}
	return &Diagnosis{Cause: OpenTransaction, Problem: true, Record: p.record(),
		Text: fmt.Sprintf("Partition %s%s is blocked at offset %d by a transaction that has been open for %s.",
			p.name(), others(n), p.Stable, humanize.Duration(p.Behind)),
		Advice: "Consumers with read_committed wait until its producer commits or aborts, or transaction.timeout.ms passes."}
}

func throttled(g *Group) *Diagnosis {
	p, _ := g.worst(func(p PartitionLag) bool { return p.Throttled && p.Waiting() })
	if p == nil {
		return nil
	}
	return &Diagnosis{Cause: Throttled, Problem: true,
		Text:   fmt.Sprintf("A fetch quota throttles %s, which is %s behind on partition %s.", g.owner(p), humanize.Duration(p.Behind), p.name()),
		Advice: "Raise consumer_byte_rate for its user or client ID."}
}

// blockedKeys finds an ordered queue that is at its limit of blocked records. One key may have them all, or many keys.
func blockedKeys(g *Group) *Diagnosis {
	p, n := g.worst(func(p PartitionLag) bool { return p.Blocked > 0 })
	if p == nil {
		return nil
	}
	return &Diagnosis{Cause: BlockedKeys, Problem: true, Record: &Offset{p.Topic, p.Partition, p.Blocker},
		Text: fmt.Sprintf("In partition %s%s, so many records wait for their keys that newer records of all keys wait too.", p.name(), others(n)),
		Advice: fmt.Sprintf("Offset %d blocks the most: %s. Fix or reject that job if it is stuck. Otherwise add workers if all are "+
			"busy, or spread the jobs over more keys. The partition's leader logs the limit and its reason.", p.Blocker, records(p.Blocked))}
}

// trend compares the rates of a group that is making progress.
func trend(g *Group) Diagnosis {
	if p, n := g.worst(func(p PartitionLag) bool { return g.Active(p) && (!p.Known || p.Behind < 0) }); p != nil {
		return Diagnosis{Cause: LagUnknown, Problem: !p.Known,
			Text: fmt.Sprintf("The lag of partition %s%s is unknown, because its leader did not report it.", p.name(), others(n))}
	}
	if !g.commits() {
		return Diagnosis{Cause: LagUnknown, Text: "The group has committed no offsets in the topics that it consumes, so its lag is unknown.",
			Advice: "Its consumers may have just started, may keep their offsets elsewhere, or may be failing on their first records."}
	}
	p, _ := g.worst(func(p PartitionLag) bool { return g.Active(p) && p.Waiting() })
	uncommitted, n := g.worst(func(p PartitionLag) bool { return g.Active(p) && p.Lag() < 0 })
	switch {
	case uncommitted != nil && (p == nil || p.Behind < stuckAfter):
		return Diagnosis{Cause: LagUnknown,
			Text: fmt.Sprintf("Partition %s%s has records but no committed offset, so its lag is unknown.", uncommitted.name(), others(n)),
			Advice: "This is normal for a consumer that started at the end (auto.offset.reset=latest). " +
				"Otherwise it has yet to reach the partition, or is failing on one of its first records."}
	case p == nil:
		return Diagnosis{Cause: UpToDate, Text: "The group has consumed every record."}
	case p.Behind < stuckAfter:
		return Diagnosis{Cause: UpToDate, Text: fmt.Sprintf("The group is keeping up: its oldest uncommitted record is %s old.", humanize.Duration(p.Behind))}
	// A short period may fall between two commits, and a longer one may include time without these members.
	case g.Period < 3*Interval, !g.Share && (g.Out <= g.In && g.Period < stuckAfter || g.sinceRebalance() < g.Period):
		return Diagnosis{Cause: Lagging, Record: p.record(),
			Text: fmt.Sprintf("The group is %s behind; its rate is still being measured.", humanize.Duration(p.Behind))}
	case g.Out > g.In:
		left := time.Duration(min(float64(g.Lag)/(g.Out-g.In), 1e9) * float64(time.Second))
		return Diagnosis{Cause: CatchingUp,
			Text: fmt.Sprintf("The group is %s behind and will catch up in about %s.", humanize.Duration(p.Behind), humanize.Duration(left))}
	}
	advice := "Add members, or make them process faster."
	if _, n := g.worst(g.Active); len(g.Members) >= n && !g.Share {
		advice = "More members would have no partition to consume. Make them process faster, or add partitions."
	}
	return Diagnosis{Cause: TooSlow, Problem: true, Advice: advice,
		Text: fmt.Sprintf("The group is %s behind and is not catching up: it consumes %s a second while %s arrive.",
			humanize.Duration(p.Behind), records(int64(g.Out+0.5)), humanize.Count(int64(g.In+0.5)))}
}

func others(n int) string {
	if n > 1 {
		return fmt.Sprintf(" (and %d more)", n-1)
	}
	return ""
}

func records(n int64) string {
	if n == 1 {
		return "1 record"
	}
	return humanize.Count(n) + " records"
}
