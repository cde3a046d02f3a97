package planted

import "regexp"

const (
	core             = "broker/internal/replicas/partition/core.go"
	commitRule       = "broker/internal/replicas/partition/commit.go"
	inflightCore     = "broker/internal/replicas/inflight/inflight.go"
	demotion         = "broker/internal/replicas/partition/demotion.go"
	position         = "broker/internal/replicas/partition/position.go"
	progress         = "broker/internal/replicas/partition/progress.go"
	brokers          = "broker/internal/cluster/decisions/brokers.go"
	replicas         = "broker/internal/cluster/decisions/partitions.go"
	exhausted        = "broker/internal/cluster/decisions/exhausted.go"
	reassign         = "broker/internal/cluster/decisions/reassign.go"
	elections        = "broker/internal/cluster/decisions/election.go"
	heldElection     = "broker/internal/cluster/decisions/held.go"
	sessions         = "broker/internal/cluster/decisions/sessions.go"
	autopilotCore    = "broker/internal/cluster/decisions/autopilot.go"
	autopilotPlan    = "broker/internal/cluster/decisions/autopilot_plan.go"
	repairCore       = "broker/internal/recovery/repair/core.go"
	receive          = "broker/internal/replicas/partition/receive.go"
	fetcherCore      = "broker/internal/replicas/replication/core.go"
	responses        = "broker/internal/replicas/replication/response.go"
	sessionCore      = "broker/internal/replicas/replication/session.go"
	reconcileImage   = "broker/internal/replicas/topics/reconcile/image.go"
	reconcileState   = "broker/internal/replicas/topics/reconcile/state.go"
	reconcileGate    = "broker/internal/replicas/topics/reconcile/gate.go"
	reconcileReplica = "broker/internal/replicas/topics/reconcile/replica.go"
)

var restartKeepsEpoch = []edit{{brokers,
	"b.Fenced, b.ShuttingDown = true, false\n\tc := r.on(i)\n\twasAlive := c.alive\n\tc.alive = func(id int32) bool { return id != b.ID && wasAlive(id) }",
	"b.Fenced, b.ShuttingDown = old == nil, false\n\tc := r.on(i)",
}}

// plantedIdempotence let a producer's batch overtake its predecessor, or keep a forgotten producer out.
var plantedIdempotence = []bug{
	{"a log accepts any sequence from an unknown producer", []edit{{"engine/internal/producer/producer.go",
		"return s != nil && s.epoch == b.ProducerEpoch() &&", "return s == nil || s.epoch == b.ProducerEpoch() &&"}}},
	{"a batch overtakes its predecessor on one connection", []edit{{inflightCore, "case s.holdsBack(b):", "case false:"}}},
	{"a new producer overtakes its first batch at a new leader", []edit{{inflightCore, "&& remembered())", "&& false)"}}},
	{"a forgotten producer never continues", []edit{{inflightCore, " && remembered())", ")"}}},
}

