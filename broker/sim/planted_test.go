package sim

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/streambus/streambus/tools/testenv"
)

// edit changes a place in the source.
type edit struct{ file, old, new string }

const (
	core      = "broker/internal/partition/core.go"
	position  = "broker/internal/partition/position.go"
	progress  = "broker/internal/partition/progress.go"
	brokers   = "broker/internal/control/brokers.go"
	replicas  = "broker/internal/control/partitions.go"
	exhausted = "broker/internal/control/exhausted.go"
	moves     = "broker/internal/control/reassign.go"
	follower  = "broker/sim/copy_test.go"
	following = "broker/sim/replica_test.go"
	begins    = "broker/sim/coordinator_test.go"
)

// bug is a change of the source that must not pass.
type bug struct {
	name  string
	edits []edit
}

var restartKeepsEpoch = []edit{{brokers,
	"b.Fenced, b.ShuttingDown = true, false\n\tc := r.on(i)\n\twasAlive := c.alive\n\tc.alive = func(id int32) bool { return id != b.ID && wasAlive(id) }",
	"b.Fenced, b.ShuttingDown = old == nil, false\n\tc := r.on(i)",
}}

// planted are bugs, most of them known from other systems, or from this one.
var planted = []bug{
	{"followers report what they have not flushed", []edit{
		{position, "end := log.FlushedEnd()", "end := log.EndOffset()"},
		{follower, "if c.left || s.window(c) > 0 || c.r.log.flushed == c.r.log.end {", "if true {"},
		{follower, " && c.unflushed[n] <= c.r.log.flushed {", " {"},
	}},
	{"who lacks what the leader began with is in sync (KAFKA-7128)", []edit{{core, "|| f.end < c.start ||", "||"}}},
	{"a broker that is back at once goes on in its epoch", restartKeepsEpoch},
	{"followers cut to the high watermark (KIP-101)", []edit{{following, "Flushed: r.log.flushed, Now: r.p.w.time()})\n",
		"Flushed: r.log.flushed, Now: r.p.w.time()})\n	if role.Follows() && r.log.flushed == r.log.end {\n		r.log.cut(r.core.HighWatermark())\n		r.step(partition.Truncated{End: r.log.end})\n	}\n",
	}}},
	{"who is being taken in is not waited for", []edit{{core, "case !c.role.inSync(b) && !slices.Contains(c.maybeInISR, b):", "case !c.role.inSync(b):"}}},
	{"a request without an answer is taken for refused (KIP-497)", []edit{{core, "		if c.proposed = nil; changed {", "		if c.proposed, c.maybeInISR = nil, nil; changed {"}}},
	{"where an epoch ends is not looked at (KIP-279)", []edit{{position, "(epoch < f.LastEpoch || end < f.End)", "epoch < f.LastEpoch"}}},
	{"few in sync commit alone (KIP-966)", []edit{{core, "case len(c.role.ISR) < c.role.effectiveMinISR():", "case false:"}}},
	{"fewer in sync are enough while somebody may lead who left before", []edit{{replicas, "return max(minISR, len(at.ISR)+1)", "return minISR"}}},
	{"the controller takes proposals for older versions", []edit{{"broker/internal/control/alter.go", " || at.PartitionEpoch != p.Version:", ":"}}},
	{"who lost a replica and got it back is taken to have it", []edit{{replicas, " || len(minus(old.Brokers, r.Brokers)) > 0", ""}}},
	{"a broker that lost its disk is still in sync", []edit{{brokers, "lost := old != nil && old.Directory != b.Directory", "lost := false"}}},
	{"a lost disk does not end what was proposed before (KIP-903)", []edit{{brokers, "		at.PartitionEpoch++ // invalidates", "		// invalidates"}}},
	{"an append counts for whoever leads by now (KAFKA-20634)", []edit{{core, "	case epoch != c.role.Epoch || !c.role.Leads():\n		return false, true\n", ""}}},
	{"who follows says where its disk ends while more is on its way there", []edit{{follower, "	s.soak()\n	due", "	due"}}},
	{"answers of an older epoch count (KAFKA-13266)", []edit{{follower, " || in.epoch != r.role.Epoch", ""}}},
	{"a leader does not count its own disk", []edit{{core, "	end := c.flushed\n", "	end := c.end\n"}}},
	{"a leader that was to hand over goes on as if nobody could decide on that any more (KAFKA-20554)", []edit{{core, "return c.role.PartitionEpoch >= c.transferUntil", "return true"}}},
	{"others lead by what a leader has said before it went on", []edit{{"broker/internal/control/reassign.go", "(p.Until == 0 || at.PartitionEpoch < p.Until)", "true"}}},
	{"an answer counts to what was asked before more came", []edit{{position, "return end <= start || end == log.StartOffset()", "return end >= 0"}}},
	{"a follower goes on to ask the leader that it had", []edit{{"broker/internal/partition/role.go", "r.Epoch != old.Epoch || r.Leader != old.Leader", "r.Follows() != old.Follows()"}}},
	{"two disks vote as one member", []edit{{"broker/internal/peer/target.go", "binary.BigEndian.Uint64(directory[:])>>1 | 1", "binary.BigEndian.Uint64(directory[:])>>60 | 1"}}},
	{"a follower passes over a batch", []edit{{follower, "		if e.next <= r.log.end {", "		if e.next <= r.log.end || e.base == r.log.end && len(in.entries) == 5 && e == in.entries[0] {"}}},
	{"the high watermark is forgotten at a restart", []edit{{core, "c.high = min(e.High, e.Flushed)", "c.high = 0"}}},
	{"a restarted replica takes its whole log for committed", []edit{{core, "c.high = min(e.High, e.Flushed)", "c.high = e.Flushed"}}},
	{"votes are forgotten", []edit{{"broker/internal/quorum/core.go",
		"len(parts) > 0 || old.GetTerm() != vote.GetTerm() || old.GetVote() != vote.GetVote() ||", "len(parts) > 0 ||",
	}}},
}

