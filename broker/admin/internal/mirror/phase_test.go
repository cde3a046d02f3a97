package mirror

import (
	"errors"
	"strconv"
	"strings"
	"testing"
)

// modelCluster has at most the topic t, and the state that the commands leave about it.
type modelCluster struct {
	id    string
	topic *side
	state *state
}

// world is two clusters. a is the first primary.
type world struct {
	a, b *modelCluster
	ids  byte
}

func (w *world) create(c *modelCluster) {
	w.ids++
	c.topic = &side{id: topicID{w.ids}, settings: settings{}}
}

func (c *modelCluster) setMirrored(on bool) {
	own := setting{value: strconv.FormatBool(on)}
	c.topic.settings = settings{mirrorEnable: own, defaultPrefix + mirrorEnable: own}
}

func (c *modelCluster) follow(source *modelCluster) {
	c.setMirrored(true)
	c.state.topics[topicKey("t")] = topicRecord{TargetID: c.topic.id.String(), SourceCluster: source.id, SourceID: source.topic.id.String()}
	c.state.sources[source.id] = true
}

// view returns the topic as a command sees it.
func (c *modelCluster) view(source *modelCluster, command command) *topic {
	t := &topic{name: "t", source: source.topic, target: c.topic, record: c.state.recordOf(topicKey("t"), c.topic),
		history: historyOf("t", source.id, c.id, c.state, source.state)}
	t.decide(command)
	return t
}

// do takes a step such as "mirror:b", which names the cluster that it changes.
func (w *world) do(step string) {
	verb, name, _ := strings.Cut(step, ":")
	c, other := w.a, w.b
	if name == "b" {
		c, other = other, c
	}
	key := reversalKey(other.id, "t")
	switch verb {
	case "create":
		w.create(c)
	case "delete":
		c.topic = nil
	case "grow":
		c.topic.logs = append(c.topic.logs, partitionLog{})
	case "handover":
		c.state.handovers[handoverKey(other.id, "t")] = c.topic.id.String()
		c.setMirrored(true)
	case "hide":
		c.topic.err = errors.New("hidden")
	case "mirror":
		w.create(c)
		c.follow(other)
	case "cutover":
		c.setMirrored(false)
		r := c.state.topics[topicKey("t")]
		r.CutoverEnds = []int64{}
		c.state.topics[topicKey("t")] = r
	case "fence":
		c.state.reversals[key] = newReverseTopic(c.view(other, commandReverse)).next
		c.setMirrored(true)
	case "finish":
		c.follow(other)
		r := c.state.reversals[key]
		c.state.reversals[key] = reversal{Generation: r.Generation, SourceID: r.SourceID}
	}
}

func newWorld(steps string) *world {
	w := &world{a: &modelCluster{id: "a", state: newState()}, b: &modelCluster{id: "b", state: newState()}}
	for step := range strings.FieldsSeq(steps) {
		w.do(step)
	}
	return w
}

// The changes to a topic that TestPhases makes in each stage.
var topicChanges = [...]string{"", "delete:a", "create:a", "delete:b", "create:b", "delete:a delete:b"}

const (
	stepsMirrored = "create:a mirror:b"
	stepsCutOver  = stepsMirrored + " cutover:b"
	stepsReversed = stepsCutOver + " fence:a finish:a"
)

// stages are those of a round trip. Each has the phases after each change, from a to b and from b to a.
var stages = []struct {
	steps  string
	phases [len(topicChanges)]string
}{
	{"create:a", [...]string{
		"missing unrelated", "absent absent", "missing unrelated", "missing unrelated", "unrelated unrelated", "absent absent"}},
	{stepsMirrored, [...]string{
		"following backwards", "deleted backwards", "recreated backwards", "missing unrelated", "unrelated unrelated", "absent absent"}},
	{stepsMirrored + " grow:b", [...]string{
		"stopped backwards", "deleted backwards", "recreated backwards", "missing unrelated", "unrelated unrelated", "absent absent"}},
	{stepsCutOver, [...]string{
		"cut-over superseded", "cut-over missing", "cut-over replaced", "missing replaced", "unrelated replaced", "absent absent"}},
	{stepsCutOver + " fence:a", [...]string{
		"cut-over reversing", "cut-over missing", "cut-over replaced", "missing reversing", "unrelated reversing", "absent absent"}},
	{stepsReversed, [...]string{
		"cut-over following", "cut-over missing", "cut-over unrelated", "backwards deleted", "backwards recreated", "absent absent"}},
	{stepsReversed + " cutover:a", [...]string{
		"superseded cut-over", "replaced missing", "replaced unrelated", "missing cut-over", "replaced cut-over", "absent absent"}},
	{stepsReversed + " cutover:a fence:b finish:b", [...]string{
		"following cut-over", "deleted backwards", "recreated backwards", "missing cut-over", "unrelated cut-over", "absent absent"}},
}