// plantedGeneral are general bugs. Most have occurred in another system or in this one.
var plantedGeneral = []bug{
	{"followers report unflushed records", []edit{
		{position, "end := log.FlushedEnd()", "end := log.EndOffset()"},
		{fetcherCore, "if !r.AwaitFlush(end) {", "if true {"},
		{fetcherCore, " && !r.AwaitFlush(r.unflushed[n].end) {", " {"},
	}},
	{"a follower below the leader's epoch start joins the ISR (KAFKA-7128)", []edit{{core, "|| f.end < c.start ||", "||"}}},
	{"a quickly restarted leader keeps its epoch", restartKeepsEpoch},
	{"followers truncate to the high watermark (KIP-101)", []edit{{fetcherCore, "	c.pending = append(c.pending, r)\n}\n\n// Remove",
		"	c.scheduleRealignment(r, func() error {\n		return p.Truncate(p.Role().Epoch, partition.Diverged{Epoch: -1, End: p.HighWatermark()})\n	})\n}\n\n// Remove",
	}}},
	{"the leader does not wait for a pending ISR member",
		[]edit{{commitRule, "case !c.role.inSync(b) && !slices.Contains(c.maybeInISR, b):", "case !c.role.inSync(b):"}}},
	{"a timed-out ISR change counts as rejected (KIP-497)",
		[]edit{{core, "c.proposed = nil\n		if changed {", "c.proposed, c.maybeInISR = nil, nil\n		if changed {"}}},
	{"the end offset of an epoch is ignored (KIP-279)", []edit{{position, "(epoch < f.LastEpoch || end < f.End)", "epoch < f.LastEpoch"}}},
	{"the high watermark advances below min ISR (KIP-966)",
		[]edit{{commitRule, "case !c.role.HasMinISR() && !c.role.fullISR():", "case false:"},
			{commitRule, "if !c.role.HasMinISR() {", "if false {"}}},
	{"a lower min ISR applies while the ELR is not empty", []edit{{replicas, "return max(minISR, len(at.ISR)+1)", "return minISR"}}},
	{"the controller accepts ISR changes with a stale partition epoch",
		[]edit{{"broker/internal/cluster/decisions/alter.go", " || at.PartitionEpoch != p.PartitionEpoch:", ":"}}},
	{"a broker that lost its disk stays electable",
		[]edit{{brokers, "lost := old != nil &&", "lost := false &&"}}},
	{"a broker that replaced its metadata log counts as empty", []edit{{brokers, " && !meta.SameDisk(old.Directory, b.Directory)", ""}}},
	{"a lost disk does not invalidate pending ISR changes (KIP-903)",
		[]edit{{brokers, "		at.PartitionEpoch++ // invalidates", "		// invalidates"}}},
	{"an append is acknowledged in a later epoch (KAFKA-20634)",
		[]edit{{core, "	case epoch != c.role.Epoch || !c.role.Leads():\n		return false, true\n", ""}}},
	{"a follower rewinds its fetch while it has unflushed records",
		[]edit{{fetcherCore, "if !r.AwaitFlush(end) {", "if true {"}}},
	{"a follower does not stop fetching when its leader changes",
		[]edit{{reconcileReplica, "applied after it.\n			if !r.StopFetching() {", "applied after it.\n			if false {"}}},
	{"the high watermark ignores the leader's own flush", []edit{{commitRule, "flushed: c.flushed,", "flushed: c.end,"}}},
	{"a leader acknowledges locally while its transfer may still commit (KAFKA-20554)",
		[]edit{{core, "return c.role.PartitionEpoch >= c.transferUntil", "return true"}}},
	{"the controller accepts an expired leadership transfer",
		[]edit{{"broker/internal/cluster/decisions/reassign.go", "(p.Until == 0 || at.PartitionEpoch < p.Until)", "true"}}},
	{"a stale out-of-range response restarts the follower's log",
		[]edit{{position, "return end <= start || end == log.StartOffset()", "return end >= 0"}}},
	{"a follower keeps fetching from its previous leader",
		[]edit{{"broker/internal/replicas/partition/role.go", "r.Epoch != old.Epoch || r.Leader != old.Leader", "r.Follows() != old.Follows()"}}},
	{"two disks share a Raft member ID",
		[]edit{{"broker/internal/cluster/transport/target.go", "binary.BigEndian.Uint64(directory[:])>>1 | 1",
			"binary.BigEndian.Uint64(directory[:])>>60 | 1"}}},
	{"a follower skips a batch", []edit{{receive, "if b.NextOffset() <= log.EndOffset() {",
		"if b.NextOffset() <= log.EndOffset() || len(batches) > 3*len(b) {"}}},
	{"a restart resets the high watermark", []edit{{core, "c.high = min(e.High, e.Flushed)", "c.high = 0"}}},
	{"a restarted replica treats its whole log as committed", []edit{{core, "c.high = min(e.High, e.Flushed)", "c.high = e.Flushed"}}},
	{"a flapping broker is unfenced at once", []edit{{sessions, "s.damper.Hold(b, now) > 0 &&", "false &&"}}},
	{"a reassignment that removes the leader never completes",
		[]edit{{"broker/internal/cluster/decisions/schedule.go", "due = r.AwaitingTransfer(i, MaxTransfers); len(due) > 0", "false"},
			{"broker/internal/cluster/decisions/schedule.go", "if s.Rebalance <= 0 ||", "if true ||"}}},
	{"Raft votes are not persisted", []edit{{"broker/internal/cluster/quorum/core.go",
		"len(records) > 0 || old.GetTerm() != vote.GetTerm() || old.GetVote() != vote.GetVote() ||", "len(records) > 0 ||",
	}}},
}

