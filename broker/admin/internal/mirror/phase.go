package mirror

import (
	"cmp"
	"errors"
	"fmt"
)

// A phase is where one topic stands between a source and a target.
type phase int

const (
	phaseUnknown    phase = iota // a cluster could not describe it
	phaseAbsent                  // neither cluster has it
	phaseMissing                 // only the source has it
	phaseFollowing               // the target's mirror topic continues the source's topic
	phaseStopped                 // the target's mirror topic cannot continue the source's topic
	phaseCutOver                 // the target has taken it over
	phaseBackwards               // the source's topic is a mirror topic of the target
	phaseSuperseded              // the source has taken the target's topic over
	phaseReplaced                // the same, but one of them has been deleted or re-created since it was mirrored
	phaseReversing               // Reverse has fenced the target's topic, and has not finished
	phaseUnrelated               // the target has an ordinary topic that was never mirrored between the two
	phaseDeleted                 // the source has deleted the topic that the target's mirror topic continues
	phaseRecreated               // the same, and it has a new topic of that name
	phaseCount
)

// A command is a column of the table.
type command int

const (
	commandMirror  command = iota // also Verify, and Cutover while it catches up
	commandForce                  // what a forced Cutover opens
	commandReverse                // the target is the former primary
	commandBack                   // the source is StreamBus, and the target the original cluster
	commandCount
)

// An action is what a command does with a topic.
type action int

const (
	actionRefuse  action = iota // name it and fail; topic.err says why
	actionSkip                  // name it and go on; topic.err says why
	actionNone                  // there is nothing left to do
	actionCreate                // create a mirror topic
	actionFollow                // copy records, settings and offsets
	actionOpen                  // let producers write to it
	actionSalvage               // open it, name it and fail
	actionCompare               // fence it, and keep it if the source continues it; otherwise save what the source lacks
	actionReplace               // fence it, and save all its records
	actionFinish                // complete its reversal, if one is due
)

var actions = [phaseCount][commandCount]action{
	//               mirror        force          reverse        back
	phaseUnknown:    {actionRefuse, actionRefuse, actionRefuse, actionRefuse},
	phaseAbsent:     {actionRefuse, actionRefuse, actionFinish, actionRefuse},
	phaseMissing:    {actionCreate, actionRefuse, actionFinish, actionSkip},
	phaseFollowing:  {actionFollow, actionOpen, actionFinish, actionRefuse},
	phaseStopped:    {actionRefuse, actionSalvage, actionSkip, actionRefuse},
	phaseCutOver:    {actionNone, actionNone, actionRefuse, actionFollow},
	phaseBackwards:  {actionSkip, actionSkip, actionRefuse, actionSkip},
	phaseSuperseded: {actionRefuse, actionRefuse, actionCompare, actionFollow},
	phaseReplaced:   {actionRefuse, actionRefuse, actionReplace, actionRefuse},
	phaseReversing:  {actionRefuse, actionSalvage, actionCompare, actionRefuse},
	phaseUnrelated:  {actionRefuse, actionRefuse, actionReplace, actionFollow},
	phaseDeleted:    {actionSkip, actionSkip, actionSkip, actionRefuse},
	phaseRecreated:  {actionRefuse, actionSalvage, actionSkip, actionRefuse},
}

// history is what the states of both clusters say about a topic, besides the target's record of it.
type history struct {
	sourceCluster, targetCluster string

	reversal reversal // the target's, towards the source

	// The rest comes from the source's state. It is zero if the source has none, or if nothing depends on it.
	theirs         topicRecord // of any incarnation of the source's topic
	theirReversal  reversal
	handover       string // the ID of the topic that Switch has fenced on the source
	sourceIsTarget bool   // the source mirrors some topic of the target
}

// historyOf looks a topic up in the target's state and in the source's.
func historyOf(name, sourceCluster, targetCluster string, ours, theirs *state) history {
	return history{
		sourceCluster: sourceCluster, targetCluster: targetCluster,
		reversal:       ours.reversals[reversalKey(sourceCluster, name)],
		theirs:         theirs.topics[topicKey(name)],
		theirReversal:  theirs.reversals[reversalKey(targetCluster, name)],
		handover:       theirs.handovers[handoverKey(targetCluster, name)],
		sourceIsTarget: theirs.sources[targetCluster],
	}
}

// describesSource reports whether the source's record is that of its current topic.
func (t *topic) describesSource() bool {
	return t.source != nil && t.theirs.TargetID != "" && t.theirs.TargetID == t.source.id.String()
}

// takenOver reports whether the source has taken a topic of this name over from the target, and no reversal has completed
// since.
func (t *topic) takenOver() bool {
	cutOver := t.theirs.CutoverEnds != nil
	if t.describesSource() {
		cutOver = t.source.settings.cutOver()
	}
	r := t.reversal
	reversed := r.Pending == "" && r.SourceID == t.theirs.TargetID && r.Generation > t.theirReversal.Generation
	return cutOver && t.theirs.SourceCluster == t.targetCluster && !reversed
}

// reversalDue reports whether Reverse has yet to begin or to finish with the topic.
func (t *topic) reversalDue() bool { return t.takenOver() || t.reversal.Pending != "" }

// handingOver reports whether Switch has fenced the source's topic. It looks like a mirror topic, but is still the original.
func (t *topic) handingOver() bool {
	return t.source != nil && t.source.settings.mirrored() && t.handover != "" && t.handover == t.source.id.String()
}

// mirrorsTarget reports whether the source's topic is a mirror topic of the target. A new one has no record yet.
func (t *topic) mirrorsTarget() bool {
	if t.describesSource() {
		return t.source.settings.mirrored() && t.theirs.SourceCluster == t.targetCluster
	}
	return t.source != nil && t.source.settings.mirrored() && t.sourceIsTarget
}