// plantedDeals are bugs that only transactions, and committed offsets, can show.
var plantedDeals = []bug{
	{"a coordinator loads before it is known what was acknowledged", []edit{{begins, "p.office == nil && !r.core.Settled()", "false"}}},
	{"a group coordinator below min ISR loads only up to the high watermark", []edit{{core, "return max(c.high, c.start)", "return c.high"}}},
	{"offsets of aborted transactions count", []edit{{"broker/internal/group/offset_cache.go", "if commit && g.offsets", "if g.offsets"}}},
	{"the next coordinator writes no markers", []edit{{"broker/internal/txn/core.go", "		if t.meta.State.prepared() {\n			t.startMarkers()\n		}\n	case Tick", "	case Tick"}}},
	{"a producer is fenced in its own epoch", []edit{{"broker/internal/txn/init.go", "	m.Epoch = min(m.Epoch, lastEpoch) + 1", "	_ = 0"}}},
	{"markers of coordinators that were replaced count (KAFKA-9144)", []edit{{"broker/sim/producers_test.go", "x.by < k.by", "false"}}},
	{"a marker that comes late ends the next transaction", []edit{{"broker/sim/producers_test.go", "x.number <= k.number", "false"}}},
}

// plantedDamage are bugs that only damaged copies, and full disks, can show.
var plantedDamage = []bug{
	{"a damaged copy goes that nobody can spare", []edit{{"broker/internal/control/replicas.go", "len(others) >= max(min(r.MinISR(t), remaining), 1)", "len(others) >= 0*remaining"}}},
	{"who has no room is not waited for before the controller has taken him out", []edit{{core,
		"case !c.role.inSync(b) && !slices.Contains(c.maybeInISR, b):", "case f != nil && f.full || !c.role.inSync(b) && !slices.Contains(c.maybeInISR, b):",
	}}},
	{"a copy that nobody can open is kept for ever", []edit{{"broker/sim/mend_test.go", "!p.w.rules().CanSpare(i, p.n.id, all[0])", "true"}}},
	{"a copy is given up in the same epoch", []edit{{"broker/internal/control/replicas.go", "		at.Epoch++\n", ""}}},
}

