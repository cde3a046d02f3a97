package plan

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/internal/humanize"
)

// TargetKinds lists the valid values of Target.Kind.
var TargetKinds = []string{"leader", "follower", "controller", "coordinator", "broker", "brokers", "random", "rolling", "client"}

// maxOccurrences limits how often one fault repeats in a run.
const maxOccurrences = 100_000

// Occurrences returns up to limit start times of the fault, all before end.
func (f Fault) Occurrences(end time.Duration, limit int) []time.Duration {
	var starts []time.Duration
	for at := f.At; at < end && len(starts) < limit; at += f.Every {
		starts = append(starts, at)
		if f.Every <= 0 {
			break
		}
	}
	return starts
}

// faultChecker validates a scenario's faults, their timing and their targets.
type faultChecker struct {
	*problems
	s *Scenario
}

func (c *faultChecker) scenario() {
	if len(c.s.Faults) > MaxFaults {
		c.add(c.s.Pos, "faults", fmt.Sprintf("%d faults: at most %s are allowed", len(c.s.Faults), humanize.Count(MaxFaults)), "")
		return
	}
	if len(c.s.Faults) > 0 && c.s.Searches() {
		c.add(c.s.Pos, "faults", "find_max_rate(…) cannot be combined with faults: they would affect only some of the probed rates",
			`executor = full_speed("1m"), or stages`)
	}
	length, known := c.s.Length()
	for i := range c.s.Faults {
		f := &c.s.Faults[i]
		before := len(*c.problems)
		if known && f.At >= length {
			c.add(f.Pos, "at", fmt.Sprintf("fault.%s begins at %s, but the load of scenario %q ends at %s", f.Kind,
				FormatDuration(f.At), c.s.Name, FormatDuration(length)),
				fmt.Sprintf("at = %q", FormatDuration(length/2)))
		}
		c.fault(f)
		if len(*c.problems) > before {
			continue
		}
		if known {
			c.repetition(f, length)
			c.overlaps(c.s.Faults[:i], f, length)
		}
	}
}

// repetition validates a recurring fault.
func (c *faultChecker) repetition(f *Fault, length time.Duration) {
	if f.Every <= 0 {
		return
	}
	if lasts := f.End(f.At, length) - f.At; lasts > f.Every && !(f.lastsToTheEnd() && f.At+f.Every >= length) {
		c.add(f.Pos, "every", fmt.Sprintf("fault.%s repeats every %s but lasts %s: its occurrences would overlap",
			f.Kind, FormatDuration(f.Every), FormatDuration(lasts)),
			fmt.Sprintf("every = %q", FormatDuration(2*lasts)))
	}
	if length/f.Every > maxOccurrences {
		c.add(f.Pos, "every", fmt.Sprintf("fault.%s would repeat more than %s times", f.Kind, humanize.Count(maxOccurrences)), `every = "1m"`)
	}
}

// overlaps rejects a fault whose target is certainly down already, or that would replace an active fault of the same
// kind: a killed broker cannot be paused, and a link has one delay. Role targets such as leaders are allowed, because
// they may resolve to another broker by then.
func (c *faultChecker) overlaps(before []Fault, f *Fault, length time.Duration) {
	const compared = 200 // occurrences compared per fault; the pattern repeats after that
	for i := range before {
		o := &before[i]
		if !sameTarget(o, f) {
			continue
		}
		for _, a := range o.Occurrences(length, compared) {
			for _, b := range f.Occurrences(length, compared) {
				if a < f.End(b, length) && b < o.End(a, length) || a == b {
					c.add(f.Pos, "",
						fmt.Sprintf("fault.%s at %s overlaps fault.%s (%s:%d), active from %s to %s, on the same %s",
							f.Kind, FormatDuration(b), o.Kind,
							o.Pos.File, o.Pos.Line, FormatDuration(a), FormatDuration(o.End(a, length)), targetNoun(f)),
						fmt.Sprintf("at = %q", FormatDuration(o.End(a, length)+10*time.Second)))
					return
				}
			}
		}
	}
}

func sameTarget(a, b *Fault) bool {
	stops := func(f *Fault) bool { return f.Scope() == OnProcess || f.Exits() }
	process := stops(a) && stops(b)
	if !process && a.Kind != b.Kind {
		return false
	}
	for _, x := range a.Targets {
		for _, y := range b.Targets {
			x.Pos, y.Pos = Pos{}, Pos{}
			fixed := x.Kind == "broker" || x.Kind == "brokers" || x.Kind == "client"
			if x == y && fixed || process && (x.Kind == "brokers" || y.Kind == "brokers") {
				return true
			}
		}
	}
	return a.Scope() == OnGroup && a.Group == b.Group
}

func targetNoun(f *Fault) string {
	switch {
	case f.Scope() == OnGroup:
		return "group"
	case len(f.Targets) > 0 && f.Targets[0].Kind == "client":
		return "client"
	}
	return "broker"
}

