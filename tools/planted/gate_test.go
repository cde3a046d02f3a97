package planted

const (
	verdicts       = "broker/internal/replicas/topics/reconcile/verdicts.go"
	unconfirmed    = "broker/internal/replicas/topics/reconcile/unconfirmed.go"
	evidence       = "broker/internal/replicas/verify/evidence.go"
	committed      = "broker/internal/replicas/partition/committed.go"
	brokerReports  = "broker/internal/cluster/decisions/reports.go"
	followerGate   = "broker/internal/replicas/topics/reconcile/gate_follower.go"
	replicaRealign = "broker/internal/replicas/replication/realign.go"
)

var (
	ignoresComparison = bug{"a confirmation ignores the comparison's result",
		[]edit{{evidence, "case !t.last.Confirms(t.at, r.Broker, r.Absent):", "case false:"}}}
	ignoresVerifiedBrokers = bug{"a reassignment ignores which brokers were verified",
		[]edit{{brokerReports, "return slices.Equal(c.Verified[p], brokers)", "return len(slices.Clone(c.Verified[p])) > 0"}}}
	assumesEvidence = bug{"a removed replica is deleted without evidence",
		[]edit{{reconcileGate, "{Copy: engine.PendingCopy,", "{Copy: engine.NoCopy,"}}}
)