// cutOver reports whether the target's topic has been a mirror topic of the source, and accepts producers now.
func (t *topic) cutOver() bool {
	if t.record == nil {
		return t.target.settings.cutOver()
	}
	// A release without topic defaults forgets the cutover when a topic manager deletes its override.
	forgotten := t.record.CutoverEnds != nil && t.target.settings[mirrorEnable].value == "false"
	return t.record.SourceCluster == t.sourceCluster && (t.target.settings.cutOver() || forgotten)
}

// isItsOwnSource reports whether both sides are one topic. The cluster IDs alone do not tell: a restored copy keeps its
// cluster's ID, and is the source from which a deleted topic is recovered.
func (t *topic) isItsOwnSource() bool {
	return t.sourceCluster == t.targetCluster && t.source != nil && t.target != nil &&
		t.source.id == t.target.id && t.source.id != topicID{}
}

// errSourceUnseen stands for the source's topic where a command does not ask the source.
var errSourceUnseen = errors.New("the source was not asked")

// phaseOf returns a topic's phase, and an error that describes it to the operator. Only this function infers a phase.
func phaseOf(t *topic) (phase, error) {
	var sourceErr error
	if t.source != nil && t.source.err != errSourceUnseen {
		sourceErr = t.source.err
	}
	if t.target != nil && t.target.err != nil {
		return phaseUnknown, t.target.err
	}
	exists := t.target != nil
	mirrored := exists && t.target.settings.mirrored()
	wasSource := exists && t.takenOver() && t.theirs.SourceID == t.target.id.String()
	switch {
	case t.isItsOwnSource():
		return phaseUnknown, permanentf("topic %s is its own source: --from names the same cluster as --bootstrap-server, as after "+
			"a host name has moved, or a restored copy of it", t.name)
	case mirrored && t.reversal.Pending != "" && t.reversal.Pending == t.target.id.String():
		return phaseReversing, permanentf("topic %s is being reversed; if `streambus mirror reverse` has stopped, run it again", t.name)
	case exists && !t.takenOver() && t.cutOver():
		return phaseCutOver, permanentf("topic %s was cut over to this cluster last: exchange --from and --bootstrap-server", t.name)
	case sourceErr != nil:
		return phaseUnknown, sourceErr
	case t.mirrorsTarget() && !t.handingOver():
		return phaseBackwards, permanentf("topic %s of --from is a mirror of this cluster's, and has not been cut over", t.name)
	case !exists && t.source == nil:
		return phaseAbsent, permanentf("topic %s does not exist on the source, or the principal lacks DESCRIBE on it", t.name)
	case !exists:
		return phaseMissing, permanentf("topic %s does not exist on the target", t.name)
	case wasSource && t.describesSource():
		return phaseSuperseded, permanentf("the source has taken topic %s over from the target; run `streambus mirror reverse`", t.name)
	case mirrored && t.sourceDeleted():
		return t.deletedPhase()
	case mirrored:
		if err := t.checkIdentity(); err != nil {
			return phaseStopped, err
		}
		return phaseFollowing, permanentf("topic %s is a mirror topic on the target", t.name)
	case t.takenOver():
		return phaseReplaced, permanentf("the source has taken topic %s over from the target, and one of them has deleted it since; "+
			"run `streambus mirror reverse`", t.name)
	}
	return phaseUnrelated, permanentf("topic %s already exists on the target and is not a mirror topic: select other topics with "+
		"--topic, or delete it there; on a former primary, `streambus mirror reverse` saves its records first", t.name)
}

// decide sets a topic's phase, and what a command does in it.
func (t *topic) decide(c command) {
	t.phase, t.err = phaseOf(t)
	t.action = actions[t.phase][c]
	if t.action != actionRefuse && t.action != actionSkip && t.action != actionSalvage {
		t.err = nil
	}
}

// checkIdentity returns an error if the source's topic is not the one whose records the target's mirror topic holds.
func (t *topic) checkIdentity() error {
	stopped := func(format string, args ...any) error {
		return permanentf("topic %s %s; %s", t.name, fmt.Sprintf(format, args...), remirror(t.name))
	}
	r := cmp.Or(t.record, &topicRecord{SourceCluster: t.sourceCluster})
	switch {
	case r.SourceCluster != t.sourceCluster:
		return permanentf("topic %s mirrors cluster %s, but --from names cluster %s: check --from. If the former is lost, the "+
			"target may have the only copy, which `streambus mirror cutover --force` opens", t.name, r.SourceCluster, t.sourceCluster)
	case t.source == nil:
		return permanentf("topic %[1]s was deleted on the source, or the principal lacks DESCRIBE on it; the target keeps "+
			"its records until you delete it (`streambus topic delete %[1]s`) or cut it over with --force", t.name)
	case r.SourceID != "" && t.source.id != topicID{} && r.SourceID != t.source.id.String():
		return stopped("was deleted and re-created on the source (topic ID %s, now %s)", r.SourceID, t.source.id)
	case r.Diverged != "":
		return stopped("has diverged: %s", r.Diverged)
	case t.source.err != nil:
		return nil
	case len(t.target.logs) > len(t.source.logs):
		return stopped("has %d partitions on the target but %d on the source", len(t.target.logs), len(t.source.logs))
	}
	for i, target := range t.target.logs {
		if source := t.source.logs[i]; source.err == nil && target.err == nil && target.end > source.end {
			return stopped("was truncated or replaced on the source: partition %d ends at %d there, and at %d on the target",
				i, source.end, target.end)
		}
	}
	return nil
}
