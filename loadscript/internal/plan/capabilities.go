package plan

import (
	"fmt"
	"slices"
	"strings"
)

// Capabilities describes what a run can do to its target cluster.
type Capabilities struct {
	Name       string   // for messages: "one local StreamBus broker", "the brokers of --brokers"
	Brokers    int      // broker count; 0 = unknown
	MaxLocal   int      // limit for local(brokers = …); 0 = the run starts no brokers
	Faults     []string // supported fault kinds
	Roles      []string // supported target kinds
	CanIsolate bool     // a broker can be isolated from its peers, or there is only one
	Unmeasured string   // prefix of the metrics that the run cannot measure; empty = it measures all
	Hint       string   // suggested fix: "run it with --cluster kafka:3"

	// LinksNeedLinux is set if the run starts several brokers on a system on which it cannot proxy their links to each other.
	LinksNeedLinux bool
}

// CheckOn returns the parts of the plan that the cluster does not support. An unsupported fault is an error and is
// never skipped.
func (p *Plan) CheckOn(a Capabilities) []Problem {
	var found problems
	for i := range p.Scenarios {
		s := &p.Scenarios[i]
		if l := s.Cluster; l != nil && l.Brokers > a.MaxLocal {
			found.add(l.Pos, "brokers", fmt.Sprintf("local(brokers = %d) is not available on %s", l.Brokers, a.Name), a.Hint)
		}
		for j := range s.Faults {
			checkSupported(&found, &s.Faults[j], a)
		}
		checkMeasured(&found, s, a)
	}
	return found
}

// checkMeasured reports each limit on a metric that the run cannot measure, and that would therefore fail at the end.
func checkMeasured(found *problems, s *Scenario, a Capabilities) {
	check := func(pos Pos, metric string) {
		if a.Unmeasured != "" && strings.HasPrefix(metric, a.Unmeasured) {
			found.add(pos, "", fmt.Sprintf("%s cannot be measured on %s; remove the limit, or let loadscript start StreamBus", metric, a.Name),
				"loadscript run --cluster local:1 …")
		}
	}
	for _, t := range s.Thresholds {
		check(t.Pos, t.Metric)
	}
	for _, t := range s.Trends {
		check(t.Pos, t.Metric)
	}
	for _, t := range s.SLO() {
		check(t.Pos, t.Metric)
	}
	if s.Steady != nil {
		check(s.Steady.Pos, s.Steady.Metric)
	}
}

// checkSupported reports a fault that the cluster does not support.
func checkSupported(found *problems, f *Fault, a Capabilities) {
	for i := range f.Choices {
		checkSupported(found, &f.Choices[i], a)
	}
	if f.Scope() != OnChoices && !slices.Contains(a.Faults, f.Kind) {
		msg := fmt.Sprintf("fault.%s cannot be applied to %s", f.Kind, a.Name)
		hint := a.Hint
		if why := faultKinds[f.Kind].needs; why != "" {
			msg, hint = msg+": it needs a StreamBus broker that the run starts itself, because "+why, "loadscript run --cluster local:1 …"
		}
		if f.Scope() == OnApplication {
			msg, hint = "fault."+f.Kind+" needs a command that restarts your application", "loadscript run --hook application='docker restart billing' …"
		}
		found.add(f.Pos, "", msg, hint)
		return
	}
	if a.LinksNeedLinux && f.affectsBrokerLinks() {
		found.add(f.Pos, "", fmt.Sprintf("fault.%s on the links between %s needs Linux; target a client, or start one broker", f.Kind, a.Name),
			`target.client("produce:orders")`)
		return
	}
	for _, t := range slices.Concat(f.Targets, f.To) {
		if f.Kind == FaultPartition && t.Kind != "client" && !a.CanIsolate {
			found.add(t.Pos, "", fmt.Sprintf("fault.partition must also isolate target.%s from the other brokers, but on %s inter-broker traffic does not pass through this run's proxy", t.Kind, a.Name),
				`fault.partition([target.client("produce:orders")], …) isolates a client on any cluster; `+a.Hint)
			continue
		}
		if t.Kind == "broker" && a.Brokers > 0 && (t.ID < 1 || t.ID > a.Brokers) {
			have := "the only broker ID is 1"
			if a.Brokers > 1 {
				have = fmt.Sprintf("broker IDs are 1 to %d", a.Brokers)
			}
			found.add(t.Pos, "", fmt.Sprintf("target.broker(%d) cannot be found on %s: %s", t.ID, a.Name, have), "target.broker(1)")
			continue
		}
		if !slices.Contains(a.Roles, t.Kind) {
			found.add(t.Pos, "", fmt.Sprintf("target.%s cannot be found on %s", t.Kind, a.Name), a.Hint)
		}
	}
}

// affectsBrokerLinks reports whether f is a network fault with a broker at both ends. Without To, the other end is everyone.
func (f *Fault) affectsBrokerLinks() bool {
	isBroker := func(t Target) bool { return t.Kind != "client" }
	return f.Scope() == OnLink && slices.ContainsFunc(f.Targets, isBroker) && (len(f.To) == 0 || slices.ContainsFunc(f.To, isBroker))
}