// plantedTxn are bugs that only transactions and offset commits reveal.
var plantedTxn = []bug{
	{"a group coordinator below min ISR loads only up to the high watermark",
		[]edit{{core, "return max(c.high, c.start)", "return c.high"}}},
	{"offsets of aborted transactions are committed",
		[]edit{{"broker/internal/coordination/group/offset_cache.go", "commit && old.seq", "old.seq"}}},
	{"a new coordinator does not resume writing markers",
		[]edit{{"broker/internal/coordination/txn/core.go",
			"		if t.meta.State.prepared() {\n			t.startMarkers()\n		}\n	case Tick", "	case Tick"}}},
	{"fencing a producer does not bump its epoch",
		[]edit{{"broker/internal/coordination/txn/init.go", "	m.Epoch = min(m.Epoch, lastEpoch) + 1", "	_ = 0"}}},
}

// plantedProducers are bugs in the engine's producer state. The simulator has a model of that, which must notice them.
var plantedProducers = []bug{
	{"markers of a fenced coordinator are accepted (KAFKA-9144)",
		[]edit{{"engine/internal/producer/producer.go", "ended && by < t.Coordinator(id) {", "ended && by < 0 {"}}},
	{"a delayed marker ends the next transaction",
		[]edit{{"engine/internal/logstate/state.go", "open && m.Producers.Ended(b) {", "open && false {"}}},
}

// plantedLoad are bugs in the goroutine that loads a coordinator, which the simulator does not run.
var plantedLoad = []bug{
	{"a transaction coordinator loads before the high watermark has settled", []edit{{"broker/internal/coordination/coordinators/instance.go",
		"await := t.log.AwaitSettled", "await := func(context.Context) error { return nil }"}}},
}

// plantedCorruption are bugs that only corrupt replicas and full disks reveal.
var plantedCorruption = []bug{
	{"a corrupt leader keeps its leadership", []edit{{repairCore, "if s.failures == 0 && now.Sub(s.found) < patchGrace {", "if true {"}}},
	{"a corrupt range is never patched", []edit{{repairCore, "if !d.Offline && s.patch.start(now) {", "if false {"}}},
	{"a follower appends batches without verifying them", []edit{{receive, "err = b.Check()", "_ = b.Check()"}}},
	{"the leader stops waiting for a full follower that is still in the ISR", []edit{{commitRule,
		"case !c.role.inSync(b) && !slices.Contains(c.maybeInISR, b):",
		"case f != nil && f.full || !c.role.inSync(b) && !slices.Contains(c.maybeInISR, b):",
	}}},
	{"an offline replica is never rebuilt", []edit{{reconcileGate, "Corrupt && f.Corrupt", "Corrupt && f.Corrupt && f.Open"}}},
	{"a replica leaves the ISR without a leader epoch bump", []edit{{"broker/internal/cluster/decisions/replicas.go", "		at.Epoch++\n", ""}}},
}

// plantedLostTails are bugs that show when a disk comes back without records that it had flushed.
var plantedLostTails = []bug{
	{"an election does not compare the logs", []edit{{elections, "leader = e.best(witnesses)", "leader = e.first(e.at.Brokers, witnesses)"},
		{elections, "return l.ahead(o) && l.Committed > o.End", "return false"}}},
	{"a replica that discarded a torn frame leads alone", []edit{{elections, "alone && len(absent) > 0 && e.logs[leader].Suspect", "false"}}},
	{"a follower truncates committed records", []edit{{"broker/internal/replicas/replication/realign.go", "if c.Protects == nil ||", "if true ||"}}},
	{"a broker expires data by the latest clock",
		[]edit{{"internal/steady/majority.go", "clocks[min(brokers/2, len(clocks)-1)]", "clocks[0]"}}},
}

// plantedReads are bugs in the engine's verification. The simulator has a model of that, which must notice them.
var plantedReads = []bug{
	{"reads trust what they have not verified",
		[]edit{{"engine/internal/segment/check.go", "if trusted && x.cached(from, u) {", "if true {"}}},
}

// plantedLayout are bugs that show when brokers are cordoned and drained.
var plantedLayout = []bug{
	{"a cordoned broker gets new replicas", []edit{{reassign, "case i.HasCordon(b) &&", "case false &&"}}},
	{"a drained broker keeps its vote", []edit{{sessions, " Cordoned: i.HasCordon(b.ID),", ""}}},
}