// plantedChanges are bugs that show when people change the cluster.
var plantedChanges = []bug{
	{"records are deleted that somebody has who may lead again", []edit{{core, "if !c.role.Leads() || !c.role.HasMinISR() {", "if !c.role.Leads() {"}}},
	{"a topic is made again, and has the old one's log (KAFKA-14616)", []edit{{following, "		if i.ByID.Get(id) == nil {", "		if false {"}}},
	{"a broker is forgotten that has what others lack", []edit{{brokers, " || len(minus(others, at.ISR)) > 0 {", " {"}}},
	{"the next controller decides before it knows what the last one has decided", []edit{{"broker/internal/quorum/core.go",
		"c.state.Leads = c.eras.newest == c.state.Term && c.state.Leader == c.self", "c.state.Leads = c.state.Leader == c.self",
	}}},
}

// plantedSurvival are bugs that show when one broker decides alone, and the others come back.
var plantedSurvival = []bug{
	{"who decides alone gives epochs that the others may have given", []edit{{"broker/internal/control/force.go", "lostEpochs      = 1_000_000\n", "lostEpochs      = 1\n"}}},
	{"those that were given up elect a leader", []edit{{"broker/internal/quorum/era.go", "return e.heard > EraOf(e.newest)", "return false"}}},
}

// plantedPipelining are bugs that show when a leader sends ahead of its flush, and ahead of acknowledgements.
var plantedPipelining = []bug{
	{"the high watermark counts only the followers' flushes", []edit{{core, "	end := c.flushed\n", "	end := max(c.flushed, c.end)\n"}}},
	{"a follower ahead of the leader's flush counts as diverged", []edit{
		{follower, "ValidateFetch(sendableLog{r.log},", "ValidateFetch(r.log,"},
		{position, "own := f.LastEpoch == r.Epoch &&", "own := false &&"},
	}},
	{"a follower keeps records that its leader lost", []edit{{position, " || end < f.End)", ")"}}},
	{"a leader that lost records keeps its epoch", restartKeepsEpoch},
	{"a follower appends a response that follows a dropped one", []edit{{progress, "return from <= max(end, c.covered)", "return true"}}},
	{"the leader does not rewind after a follower's error", []edit{{progress, "= offset, p.inflight[:0], 0", "= max(p.next, offset), p.inflight[:0], 0"}}},
	{"acknowledgements do not open the window", []edit{{progress, "p.inflight[n].from < offset", "false"}}},
}

// plantedBursts are bugs that show when partitions are idle between writes.
var plantedBursts = []bug{
	{"idle time counts as replica lag", []edit{{core, "if f.atEnd || f.end >= end {", "if f.end >= end && f.fetchedAt.Equal(now) {"}}},
	{"a partial acknowledgement sets the lag clock back", []edit{{core, " && f.fetchedAt.After(f.caughtUp) {", " {"}}},
}

// plantedFull are bugs that show when disks stay full.
var plantedFull = []bug{
	{"a leader with a full disk keeps its partitions", []edit{{exhausted, "at.Leader == id && c.replacement", "false && c.replacement"}}},
	{"a full broker gets its leadership back", []edit{
		{moves, " && !c.exhausted(preferred) {", " {"}, {moves, "case c.exhausted(preferred) &&", "case false &&"},
	}},
}

// plans say which tests are to find which bugs.
var plans = []struct {
	tests string
	bugs  []bug
}{
	{"^(TestLosses|TestSeeds)$", planted}, {"^TestTransactions$", plantedDeals}, {"^TestDamage$", plantedDamage}, {"^TestChanges$", plantedChanges}, {"^TestSurvival$", plantedSurvival},
	{"^TestPipelining$", plantedPipelining}, {"^TestBursts$", plantedBursts}, {"^TestFullDisks$", plantedFull},
}

// TestPlantedBugsApply checks that each bug still matches the source. TestPlanted, which rebuilds the simulator for each
// bug, plants most of them only in a nightly run.
func TestPlantedBugsApply(t *testing.T) {
	for _, plan := range plans {
		for _, bug := range plan.bugs {
			for _, e := range bug.edits {
				src, err := os.ReadFile(filepath.Join(testenv.Root(), e.file))
				if err != nil || !strings.Contains(string(src), e.old) {
					t.Errorf("%s: %s has no %q any more: %v", bug.name, e.file, e.old, err)
				}
			}
		}
	}
}
