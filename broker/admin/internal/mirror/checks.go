package mirror

import (
	"context"
	"sync"
)

// A purpose is a column of the table of checks: the command that asks for a verdict.
type purpose int

const (
	forOnce purpose = iota
	forVerify
	forReady
	forCutover
	forSwitch
	forForce
	forBack
	forReverse
	purposeCount
)

// A severity is what a check's differences mean for one purpose.
type severity int

const (
	// skips means that the check does not run.
	skips severity = iota
	// notes means that its differences are only notes.
	notes
	// fails means that they fail the command, unless they are waived.
	fails
	// always means that no waiver applies.
	always
	// lasting means that the check sends no requests. It reports what the round has seen and further copying will not remove.
	lasting
)

// needs is what a check cannot run without.
type needs int

const (
	// needsSource marks a check that reads the source. A forced cutover runs it while the source still responds.
	needsSource needs = 1 << iota
	// needsMirror marks a check that is pointless once all topics are cut over.
	needsMirror
	// needsFence marks a check that Reverse makes once producers are stopped. Its differences stop all topics.
	needsFence
	// needsRound marks a check that runs in every round. The runner sets it for the severity lasting.
	needsRound
	needsBoth = needsSource | needsMirror
)

type severities = [purposeCount]severity

// checkRow is one check. kinds and finds describe it in the manual.
type checkRow struct {
	kinds, finds string
	severity     severities
	needs        needs
	run          func(*inspection, context.Context) []Check
}

// checkTable has every check of every command. A rehearsal uses the column of the command that it rehearses. The columns
// are: once, verify, ready, cutover, switch, force, back, reverse.
var checkTable = []checkRow{
	{"topic partition", "A topic is missing or has stopped, or its offsets or last batches differ",
		severities{fails, fails, lasting, fails, fails, skips, fails, skips}, needsSource, (*inspection).checkLogs},
	{"partition", "The source has or may have committed a transaction, but has not written its marker",
		severities{fails, fails, skips, fails, fails, skips, skips, skips}, needsBoth, (*inspection).checkMarkers},
	{"group", "A group's offsets wait for a transaction marker",
		severities{fails, fails, skips, fails, fails, skips, skips, skips}, needsBoth, (*inspection).checkPendingOffsets},
	{"partition", "The source has records above a high watermark",
		severities{fails, fails, skips, fails, fails, skips, fails, skips}, needsSource, (*inspection).checkCommitted},
	{"partition", "The source does not report the log end offset of a replicated partition",
		severities{notes, fails, skips, fails, fails, skips, notes, skips}, needsSource, (*inspection).checkLogEnds},
	{"setting", "A topic differs in what it keeps, accepts or uploads, or has fewer replicas",
		severities{fails, fails, lasting, fails, fails, skips, skips, skips}, needsBoth, (*inspection).checkSettings},
	{"override", "Strimzi or Terraform would delete a retention setting",
		severities{notes, fails, fails, fails, fails, skips, skips, skips}, needsBoth, (*inspection).checkOverrides},
	{"topic", "A topic is not selected",
		severities{notes, notes, skips, notes, notes, skips, notes, skips}, needsSource, (*inspection).checkSelection},
	{"topic", "The target keeps the copy of a deleted topic",
		severities{notes, notes, skips, notes, notes, notes, skips, skips}, 0, (*inspection).checkDeleted},
	{"setting", "A kept copy opens without retention",
		severities{forCutover: notes, forSwitch: notes, forForce: notes}, needsMirror, (*inspection).checkSuspendedRetention},
	{"group", "Committed offsets or a share group's settings differ, or groups are hidden",
		severities{fails, fails, lasting, fails, fails, skips, fails, skips}, needsBoth, (*inspection).checkGroups},
	{"group", "A group coordinator of the source is offline, so its groups are not listed",
		severities{fails, fails, skips, fails, fails, skips, fails, skips}, needsBoth, (*inspection).checkOfflineGroups},
	{"group", "An application needs what StreamBus lacks: `group.protocol=streams`, or a custom `group.remote.assignor`",
		severities{notes, fails, fails, fails, fails, skips, skips, skips}, needsBoth, (*inspection).checkApplications},
	{"acl", "An ACL is not mirrored",
		severities{fails, fails, lasting, fails, fails, skips, skips, skips}, needsBoth, (*inspection).checkACLs},
	{"quota", "With `--quotas`, a quota is not mirrored",
		severities{fails, fails, lasting, fails, fails, skips, skips, skips}, needsBoth, (*inspection).checkQuotas},
	{"broker", "The target is stricter in auto-creation, offset retention, or transaction and session timeouts",
		severities{fails, fails, fails, fails, fails, skips, skips, skips}, needsBoth, (*inspection).checkBrokers},
	{"broker", "A transactional ID has the same producer ID on both clusters",
		severities{notes, fails, fails, fails, fails, skips, skips, skips}, needsBoth, (*inspection).checkTransactions},
	{"access", "The target allows more or less than the source, or lacks a user, a group or a role",
		severities{fails, fails, fails, fails, fails, skips, skips, skips}, needsBoth, (*inspection).checkAccess},
	{"access", "Selected topics are hidden from the mirror",
		severities{fails, fails, fails, fails, fails, fails, fails, skips}, needsSource, (*inspection).checkHiddenTopics},
	{"access", "The mirror is granted only some of the selected topics",
		severities{notes, fails, fails, fails, fails, fails, notes, skips}, needsBoth, (*inspection).checkPartlyHiddenTopics},
	{"access", "The source's ACLs, or transactional IDs, are hidden from the mirror",
		severities{notes, fails, fails, fails, fails, skips, notes, skips}, needsBoth, (*inspection).checkListings},
	{"access broker", "The mirror lacks a permission on the target",
		severities{notes, fails, fails, fails, fails, skips, skips, skips}, needsBoth, (*inspection).checkPermissions},
	{"access", "The target would refuse to open a topic",
		severities{notes, fails, skips, always, always, skips, skips, skips}, needsBoth, (*inspection).checkOpening},
	{"rollback", "A failed switch may still reopen the source; even a forced cutover then opens nothing",
		severities{notes, fails, fails, fails, fails, fails, skips, skips}, needsMirror, (*inspection).checkRollback},
	{"topic", "The target has a `_schemas` of its own",
		severities{fails, fails, fails, notes, fails, fails, skips, skips}, needsBoth, (*inspection).checkOwnRegistry},
	{"access", "The mirror may not read the source's `_schemas`",
		severities{notes, notes, fails, notes, fails, fails, notes, skips}, needsBoth, (*inspection).checkHiddenRegistry},
	{"access topic group", "The source cannot be fenced, or its groups have members",
		severities{forSwitch: always}, needsBoth, (*inspection).checkHandover},
	{"access", "The mirror lacks the permissions to mirror back to the source",
		severities{forSwitch: fails}, needsBoth, (*inspection).checkReturnPermissions},
	{"topic", "A topic had stopped following, is hidden on the target, or stays closed",
		severities{forForce: fails}, 0, (*inspection).checkLeftOut},
	{"topic", "A topic has never caught up",
		severities{forForce: fails}, needsMirror, (*inspection).checkCurrency},
	{"partition", "Records stay above a high watermark of the source",
		severities{forForce: fails}, needsMirror, (*inspection).checkAbandoned},
	{"topic partition", "A copy is incomplete or stale",
		severities{forForce: always}, needsMirror, (*inspection).checkDefects},
	{"topic partition", "The target is offline, is too slow, or has not stored a write",
		severities{forForce: always}, needsMirror, (*inspection).checkTargetFaults},
	{"access", "No application may use a topic",
		severities{forForce: fails}, needsMirror, (*inspection).checkUsable},
	{"", "Nothing can be verified, and the mirror had recorded a difference",
		severities{forForce: fails}, needsMirror, (*inspection).checkRecorded},
	{"topic", "A topic that was mirrored is hidden on the former primary",
		severities{forReverse: always}, 0, (*inspection).checkFormerTopics},
	{"access", "The former primary may hide other topics, which then stay open",
		severities{forReverse: fails}, 0, (*inspection).checkFormerPatterns},
	{"access", "The former primary's ACLs are unreadable, and may hide a group or a transaction",
		severities{forReverse: fails}, needsFence, (*inspection).checkTargetACLs},
	{"group", "The former primary's groups have members, or are hidden",
		severities{forReverse: always}, needsFence, (*inspection).checkMembers},
}

