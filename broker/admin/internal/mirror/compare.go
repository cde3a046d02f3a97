package mirror

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/streambus/streambus/internal/text"
)

// Check is one row of the verification table.
type Check struct {
	Kind   string `json:"kind"` // one of waivableKinds; a forced cutover has others too
	Name   string `json:"name"`
	Source string `json:"source"`
	Target string `json:"target"`
	Result string `json:"result"`
	Detail string `json:"detail"` // what differs, and what to do

	// Err is why the check could not be made.
	Err error `json:"-"`
	// lag marks a difference that ends by itself once the source's clients have stopped.
	lag bool
}

func newCheck(kind, name, source, target, result, detail string) Check {
	return Check{Kind: kind, Name: name, Source: source, Target: target, Result: result, Detail: detail}
}

// lagging returns a difference that ends by itself once the source's clients have stopped.
func (c Check) lagging() Check {
	c.lag = true
	return c
}

func (c Check) String() string { return fmt.Sprintf("%s %s: %s", c.Kind, c.Name, c.Detail) }

// topic returns the one topic that a row is about, if there is one.
func (c Check) topic() (name string, ok bool) {
	switch at := strings.LastIndex(c.Name, "-"); {
	case c.Name == "*":
		return "", false
	case c.Kind == "partition" && at >= 0:
		return c.Name[:at], true
	case c.Kind == "access":
		return strings.CutPrefix(c.Name, "topic/")
	}
	name, _, _ = strings.Cut(c.Name, "/")
	return name, c.Kind == "topic" || c.Kind == "setting"
}

// The results of a Check.
const (
	OK      = "ok"
	Note    = "note"    // worth knowing, but no client loses or repeats anything
	Differs = "differs" // a client would see a difference, or the check could not be made
	Waived  = "waived"  // a difference that the operator has accepted
)

const runMirror = "run `streambus mirror` until it has caught up"

// unknown is the row of a check that could not be made.
func unknown(kind, name string, err error) Check {
	return Check{Kind: kind, Name: name, Source: "?", Target: "?", Result: Differs, Detail: err.Error(), Err: err}
}

// verdict returns an ErrDifferent that names the differences, or nil.
func verdict(checks []Check) error {
	var lines []string
	for _, c := range checks {
		if c.Result == Differs {
			lines = append(lines, c.String())
		}
	}
	if len(lines) == 0 {
		return nil
	}
	return fmt.Errorf("%w:\n  %s", ErrDifferent, text.Abridge(lines, 5, "\n  "))
}

// refusal is verdict for a command that shows no table. The error of a check that could not be made stays retriable.
func refusal(checks []Check) error {
	var errs []error
	for _, c := range sortedDifferences(checks) {
		errs = append(errs, cmp.Or(c.Err, permanentf("%s", c.Detail)))
	}
	return errors.Join(errs...)
}

// evidence is what was read from the logs for a comparison.
type evidence struct {
	tails map[partitionID]tail
	heads map[partitionID]fetched // the source's first batch, where the target's log starts later; nil if starts need not agree
}

// compareTopic compares the logs of a topic.
func compareTopic(t *topic, e evidence) (checks []Check) {
	switch t.action {
	case actionRefuse:
		return []Check{newCheck("topic", t.name, partitionCount(t.source), partitionCount(t.target), Differs, t.err.Error())}
	case actionSkip:
		return nil
	case actionCreate:
		return []Check{newCheck("topic", t.name, partitionCount(t.source), "-", Differs, "the target does not have it; "+runMirror)}
	case actionNone:
		return []Check{compareCutOver(t, e)}
	}
	for i := range t.source.logs {
		source := &t.source.logs[i]
		if i >= len(t.target.logs) {
			checks = append(checks, newCheck("partition", source.String(), "", "-", Differs, "the target does not have it; "+runMirror))
			continue
		}
		checks = append(checks, comparePartition(source, &t.target.logs[i], e, t.compacted()))
	}
	return checks
}

func partitionCount(s *side) string {
	if s == nil {
		return "-"
	}
	return fmt.Sprintf("partitions=%d", len(s.logs))
}