// plantedAutopilot break A1 to A7, in that order.
var plantedAutopilot = []bug{
	{"healing gives up a rack", []edit{{"broker/internal/cluster/placement/goals.go", "case lastInRack && there > 0:", "case lastInRack && false:"}}},
	{"a partition without a leader is reassigned", []edit{
		{autopilotPlan, "if s.at.Leader == meta.NoBroker {", "if false {"}, {autopilotPlan, "} else if !s.sized {", "} else if false {"}}},
	{"a dead replica is removed before its replacement is in sync", []edit{{reassign, "minus(brokers, original), minus(original, brokers)",
		"minus(brokers, original), slices.DeleteFunc(minus(original, brokers), func(b int32) bool { return !c.alive(b) })"}}},
	{"healing starts while half of the brokers are down", []edit{{autopilotCore, "down > 0 && 2*down >= holders", "down > 0 && down >= holders"}}},
	{"a broker that is down counts as dead at once", []edit{{autopilotCore, "if left > 0 {", "if left > 0 && alive(id) {"}}},
	{"replicas leave a full disk for one that they fill", []edit{{autopilotCore, "b.Total, b.Used, b.Reserve, b.Other = d.Total, d.Used, d.Reserve, d.Other",
		"if d.Used > d.Total/100*85 {\nb.Total, b.Used = d.Total, d.Used\n}"}}},
	{"balancing moves a pinned topic", []edit{{autopilotPlan, "case s.pinned && !a.agenda.restore:", "case false:"}}},
}

// plantedAdmin are bugs that admin operations reveal.
var plantedAdmin = []bug{
	{"a reset runs a second time when a delay ends", []edit{{fetcherCore, "case r.scheduled:", "case false:"}}},
	{"a re-created topic keeps the old log (KAFKA-14616)",
		[]edit{{reconcileImage, "{ return names[topic] }", "{ return false }"}}},
	{"a broker is unregistered although other replicas lack its records", []edit{{brokers, " || len(minus(others, at.ISR)) > 0 {", " {"}}},
	{"a new controller decides before it has applied the previous term", []edit{{"broker/internal/cluster/quorum/core.go",
		"c.state.Leads = c.generations.newest == c.state.Term && c.state.Leader == c.self", "c.state.Leads = c.state.Leader == c.self",
	}}},
}

// plantedForceQuorum are bugs that show when one broker forces a new quorum and the others rejoin.
var plantedForceQuorum = []bug{
	{"a forced quorum reuses leader epochs of the old quorum",
		[]edit{{"broker/internal/cluster/decisions/force.go", "lostEpochs      = 1_000_000\n", "lostEpochs      = 1\n"}}},
	{"the voters of the old quorum elect a leader",
		[]edit{{"broker/internal/cluster/quorum/generation.go", "return e.heard > GenerationOf(e.newest)", "return false"}}},
}

// plantedPipelining are bugs that show when a leader sends ahead of its flush, and ahead of acknowledgements.
var plantedPipelining = []bug{
	{"the high watermark counts only the followers' flushes",
		[]edit{{commitRule, "flushed: c.flushed,", "flushed: max(c.flushed, c.end),"}}},
	{"a follower ahead of the leader's flush counts as diverged", []edit{
		{position, "log.EpochEnd(f.LastEpoch)\n", "log.EpochEnd(f.LastEpoch)\n		end = min(end, log.FlushedEnd())\n"},
		{position, "own := f.LastEpoch == r.Epoch &&", "own := false &&"},
	}},
	{"a follower keeps records that its leader lost", []edit{{position, " || end < f.End)", ")"}}},
	{"a leader that lost records keeps its epoch", restartKeepsEpoch},
	{"a follower appends a response that follows a dropped one", []edit{{progress, "return from <= max(end, c.covered)", "return true"}}},
	{"the leader does not rewind after a follower's error",
		[]edit{{progress, "p.next = offset", "p.next = max(p.next, offset)"}}},
	{"acknowledgements do not open the window", []edit{{progress, "p.inflight[n].from < offset", "false"}}},
}

// plantedSlowDisks break the commit rule, or the elections that it needs.
var plantedSlowDisks = []bug{
	{"a commit counts one disk", []edit{{commitRule, "end = min(ends.held, ends.others)", "end = ends.held"}}},
	{"a commit does not wait for a receipt", []edit{{commitRule, "ends.add(b, f.end, f.held)", "ends.add(b, f.end, c.end)"}}},
	{"a receipt counts as a flush", []edit{{core, "	f.end = e.End\n", "	f.end = max(e.End, e.Held)\n"}}},
	{"a lone crashed replica leads", []edit{{elections, "if alone && e.logs[leader].LostHeld && !waits {", "if false {"}}},
	{"a crashed replica waits for empty logs forever", []edit{{heldElection, " || empty == len(others):", " || empty < 0:"}}},
	{"no ineligible log confirms a crashed replica", []edit{{heldElection, "case confirmed || ", "case "}}},
	{"a leader holds records without the mark", []edit{{commitRule, "held: c.held,", "held: c.end,"}}},
	{"a follower holds records without the mark",
		[]edit{{"broker/internal/replicas/replication/receipt.go", "held := r.Receipt();", "held := max(r.Receipt(), r.log.EndOffset());"}}},
	{"a replica holds records while another is outside the ISR", []edit{{commitRule, " && r.fullISR() && ", " && "}}},
	{"a replica holds records during a reassignment", []edit{{commitRule, " && !r.Reassigning", ""}}},
	{"a replica holds records at feature level 0", []edit{{commitRule, "c.cluster.Holding && ", ""}}},
	{"the only replica in its rack holds records", []edit{{commitRule, "len(racks) >= minRacks", "len(racks) >= 1"}}},
	{"an election overlooks what a running replica holds", []edit{{reconcileState, "held > at.End {", "false {"}}},
}