// A stage selects some checks by their needs, for a command that cannot make them all at once. The zero value selects all.
type stage struct {
	with, without needs
	// forced is set once a forced cutover has given up on the source.
	forced *failover
}

// inspection is one run of checks on a snapshot.
type inspection struct {
	*mirror
	s       *snapshot
	purpose purpose
	stage

	// These read, at most once, what several checks share.
	ofSource, ofTarget func() installation
	hidden             func() ([]string, error)
	logEnds            func() (map[string]*side, map[partitionID]error)
}

// inspect runs the checks of a purpose, and returns their rows with the severities and the waivers applied.
func (m *mirror) inspect(ctx context.Context, p purpose, s *snapshot, at stage) (all []Check) {
	in := &inspection{mirror: m, s: s, purpose: p, stage: at,
		ofSource: sync.OnceValue(func() installation { return m.source.installation(ctx, s.revoked) }),
		ofTarget: sync.OnceValue(func() installation { return m.target.installation(ctx, nil) }),
		hidden:   sync.OnceValues(func() ([]string, error) { return m.source.hiddenTopics(ctx, m.selection) }),
	}
	in.logEnds = sync.OnceValues(func() (map[string]*side, map[partitionID]error) { return in.readLogEnds(ctx) })
	for _, row := range checkTable {
		if row.severity[p] == lasting {
			row.needs |= needsRound
		}
		switch {
		case row.severity[p] == skips:
		case row.needs&needsMirror != 0 && !s.pending():
		case row.needs&at.with != at.with || row.needs&at.without != 0:
		default:
			for _, c := range row.run(in, ctx) {
				all = append(all, row.judge(c, p, m.Options))
			}
		}
	}
	return all
}

// judge returns one of a check's rows with the result that it has for a purpose.
func (row checkRow) judge(c Check, p purpose, o Options) Check {
	switch severity := row.severity[p]; {
	case c.Result != Differs:
	case c.lag && o.Rehearse:
		c.Result, c.Detail = Note, "the source's clients are still running"
	case severity != always && waived(c, o.Waivers):
		c.Result = Waived
	case severity == notes:
		c.Result = Note
	}
	return c
}