func comparePartition(source, target *partitionLog, e evidence, compacted bool) Check {
	last, compared := e.tails[source.partitionID]
	head := e.heads[source.partitionID]
	if err := cmp.Or(source.err, target.err, last.err, head.err); err != nil {
		return unknown("partition", source.String(), err)
	}
	c := Check{Kind: "partition", Name: source.String(), Result: Differs}
	c.Source = fmt.Sprintf("%d..%d/%s", source.start, source.end, fingerprint(last.source))
	c.Target = fmt.Sprintf("%d..%d/%s", target.start, target.end, fingerprint(last.target))
	switch {
	case compared && !last.matches(compacted):
		c.Detail = fmt.Sprintf("the batches at offset %d differ: the source log was truncated or replaced; %s",
			last.offset, remirror(source.topic))
	case e.heads != nil && target.start > source.start && compareStarts(c, source, target, head).Result == Differs:
		// Lag must not hide this from a rehearsal.
		return compareStarts(c, source, target, head)
	case target.end != source.end:
		c.Detail = fmt.Sprintf("the target is %d offsets behind; stop the producers and %s", source.end-target.end, runMirror)
		c.lag = true
	case e.heads == nil:
		c.Result = OK
	default:
		return compareStarts(c, source, target, head)
	}
	return c
}

// compareStarts completes a partition's row. head is the source's first batch, if the target's log starts later.
func compareStarts(c Check, source, target *partitionLog, head fetched) Check {
	c.Result = Differs
	switch {
	case target.start == source.start:
		c.Result = OK
	case target.start < source.start:
		c.lag, c.Detail = true, "the target still has records that the source has deleted; "+runMirror
	case head.first() == nil || int64(head.first().BaseOffset()) >= target.start:
		c.Result, c.Detail = Note, "the log starts later on the target, but the source has no records before that"
	default:
		c.Detail = fmt.Sprintf("the target has deleted offsets %d to %d, which the source still has; %s",
			source.start, target.start-1, remirror(source.topic))
	}
	return c
}

// compareCutOver looks for records that a forgotten producer has written to the source since the cutover.
func compareCutOver(t *topic, e evidence) Check {
	c := newCheck("topic", t.name, partitionCount(t.source), partitionCount(t.target), OK, "cut over")
	if t.source == nil {
		return c
	}
	for i, source := range t.source.logs {
		// The target has nothing of a partition that the source has added since.
		var target partitionLog
		if i < len(t.target.logs) {
			target = t.target.logs[i]
		}
		last, compared := e.tails[source.partitionID]
		if err := cmp.Or(t.source.err, source.err, target.err, last.err); err != nil {
			return unknown("topic", t.name, err)
		}
		if source.end > target.end || compared && !last.matches(t.compacted()) && !last.bothAbort() {
			c.Result = Differs
			c.Detail = fmt.Sprintf("partition %d of the source has records that the target lacks: a producer wrote there "+
				"after the cutover; move that producer, and send those records again", i)
		}
	}
	return c
}

// compareSettings returns a row for each visible setting that differs, or one row for all.
func compareSettings(t *topic) (checks []Check) {
	source, compared := t.source.settings, 0
	if source == nil {
		return []Check{unknown("setting", t.name+"/*", permanentf("the source does not describe its settings, and the "+
			"target has cleanup.policy=%s and retention.ms=%s; set them as on the source, and waive this check",
			t.target.settings["cleanup.policy"].value, t.target.settings["retention.ms"].value))}
	}
	for _, key := range []string{remoteCopyDisable, remoteStorageEnable} {
		if have, known := t.target.settings[key]; known && source.excludesBy(key) && have.value != source[key].value {
			checks = append(checks, newCheck("setting", t.name+"/"+key, source[key].value, have.value, Differs,
				"the source keeps its records out of buckets; `streambus mirror` sets it, or says why the target refuses it"))
		}
	}
	for _, key := range visibleSettings {
		want, ok := source[key]
		have, known := t.target.settings[key]
		switch {
		case !ok || !known && !want.override:
		case !known:
			checks = append(checks, newCheck("setting", t.name+"/"+key, want.value, "-", Differs,
				"the target does not have this setting; upgrade it, or waive this check"))
		case !sameValue(want.value, have.value):
			checks = append(checks, newCheck("setting", t.name+"/"+key, want.value, have.value, Differs,
				"`streambus mirror` sets it, or says why the target refuses it"))
		default:
			compared++
		}
	}
	if len(checks) > 0 {
		return checks
	}
	n := fmt.Sprintf("settings=%d", compared)
	return []Check{newCheck("setting", t.name+"/*", n, n, OK, "")}
}