// plantedBursts are bugs that show when partitions are idle between writes.
var plantedBursts = []bug{
	{"idle time counts as replica lag", []edit{{core, "if f.atEnd || f.end >= end {", "if f.end >= end && f.fetchedAt.Equal(now) {"}}},
	{"a partial acknowledgement sets the lag clock back", []edit{{core, "if f.milestone.at.After(f.caughtUp) {", "if true {"}}},
}

// plantedFull are bugs that show when disks stay full.
var plantedFull = []bug{
	{"a leader with a full disk keeps its partitions", []edit{{exhausted, "at.Leader == id && c.replacement", "false && c.replacement"}}},
	{"a full broker gets its leadership back", []edit{
		{reassign, " && !c.exhausted(preferred) {", " {"}, {reassign, "case c.exhausted(preferred) &&", "case false &&"},
	}},
}

// plantedDemotion are bugs that show when brokers are demoted.
var plantedDemotion = []bug{
	{"the leader stops waiting for a demoted follower that is still in the ISR", []edit{{commitRule,
		"case !c.role.inSync(b) && !slices.Contains(c.maybeInISR, b):",
		"case c.demoted(b) || !c.role.inSync(b) && !slices.Contains(c.maybeInISR, b):",
	}}},
	{"a demotion leaves one copy", []edit{{commitRule, "max(c.role.effectiveMinISR(), minCopies)", "c.role.effectiveMinISR()"}}},
	{"a demotion leaves one rack", []edit{{commitRule, "len(racks) >= minRacks", "len(racks) >= 1"}}},
	{"a reassignment waits for a demoted replica forever", []edit{{demotion, " && !c.cluster.Awaited", ""}}},
}

const replicated = "broker/internal/replicas/partition/replicated.go"

// plantedTombstones are bugs that show when a compacted log has a demoted replica.
var plantedTombstones = []bug{
	{"a tombstone is removed before a demoted replica has it", []edit{{replicated, "end = min(end, f.end)", "_ = f"}}},
	{"a replica that has not fetched keeps no tombstone", []edit{{replicated, "			return 0\n", ""}}},
	{"a follower removes every committed tombstone", []edit{{replicated, "return c.leaderReplicated", "return c.leaderHigh"}}},
}

const (
	erasedRecord = "engine/internal/erased/erased.go"
	cleaner      = "engine/internal/compact/clean.go"
)

// plantedCompaction are bugs by which the copies of a compacted log come to differ.
var plantedCompaction = []bug{
	{"a replica resumes below a removed tombstone", []edit{{erasedRecord, "case r.Stale, missed && start < end:", "case r.Stale:"}}},
	{"a removed marker is not recorded", []edit{{cleaner, "st.Markers, st.DeletesEnd = 1, b.NextOffset()", "st.Markers = 1"}}},
	{"compaction removes the first batch of a leader epoch", []edit{{cleaner, " && !c.beginsEpoch && ", " && "}}},
	{"a delete horizon of another replica counts", []edit{{cleaner, "return ms, ok && b.NextOffset() <= c.round.Start", "return ms, ok"}}},
	{"an older batch revives an expired producer with its sequence",
		[]edit{{"engine/internal/logstate/state.go", "m.Producers.IdleSince(b.ProducerID(), expired):", "false:"}}},
	{"a new replica does not inherit which producers have expired",
		[]edit{{erasedRecord, "	r = r.Raise(o)\n", "	r = r.Raise(Offsets{Compacted: o.Compacted, Deletes: o.Deletes})\n"},
			{erasedRecord, ", leader.Producers > max(end, r.Producers):", ":"}}},
}