// gate negates the conditions under which a broker removes a replica's log, or deletes an old copy of it.
var gate = []plan{
	{unit("broker/internal/replicas/topics/reconcile", "TestGate|TestVerdictLapsesOnceTheReplicaHasFetched"), []bug{
		assumesEvidence,
		{"a member of the ISR gives up its log", []edit{{reconcileGate, "case at.Leader == meta.NoBroker, slices.Contains(at.ISR, node):", "case at.Leader == meta.NoBroker:"}}},
		{"a replica without a leader gives up its log", []edit{{reconcileGate, "case at.Leader == meta.NoBroker, slices.Contains(at.ISR, node):", "case slices.Contains(at.ISR, node):"}}},
		{"an eligible replica gives up its log for any cause", []edit{{reconcileGate, "		return eligible\n", "		return outOfSync\n"}}},
		{"evidence deletes a copy that is the operator's", []edit{{reconcileGate, "if rules[c].kept {", "if false {"}}},
		{"a log is replaced after it has caught up in the epoch", []edit{{reconcileGate, "f.newLeader && f.verdict.Cause == Outvoted", "f.verdict.Cause == Outvoted"}}},
		{"a log that does not open is removed without a verdict", []edit{{reconcileGate, "f.verdict.Cause == Corrupt && f.Corrupt", "!f.Open"}}},
		{"a corrupt log is deleted on its verdict", []edit{{reconcileGate, "f.Start == f.End && !r.Replaced", "f.Start == f.End && !r.Replaced || c == Corrupt"}}},
		{"a log with records counts as empty", []edit{{reconcileGate, "f.Open && f.Start == f.End &&", "f.Open &&"}}},
		{"a log that does not open counts as empty", []edit{{reconcileGate, "f.Open && f.Start == f.End &&", "f.Start == f.End &&"}}},
		{"a repaired log is removed", []edit{{reconcileGate, "Corrupt && f.Corrupt", "Corrupt"}}},
	}},
	{unit("broker/internal/replicas/topics/reconcile", "TestVerdicts"), []bug{
		{"a verdict outlasts its leader", []edit{{verdicts, "v.Leader == at.Leader && ", ""}}},
		{"a verdict outlasts its epoch", []edit{{verdicts, " && v.Epoch == at.Epoch", ""}}},
		{"a delayed verdict condemns the replacement", []edit{{verdicts, "(old.done || outranks)", "outranks"}}},
	}},
	{unit("broker/internal/replicas/topics/reconcile", "TestWitnessed|TestExpired"), []bug{
		{"one witness deletes unconfirmed records", []edit{{unconfirmed, "witnesses >= 2", "witnesses >= 1"}}},
		{"the clock alone expires unconfirmed records", []edit{{unconfirmed, " && r.Start >= min(r.End, contents.End)", ""}}},
	}},
	{simulation("broker/sim", "TestLosses"), []bug{
		{"a restarted replica is a witness", []edit{{unconfirmed, " && m.Since <= first", ""}}},
	}},
	{unit("broker/internal/recovery/repair", "TestFollowerIsKeptWithoutEvidence"), []bug{
		{"a corrupt replica is replaced before the leader has verified its log", []edit{{repairCore,
			"case !leader.Verified || !leader.Intact || leader.End < d.HighWatermark:", "case leader.End < 0:"}}},
	}},
	{unit("broker/internal/replicas/verify", "TestEvidence"), []bug{
		ignoresComparison,
		{"a shorter leader confirms a copy", []edit{{committed, " && end >= committed.End", " && end >= 0"}}},
		{"a copy's unconfirmed records do not count", []edit{{committed, "End: committed.Unconfirmed,", "End: 0,"}}},
		{"a leader with another epoch confirms a copy", []edit{{committed, "epoch == committed.Epoch && ", "epoch >= 0 && "}}},
		{"a copy does not wait for its replacement", []edit{{evidence, "absent := seen[pending.Partition] ||", "absent := true ||"}}},
	}},
	{unit("broker/internal/replicas/verify", "TestMoveIsReadOnce"), []bug{
		{"the comparison of a move counts forever", []edit{{evidence, " && now.Sub(t.proved) < proofLifetime", ""}}},
		{"it counts for any broker", []edit{{evidence, " && slices.Contains(t.proof.at.Removing, r.Broker)", ""}}},
	}},
	{unit("broker/internal/replicas/verify", "TestOlderLeaderProvesNothing"), []bug{
		{"an older leader's confirmation is evidence", []edit{{evidence, "(a.Holds || asked.Committed == engine.Prefix{})", "true"}}},
	}},
	{unit("broker/internal/cluster/decisions", "TestReassignmentWaitsForItsVerification"), []bug{ignoresVerifiedBrokers}},
	{unit("engine", "TestReplacementsShareFreeSpace"), []bug{
		{"replacements do not count each other", []edit{{"engine/internal/setaside/reservations.go", "r.Bytes+outstanding <= available", "r.Bytes <= available"}}},
	}},
	{unit("engine", "TestCopyKnowsItsCommittedRecords"), []bug{
		{"a copy that is the operator's is deleted", []edit{{"engine/internal/setaside/copies.go", "c.Dir == dir && c.State.Unresolved()", "c.Dir == dir"}}},
	}},
	{unit("engine", "TestTruncationKeepsUnconfirmedRecords"), []bug{
		{"a restarted replica truncates without a copy", []edit{{"engine/replica_setaside.go", "from >= unconfirmed ||", "from >= unconfirmed || true ||"}}},
		{"another broker's restart leaves no record unconfirmed", []edit{{"engine/replica_setaside.go", "if l.replica.replicated {", "if false {"}}},
	}},
	{simulation("broker/sim", "TestLosses"), []bug{
		{"a restart of another broker goes unnoticed", []edit{{"broker/internal/replicas/topics/reconcile/restarts.go", "return epoch == b.Epoch", "return true"}}},
	}},
	{unit("broker/internal/replicas/partition", "TestFollowerCrossesFinalGap"), []bug{
		{"a follower skips offsets that no compaction has removed", []edit{{"broker/internal/replicas/partition/gap.go", " || end > erased.Compacted", ""}}},
	}},
	{simulation("broker/sim", "TestLosses"), []bug{
		{"a follower truncates a committed epoch that its leader lacks", []edit{{replicaRealign, "case committed > max(to, start):", "case false:"},
			discardsCommitted}},
	}},
	{unit("broker/internal/replicas/replication", "TestGateKeepsAFollowersLog"), []bug{
		{"a follower empties a log with committed records", []edit{discardsCommitted}},
		{"a follower empties its log on an unconfirmed start offset", []edit{{followerGate, "leaderStart <= leaderHigh ||", "true ||"}}},
	}},
	{simulation("broker/sim", "TestHealing"), []bug{assumesEvidence}},
}

var discardsCommitted = edit{followerGate, "return min(committed,", "return min(0,"}