// compareReplicas returns a row if a topic has fewer replicas than on the source. That is a difference unless the target
// has too few brokers, or the operator has chosen a factor.
func compareReplicas(t *topic, brokers, chosen int) []Check {
	if t.target.replicas >= t.source.replicas {
		return nil
	}
	c := newCheck("setting", t.name+"/replication.factor", strconv.Itoa(t.source.replicas), strconv.Itoa(t.target.replicas), Note,
		"it has fewer replicas than on the source")

	if t.target.replicas < min(t.source.replicas, brokers, cmp.Or(chosen, brokers)) {
		c.Result, c.Detail = Differs, c.Detail+"; add some with `streambus topic reassign`, or waive this check"
	}
	return []Check{c}
}

// compareOverrides returns a row for each override that decides what a topic keeps, and that a topic
// manager would delete because the source has none.
func compareOverrides(t *topic) (checks []Check) {
	for _, key := range []string{"cleanup.policy", "retention.bytes", "retention.ms"} {
		if want, ok := t.source.settings[key]; ok && !want.override && t.target.settings[key].override {
			checks = append(checks, newCheck("override", t.name+"/"+key, "inherited", t.target.settings[key].value, Differs,
				"a topic manager would delete this override, and retention might then delete records; "+
					"let `streambus mirror` make it a topic default, or declare it and waive this check"))
		}
	}
	return checks
}

// brokerLimits are the broker settings for which a stricter value breaks clients, with Kafka's default and the sign of a
// stricter change.
var brokerLimits = []struct {
	key, usual string
	stricter   int
	effect     string
}{
	{"auto.create.topics.enable", "true", -1, "clients that rely on it cannot use new topics"},
	{"group.max.session.timeout.ms", "1800000", -1, "consumers with a longer session.timeout.ms cannot join"},
	{"group.min.session.timeout.ms", "6000", +1, "consumers with a shorter session.timeout.ms cannot join"},
	{"offsets.retention.minutes", "10080", -1, "idle groups lose their offsets sooner"},
	{"transaction.max.timeout.ms", "900000", -1, "producers with a longer transaction.timeout.ms cannot start"},
}

// compareBrokers returns a row for each of brokerLimits that is stricter on the target, or one row for all. Kafka's
// default stands for a value that the source does not tell. sourceErr is why it tells none: managed services often refuse.
func compareBrokers(source, target settings, sourceErr error) (checks []Check) {
	if sourceErr != nil && !permanent(sourceErr) {
		return []Check{unknown("broker", "*", sourceErr)}
	} else if sourceErr != nil {
		checks = append(checks, newCheck("broker", "*", "?", "", Note,
			"the target's settings are compared with Kafka's defaults instead of the source's: "+sourceErr.Error()))
	}
	level := func(s setting) int64 {
		if s.value == "true" {
			return 1
		}
		return number(s.value)
	}
	compared := 0
	for _, limit := range brokerLimits {
		have, known := target[limit.key]
		if !known {
			continue
		}
		want, ok := source[limit.key]
		if !ok {
			want.value = limit.usual
		}
		compared++
		if cmp.Compare(level(have), level(want)) == limit.stricter {
			checks = append(checks, newCheck("broker", limit.key, want.value, have.value, Differs,
				limit.effect+"; set it on the target's brokers, or waive this check"))
		}
	}
	if len(checks) > 0 {
		return checks
	}
	n := fmt.Sprintf("settings=%d", compared)
	return []Check{newCheck("broker", "*", n, n, OK, "")}
}