const (
	sharePersist = "broker/internal/coordination/share/persist.go"
	shareLease   = "broker/internal/coordination/share/lease.go"
	shareWindow  = "broker/internal/coordination/share/window/"
	shareState   = "broker/internal/coordination/group/share/partitions.go"
)

const (
	tierRound   = "broker/internal/tier/round.go"
	tierLeader  = "broker/internal/tier/leader.go"
	tierObject  = "broker/internal/tier/object.go"
	tierCommits = "broker/internal/cluster/decisions/tiers.go"
)

// plantedTier are bugs of tiered storage.
var plantedTier = []bug{
	{"records are deleted before their upload is committed", []edit{{tierLeader, "l.log.SetUploaded(min(l.checked, at.End))", "l.log.SetUploaded(l.log.End())"}}},
	{"records of an open transaction are uploaded", []edit{{tierRound,
		"_, stable := r.log.Ends()\n\tdone, drained", "stable, _ := r.log.Ends()\n\tdone, drained"}}},
	{"a retry overwrites an object", []edit{{tierRound, "Nonce: r.random() | 1", "Nonce: 1"}}},
	{"objects after a failed upload are committed", []edit{{tierObject, "return done, false, out.err", "continue"},
		{tierObject, " && !failed.Load()", ""}}},
	{"a deposed leader commits (KAFKA-16511)", []edit{{tierCommits, "case c.Epoch != LeaderEpoch(i, t, c.Partition):", "case false:"}}},
	{"a late commit replaces a newer manifest", []edit{{tierCommits, "case c.Base != old.Manifest:", "case false:"}}},
	{"an upload undoes DeleteRecords (KAFKA-15352)", []edit{{tierCommits, "next = startAt(next, old.Start);", ""}}},
	{"retention counts records in both tiers twice (KAFKA-20732)", []edit{{"broker/internal/tier/retention.go",
		"r.log.BytesFrom(r.next.End)", "r.log.BytesFrom(0)"}}},
	{"aborted transactions are not uploaded (KAFKA-16780)", []edit{{tierObject, "format.Stamp{}, aborted)", "format.Stamp{}, aborted[:0])"}}},
	{"chunks are served unchecked", []edit{{"broker/internal/tier/download.go", "err := c.Verify(b); err != nil", "err := c.Verify(b); false"}}},
	{"a diverged compacted log is extended", []edit{{tierLeader, "l.diverged = last != at.LastEpoch || end < at.End", "_, _ = last, end"}}},
	{"compaction continues during an upload", []edit{{tierRound, "defer l.holdCompaction(p.rewrite || d.cause != nil)()", ""}}},
	{"the cache never evicts", []edit{{"broker/internal/tier/cache.go", "for c.bytes > c.budget &&", "for false &&"}}},
}

const (
	backupLineage = "broker/internal/tier/backup/lineage.go"
	backupGarbage = "broker/internal/tier/backup/garbage.go"
	backupCollect = "broker/internal/tier/backup/collect.go"
	backupClaim   = "broker/internal/tier/backup/claim.go"
	restorePlan   = "broker/internal/recovery/restore/plan.go"
)

// plantedBackup are bugs of backups, garbage collection and restore.
var plantedBackup = []bug{
	{"an upload in progress is collected", []edit{{backupGarbage, "format.Stamp(p.Manifest)) <= 0", "format.Stamp(p.Manifest)) <= 1"}}},
	{"an unchecked claim protects its objects", []edit{{backupClaim, "id.Number%ClaimStep != 0 ||", "true ||"}}},
	{"a deposed leader's orphans stay", []edit{{backupGarbage, "n.Stamp.Epoch < decisions", "n.Stamp.Epoch+1<<20 < decisions"}}},
	{"a deleted topic is collected while a backup has it", []edit{{backupGarbage, "return !deleted && horizon", "return deleted || horizon"}}},
	{"expired backups outlive their objects", []edit{{backupLineage, "if n < at || own[at]", "if n < at-1 || own[at]"}}},
	{"a copy counts as the same cluster", []edit{{backupLineage, " && (id.Nonce == nonce || uint32(id.Nonce) == uint32(nonce>>32))", " && nonce == nonce+0"}}},
	{"a failed backup breaks the lineage", []edit{{backupLineage, " && listed[len(listed)-1].Number == b.Number {", " {"}}},
	{"a former owner's backup serves as the horizon", []edit{{backupLineage, "listed[at], own[at]", "listed[at], true"}}},
	{"a former owner collects its successor's objects as strays", []edit{{backupCollect, "current, err := s.Backup(ctx)", "current, err := s.Metadata.Image(), error(nil)"}}},
	{"a collection does not check for claims", []edit{{backupCollect, "err != nil || now.First != state.First {", "false && now.First != state.First {"}}},
	{"a detached cluster keeps deleting", []edit{{backupCollect, "if c.Metadata.Image().Tiers.Backup.Detached {", "if c.Metadata.Image() == nil {"}}},
	{"a claim continues an expired backup", []edit{{backupClaim, "case !slices.ContainsFunc(listed, continues):", "case false:"}}},
	{"a second restore reuses leader epochs", []edit{{backupClaim, "\t\tu.Add(b.Image)\n", ""}}},
	{"a read-only restore is not detached", []edit{{restorePlan, "Time: id.Time, Detached: true}", "Time: id.Time}"}}},
}