var phaseNames = [phaseCount]string{
	"unknown", "absent", "missing", "following", "stopped", "cut-over", "backwards", "superseded", "replaced", "reversing", "unrelated",
	"deleted", "recreated",
}

// TestPhases creates, deletes and re-creates a topic on either cluster in each stage, and checks each command's action in
// both directions.
func TestPhases(t *testing.T) {
	seen := map[phase]bool{}
	for _, stage := range stages {
		for i, change := range topicChanges {
			steps := stage.steps + " " + change
			w := newWorld(steps)
			got := phaseNames[w.b.view(w.a, commandMirror).phase] + " " + phaseNames[w.a.view(w.b, commandMirror).phase]
			if got != stage.phases[i] {
				t.Errorf("%s: %s, want %s", steps, got, stage.phases[i])
			}
			for _, pair := range [][2]*modelCluster{{w.a, w.b}, {w.b, w.a}} {
				for command := range commandCount {
					x := pair[1].view(pair[0], command)
					seen[x.phase] = true
					if why := violation(x, command); why != "" {
						t.Errorf("%s: command %d on %s, phase %s: %s", steps, command, pair[1].id, phaseNames[x.phase], why)
					}
				}
			}
		}
	}
	for _, hidden := range []string{" hide:a", " hide:b"} {
		w := newWorld(stepsMirrored + hidden)
		for command := range commandCount {
			x := w.b.view(w.a, command)
			seen[x.phase] = true
			if x.action != actionRefuse {
				t.Errorf("%s: command %d has action %d", hidden, command, x.action)
			}
		}
	}
	if len(seen) != int(phaseCount) {
		t.Errorf("only these phases occur: %v", seen)
	}
}

// violation returns the rule that a command's action breaks, or "".
func violation(t *topic, c command) string {
	isMirror := func(s *side) bool { return s != nil && s.settings.mirrored() }
	switch a := t.action; {
	case (a == actionRefuse || a == actionSkip || a == actionSalvage) && t.err == nil:
		return "it gives no reason"
	case c == commandMirror && (a == actionCreate || a == actionFollow) && isMirror(t.source) && t.reversal.Pending == "" && t.sourceIsTarget:
		return "it copies its own target back"
	case c == commandMirror && a == actionFollow && t.record.SourceID != t.source.id.String():
		return "it continues another topic"
	case (a == actionOpen || a == actionSalvage) && !isMirror(t.target):
		return "it opens an ordinary topic"
	case c == commandForce && isMirror(t.target) && t.phase != phaseBackwards && t.phase != phaseDeleted && a != actionOpen && a != actionSalvage:
		return "it leaves a mirror topic closed"
	case c == commandReverse && t.target != nil && !isMirror(t.target) && a != actionRefuse && a != actionCompare && a != actionReplace:
		return "it silently leaves a topic that accepts producers"
	case a == actionCompare && t.phase != phaseReversing && t.theirs.SourceID != t.target.id.String():
		return "it may keep a topic that the source does not continue"
	}
	return ""
}

func TestLimitReversal(t *testing.T) {
	for name, c := range map[string]struct {
		other    string // the steps of another topic, which tells the direction
		selected selection
		mirrors  []selection
		want     action
	}{
		"the mirror would have copied it": {stepsCutOver, nil, []selection{nil}, actionReplace},
		"the cluster's own":               {stepsCutOver, nil, []selection{{"orders"}}, actionSkip},
		"no selection is on record":       {stepsCutOver, nil, nil, actionRefuse},
		"selected by name":                {stepsCutOver, selection{"t"}, nil, actionReplace},
		"before a cutover":                {stepsMirrored, nil, []selection{nil}, actionRefuse},
		"the wrong direction":             {stepsReversed + " cutover:a", nil, []selection{nil}, actionRefuse},
	} {
		newest, other := newWorld("create:a"), newWorld(c.other)
		topics := []*topic{newest.a.view(newest.b, commandReverse), other.a.view(other.b, commandReverse)}
		topics[1].name = "other"
		limitReversal(topics, c.selected, c.mirrors)
		if topics[0].action != c.want {
			t.Errorf("%s: action %d, want %d: %v", name, topics[0].action, c.want, topics[0].err)
		}
	}
}

// A topic that a switch has fenced stays the source, also on a cluster that has been the target before.
func TestHandoverPhases(t *testing.T) {
	for _, before := range []string{stepsMirrored, stepsReversed + " cutover:a fence:b finish:b"} {
		for steps, want := range map[string]string{" handover:a": "following backwards", " handover:a cutover:b": "cut-over superseded"} {
			w := newWorld(before + steps)
			if got := phaseNames[w.b.view(w.a, commandMirror).phase] + " " + phaseNames[w.a.view(w.b, commandReverse).phase]; got != want {
				t.Errorf("%s: %s, want %s", before+steps, got, want)
			}
		}
	}
}