// compareGroup returns a row for each committed offset that differs, or one row for the group.
func compareGroup(g *group) (checks []Check) {
	if g.err != nil {
		return []Check{unknown("group", g.name, g.err)}
	}
	for _, d := range g.settings {
		checks = append(checks, newCheck("group", g.name+"/"+d.key, d.source, d.target, Differs,
			"`streambus mirror` sets it, or says why the target refuses it"))
	}
	moved, onSource, onTarget := g.hasMoved(), 0, 0
	for _, p := range g.positions {
		if p.source != noCommit {
			onSource++
		}
		if p.target != noCommit {
			onTarget++
		}
		c := newCheck("group", g.name+"/"+p.String(), p.source.String(), p.target.String(), Differs, "")
		switch planOffset(p, moved, g.targetMembers, true) {
		case offsetCommit, offsetDelete:
			c.lag, c.Detail = true, "the committed offsets or their metadata differ; stop the consumers on the source and "+runMirror
		case offsetBlocked:
			c.Detail = "the source is ahead, and the group has members on the target; stop them and " + runMirror
		case offsetBehind:
			c.Detail = "the group has consumed on both clusters and would read records again; set its offset on the target " +
				"with `streambus group reset-offsets`, or waive this check"
		default:
			continue
		}
		checks = append(checks, c)
	}
	if len(checks) > 0 {
		return checks
	}
	c := newCheck("group", g.name, fmt.Sprintf("offsets=%d", onSource), fmt.Sprintf("offsets=%d", onTarget), OK, "")
	switch {
	case g.sourceMembers:
		c.Result, c.Detail = Note, "it still has members on the source; what they commit after the cutover is not mirrored"
	case moved:
		c.Detail = "it has moved to the target, and keeps its offsets there"
	}
	if g.finished > 0 && !moved {
		return []Check{c, newCheck("group", g.name, fmt.Sprintf("finished=%d", g.finished), "", Note, fmt.Sprintf("the target will deliver "+
			"%d finished records again, because they follow unfinished ones; let the workers finish those first", g.finished))}
	}
	return []Check{c}
}

// compareFrozen returns a row if a group's offsets on the target have stopped following those that it commits on the source.
func compareFrozen(g *group) []Check {
	if !slices.ContainsFunc(g.positions, g.frozen) {
		return nil
	}
	return []Check{newCheck("group", g.name, "", "", Differs, "it has consumed from the target, so its offsets there no longer follow "+
		"the source's; stop its members on the target, and run `streambus group delete "+g.name+"` there")}
}

func (c commit) String() string {
	if c == noCommit {
		return "-"
	}
	return strconv.FormatInt(c.offset, 10)
}

// errNoAuthorizer: the source has no ACLs to mirror.
var errNoAuthorizer = errors.New("the source has no authorizer")

// compareACLs returns a row for each ACL that only one cluster has, and one row for the rest.
func compareACLs(p aclPlan, err error) []Check {
	switch {
	case errors.Is(err, errNoAuthorizer):
		return []Check{newCheck("acl", "*", "-", "-", OK, err.Error())}
	case err != nil:
		return []Check{unknown("acl", "*", err)}
	}
	rows := func(list []acl, source, target, result, detail string) (checks []Check) {
		for _, a := range list {
			checks = append(checks, newCheck("acl", a.String(), source, target, result, detail))
		}
		return checks
	}
	n := fmt.Sprintf("acls=%d", len(p.equal))
	return slices.Concat(
		[]Check{newCheck("acl", "*", n, n, OK, "")},
		rows(p.create, "present", "-", Differs, "`streambus mirror` creates it, or says why the target refuses it"),
		rows(p.delete, "-", "present", Differs, "it was revoked on the source; `streambus mirror` deletes it"),
		compareFences(p.fences),
		rows(p.revoked, "present", "-", Note, "it was revoked on the target, and is not created again"),
		rows(p.withheld, "present", "-", Note, "it is not mirrored, because it would deny the mirror's own principal"),
		rows(p.targetOnly, "-", "present", Note, "only the target has it; if it was revoked on the source, delete it"),
	)
}

// compareFences returns the rows of aclPlan.fences. They differ, because the target allows what the source denies.
func compareFences(fences []acl) (checks []Check) {
	for _, a := range fences {
		checks = append(checks, newCheck("acl", a.String(), "present", "-", Differs, "it is not mirrored, because it would lock the "+
			"mirror out; pass --waive 'acl:"+a.String()+"', and create it after the cutover if the target needs it"))
	}
	return checks
}