// plantedShare are bugs of share partitions.
var plantedShare = []bug{
	{"an acknowledgement is answered with a Save that began before it",
		[]edit{{sharePersist, "		return p.forceCommit()\n	}\n	return p.inFlight", "		if c := p.forceCommit(); p.inFlight == nil {\n			return c\n		}\n	}\n	return p.inFlight"}}},
	{"a refused Save counts as committed", []edit{{sharePersist, "			p.refused(err)\n			return\n", ""}}},
	{"a delayed Save replaces a later one", []edit{{shareState, "if s.Sequence > v.Sequence {", "if true {"}}},
	{"a stale leader may save (KAFKA-17796)", []edit{{shareState, "was.Token == 0 || was.Token != int64(s.Token)", "was.Token == 0"}}},
	{"a new leader loads only the start offset", []edit{{sharePersist, "got.Runs, time.Now()", "nil, time.Now()"}}},
	{"a failed dead letter is dropped", []edit{{"broker/internal/coordination/share/deadletter.go",
		"		return err\n	case half == 0:", "		l.finish(s, letters)\n	case half == 0:"}}},
	{"a leader delivers without a lease", []edit{{shareLease, "lease == 0 || time.Since(p.confirmed) < lease", "lease >= 0"}}},
	{"a record is delivered before its lock is committed", []edit{{"broker/internal/coordination/share/fetch.go", "	f.awaitLocks(ctx)\n", ""}}},
}

// plantedOrder are bugs of ordering by key. Both the simulation and the window's model must find them.
var plantedOrder = []bug{
	{"a new leader does not know the locks", []edit{{shareWindow + "codec.go", "r.Count-1, 0\n\t\t\tif !w.Ordered() {", "r.Count-1, 0\n\t\t\tif true {"}}},
	{"a response has two records of a key", []edit{{shareWindow + "order.go", "return len(q) == 0", "return len(q) == 0 || q[0] >= x.scanned"}}},
	{"a key stays blocked after a reject", []edit{{shareWindow + "window.go",
		"piece.finished() && !rest.finished()", "piece.State == Done && !rest.finished()"}}},
}

// plantedRebuild is only for the model, because the simulation has no renewals, deletions or backlogs.
var plantedRebuild = []bug{
	{"a new leader's index skips the offsets that back off", []edit{{shareWindow + "scan.go",
		"!w.runs[w.search(k.Offset)].finished() {", "!w.runs[w.search(k.Offset)].finished() && w.runs[w.search(k.Offset)].Due.IsZero() {"}}},
	{"a renewal is not saved", []edit{{shareWindow + "acknowledge.go", "			w.lockChanged()\n", ""}}},
	{"a new leader passes a locked record that is deleted", []edit{{shareWindow + "order.go", "!r.Due.After(w.inherited)", "false"}}},
	{"the start offset passes a backlog", []edit{{shareWindow + "window.go", "min(r.Next, w.totals().floor)", "r.Next"}}},
	{"a new leader does not restore the backlogs", []edit{{shareWindow + "codec.go", "		w.index.storedEnd = w.End()\n", ""}}},
}

// violation matches the line in which a simulator reports that an invariant does not hold.
var violation = regexp.MustCompile(`_test\.go:.*(: V|violation of |scenario timed out).*`)

// simulation returns the tests of a package that has the flag -sim.seeds. They get about ten times the seeds that the
// rarest bug needs. A run ends at the first violation, so only a miss takes long.
func simulation(pkg, names string) test {
	return test{pkg: pkg, run: "^(" + names + ")$", flags: []string{"-sim.seeds=100000"}, failure: violation}
}