// fault validates one fault, ignoring its place in the schedule.
func (c *faultChecker) fault(f *Fault) {
	if f.At < 0 || f.Every < 0 || f.Duration < 0 || f.RestartAfter < 0 || f.RejoinAfter < 0 || f.Delay < 0 || f.Jitter < 0 {
		c.add(f.Pos, "", fmt.Sprintf("fault.%s has a negative time", f.Kind), "")
	}
	kind := faultKinds[f.Kind]
	switch kind.scope {
	case OnChoices:
		if len(f.Choices) == 0 || f.Every <= 0 {
			c.add(f.Pos, "choices", "fault.random needs choices and every", "")
		}
		for i := range f.Choices {
			if f.Choices[i].Scope() == OnChoices {
				c.add(f.Pos, "choices", "fault.random cannot contain another fault.random", "")
				continue
			}
			c.fault(&f.Choices[i])
		}
		return
	case OnGroup:
		c.rebalance(f)
		return
	case OnApplication:
		return
	case 0:
		c.add(f.Pos, "", fmt.Sprintf("unknown fault %q", f.Kind), "fault.kill(target.random(), at = \"30s\")")
		return
	}
	if !kind.instant && f.Duration == 0 {
		c.add(f.Pos, "duration", fmt.Sprintf("fault.%s must last longer than 0s", f.Kind), `duration = "30s"`)
	}
	if kind.check != nil {
		if arg, message, example := kind.check(f); message != "" {
			c.add(f.Pos, arg, message, example)
		}
	}
	if len(f.Targets) == 0 {
		c.add(f.Pos, "target", fmt.Sprintf("fault.%s has no target", f.Kind), "target.random()")
	}
	for _, t := range slices.Concat(f.Targets, f.To) {
		c.target(t, f)
	}
}

func (c *faultChecker) target(t Target, f *Fault) {
	switch t.Kind {
	case "leader", "follower":
		c.targetTopic(t)
	case "coordinator":
		c.knownGroup(t.Pos, "group", t.Group, c.s)
	case "client":
		if f.Scope() != OnLink {
			c.add(t.Pos, "", fmt.Sprintf("fault.%s applies only to brokers: a client target accepts only network faults",
				f.Kind), "fault.latency(target.client(\"produce:orders\"), …), or fault.rebalance(\"billing\", leave = 1, …)")
			return
		}
		names := c.s.FlowNames()
		if !slices.Contains(names, t.Flow) {
			c.report(Problem{Pos: t.Pos, Arg: "flow", Wrong: t.Flow, Among: names,
				Message: fmt.Sprintf("scenario %q has no flow %q; it has %s", c.s.Name, t.Flow, quoteList(names)),
				Example: fmt.Sprintf("target.client(%q)", firstOr(names, "produce:orders"))})
		}
	default:
		if !slices.Contains(TargetKinds, t.Kind) {
			c.add(t.Pos, "", fmt.Sprintf("unknown target %q", t.Kind), "target.random()")
		}
	}
}

func (c *faultChecker) targetTopic(t Target) {
	var names []string
	for _, topic := range c.s.Topics() {
		names = append(names, topic.Name)
		if topic.Name != t.Topic {
			continue
		}
		if topic.Partitions > 0 && t.Partition >= topic.Partitions || t.Partition < 0 {
			c.add(t.Pos, "partition",
				fmt.Sprintf("topic %q has partitions 0 to %d; partition %d does not exist", t.Topic, topic.Partitions-1,
					t.Partition), "partition = 0")
		}
		if t.Kind == "follower" && topic.Replication == 1 {
			c.add(t.Pos, "", fmt.Sprintf("topic %q has replication factor 1, so it has no followers", t.Topic),
				fmt.Sprintf("topic(%q, replication = 3)", t.Topic))
		}
		return
	}
	c.report(Problem{Pos: t.Pos, Arg: "topic", Wrong: t.Topic, Among: names,
		Message: fmt.Sprintf("scenario %q uses no topic %q; it uses %s", c.s.Name, t.Topic, quoteList(names)),
		Example: fmt.Sprintf("target.leader(%q, partition = 0)", firstOr(names, "orders"))})
}

func (c *faultChecker) rebalance(f *Fault) {
	if f.Join < 0 || f.Leave < 0 || f.Join+f.Leave == 0 || f.Join > MaxClients {
		c.add(f.Pos, "", "fault.rebalance: between 1 and 10,000 members must join or leave",
			`fault.rebalance("billing", leave = 1, rejoin_after = "30s", at = "1m")`)
	}
	if !c.knownGroup(f.Pos, "group", f.Group, c.s) {
		return
	}
	members := 0
	for _, g := range c.s.Consume {
		if g.Group == f.Group {
			members += g.Members
		}
	}
	if f.Leave > members {
		c.add(f.Pos, "leave", fmt.Sprintf("%d members cannot leave: group %q has %d", f.Leave, f.Group, members),
			fmt.Sprintf("leave = %d", members))
	}
}

func firstTopic(s *Scenario) string {
	if t := s.Topics(); len(t) > 0 {
		return t[0].Name
	}
	return "orders"
}

func firstOr(names []string, other string) string {
	if len(names) > 0 {
		return names[0]
	}
	return other
}

// FlowNames returns the names that target.client accepts: "produce:orders", "consume:orders", "consume:orders:billing".
func (s *Scenario) FlowNames() []string {
	var names []string
	add := func(words ...string) {
		if n := strings.Join(words, ":"); !slices.Contains(names, n) {
			names = append(names, n)
		}
	}
	for _, p := range s.Produce {
		add("produce", p.Topic.Name)
	}
	for _, f := range s.Consume {
		if f.Group == "" {
			add("consume", f.Topic.Name)
		} else {
			add("consume", f.Topic.Name, f.Group)
		}
	}
	return names
}

// GroupNames returns the scenario's distinct consumer groups.
func (s *Scenario) GroupNames() []string {
	var names []string
	for _, f := range s.Consume {
		if f.Group != "" && !slices.Contains(names, f.Group) {
			names = append(names, f.Group)
		}
	}
	return names
}