var simulations = []plan{
	{simulation("broker/sim", "TestLosses|TestSeeds"), plantedGeneral},
	{simulation("broker/sim", "TestTransactions"), plantedTxn},
	{simulation("broker/sim", "TestIdempotentProducers"), plantedIdempotence},
	{simulation("broker/sim", "TestCorruption"), plantedCorruption},
	{simulation("broker/sim", "TestAdminOperations"), plantedAdmin},
	{simulation("broker/sim", "TestForceQuorum"), plantedForceQuorum},
	{simulation("broker/sim", "TestPipelining"), plantedPipelining},
	{simulation("broker/sim", "TestLosses|TestSlowDisks"), plantedSlowDisks},
	{simulation("broker/sim", "TestBursts"), plantedBursts},
	{simulation("broker/sim", "TestFullDisks"), plantedFull},
	{simulation("broker/sim", "TestLostTails|TestWrongClocks"), plantedLostTails},
	{simulation("broker/sim", "TestDamageModel"), plantedReads},
	{simulation("broker/sim", "TestLayoutChanges"), plantedLayout},
	{simulation("broker/sim", "TestDemotions"), plantedDemotion},
	{simulation("broker/sim", "TestDemotionsWithCompaction"), plantedTombstones},
	{simulation("broker/sim", "TestCompaction"), plantedCompaction},
	{simulation("broker/sim", "TestProducers"), plantedProducers},
	{simulation("broker/sim", "TestAutopilot"), plantedAutopilot},
	{test{pkg: "broker/internal/coordination/coordinators", run: "^TestLoadBelowMinISR$", failure: violation}, plantedLoad},
	{simulation("broker/internal/coordination/share", "TestSimulation"), plantedShare},
	{simulation("broker/internal/coordination/share", "TestSimulation"), plantedOrder},
	{simulation("broker/internal/coordination/share/window", "TestOrderAgainstModel"), plantedOrder},
	{simulation("broker/internal/coordination/share/window", "TestOrderAgainstModel"), plantedRebuild},
	{simulation("broker/internal/tier", "TestTiering"), plantedTier},
	{simulation("broker/internal/recovery/restore", "TestModel"), plantedBackup},
}

// unsimulated are bugs that broker/sim finds rarely or never, each with the unit test of its condition.
var unsimulated = []plan{
	{unit("broker/internal/cluster/decisions", "TestRemovalOfAFollowerBumpsTheEpoch"), []bug{
		{"a replica that is reassigned away and back keeps its fetch state",
			[]edit{{replicas, " || len(minus(old.Brokers, r.Brokers)) > 0", ""}}},
	}},
	{unit("broker/internal/cluster/decisions", "TestEachStartupIsAwaited"), []bug{
		{"an election does not wait for a broker that is starting", []edit{{sessions, "to.Awaited[b.ID] = true", "_ = 0"}}},
	}},
	{unit("broker/internal/cluster/decisions", "TestDepose"), []bug{
		{"a leader that lacks committed records is not deposed",
			[]edit{{"broker/internal/cluster/decisions/unclean.go", "case !surveyed ||", "case true || !surveyed ||"}}},
	}},
	{unit("broker/internal/replicas/partition", "TestLowWatermarkBelowMinISR"), []bug{
		{"a deletion is acknowledged while an ELR member still has the records",
			[]edit{{core, "if !c.role.Leads() || !c.role.HasMinISR() {", "if !c.role.Leads() {"}}},
	}},
	{unit("broker/internal/replicas/partition", "TestDemotedLeaderTransfersItsAcknowledgedRecords"), []bug{
		{"a demoted leader transfers without its acknowledged records", []edit{{core, " && c.high >= c.transferEnd", ""}}},
	}},
	{unit("broker/internal/replicas/partition", "TestDemotedISR"), []bug{
		{"a demoted follower never rejoins", []edit{{core, "if c.spares(broker, c.role.ISR) {", "if c.demoted(broker) {"}}},
	}},
	{unit("broker/internal/replicas/replication", "TestLosses"), []bug{
		{"responses of an older epoch are accepted (KAFKA-13266)",
			[]edit{{responses, " || batch.Epoch(in.Tags.CurrentLeader.LeaderEpoch) != epoch {", " {"}}},
	}},
	{unit("broker/internal/replicas/topics/reconcile", "TestDescribeShortLog"), []bug{
		{"a replica that is starting over is elected", []edit{{reconcileState, "Short:     short, ", ""}}},
	}},
}
