package plan

import (
	"strings"
	"testing"
)

func TestCheckOn(t *testing.T) {
	every := append(append([]string{"rebalance"}, processFaults...), linkFaults...)
	ours := Ability{Name: "three local brokers", Brokers: 3, Starts: 3, Faults: every, Roles: TargetKinds, Cuts: true, Instead: "use another cluster"}
	theirs := Ability{Name: "the brokers of --brokers", Starts: 3, Faults: append([]string{"rebalance"}, linkFaults...), Roles: TargetKinds, Instead: "run it with --cluster kafka:3"}
	one := Ability{Name: "one StreamBus broker", Brokers: 1, Starts: 1, Faults: every, Roles: []string{"leader"}, Cuts: true}
	ailing := one
	ailing.Faults = append(append([]string{}, every...), brokerFaults...)
	at := func(kind string, targets ...Target) Fault { return Fault{Kind: kind, Targets: targets} }
	client, leader := Target{Kind: "client", Flow: "produce:orders"}, Target{Kind: "leader", Topic: "orders"}
	for name, c := range map[string]struct {
		scenario Scenario
		on       Ability
		says     string // empty: supported
	}{
		"kill on local":                   {Scenario{Faults: []Fault{at("kill", leader)}}, ours, ""},
		"kill on external":                {Scenario{Faults: []Fault{at("kill", leader)}}, theirs, "fault.kill cannot be applied to the brokers of --brokers"},
		"latency on external":             {Scenario{Faults: []Fault{at("latency", leader)}}, theirs, ""},
		"partition on local":              {Scenario{Faults: []Fault{at("partition", leader)}}, ours, ""},
		"partition a single broker":       {Scenario{Faults: []Fault{at("partition", leader)}}, one, ""},
		"partition an external broker":    {Scenario{Faults: []Fault{at("partition", client, leader)}}, theirs, "isolate target.leader from the other brokers"},
		"partition a client on external":  {Scenario{Faults: []Fault{at("partition", client)}}, theirs, ""},
		"a slow disk":                     {Scenario{Faults: []Fault{at("slow_disk", leader)}}, ailing, ""},
		"a full disk":                     {Scenario{Faults: []Fault{at("disk_full", leader)}}, ailing, ""},
		"slow disk without failpoints":    {Scenario{Faults: []Fault{at("slow_disk", leader)}}, ours, "cannot be applied to three local brokers: it needs a StreamBus broker that the run starts itself"},
		"full disk on external":           {Scenario{Faults: []Fault{at("disk_full", leader)}}, theirs, "cannot be applied to the brokers of --brokers: it needs a StreamBus broker that the run starts itself"},
		"disk fault among random choices": {Scenario{Faults: []Fault{{Kind: "random", Choices: []Fault{at("kill", leader), at("disk_full", leader)}}}}, ours, "fault.disk_full"},
		"a clock":                         {Scenario{Faults: []Fault{at("clock_skew", leader)}}, ailing, ""},
		"clock skew without failpoints":   {Scenario{Faults: []Fault{at("clock_skew", leader)}}, ours, "cannot be applied to three local brokers: it needs a StreamBus broker that the run starts itself"},
		"clock skew on external":          {Scenario{Faults: []Fault{at("clock_skew", leader)}}, theirs, "cannot be applied to the brokers of --brokers: it needs a StreamBus broker that the run starts itself"},
		"one choice of several":           {Scenario{Faults: []Fault{{Kind: "random", Choices: []Fault{at("latency", leader), at("kill", leader)}}}}, theirs, "fault.kill"},
		"an unknown role":                 {Scenario{Faults: []Fault{at("kill", Target{Kind: "controller"})}}, one, "target.controller"},
		"no such broker":                  {Scenario{Faults: []Fault{at("latency", Target{Kind: "broker", ID: 9})}}, one, "target.broker(9) cannot be found on one StreamBus broker: the only broker ID is 1"},
		"no such broker among three":      {Scenario{Faults: []Fault{at("latency", Target{Kind: "broker"})}}, ours, "broker IDs are 1 to 3"},
		"the third of three":              {Scenario{Faults: []Fault{at("latency", Target{Kind: "broker", ID: 3})}}, ours, ""},
		"unknown broker count":            {Scenario{Faults: []Fault{at("latency", Target{Kind: "broker", ID: 9})}}, theirs, ""},
		"too many local brokers":          {Scenario{Cluster: &Local{Brokers: 3}}, one, "local(brokers = 3) is not available on one StreamBus broker"},
		"three of three":                  {Scenario{Cluster: &Local{Brokers: 3}}, ours, ""},
	} {
		got := (&Plan{Scenarios: []Scenario{c.scenario}}).CheckOn(c.on)
		switch {
		case c.says == "" && len(got) > 0:
			t.Errorf("%s: %v", name, got)
		case c.says != "" && (len(got) != 1 || !strings.Contains(got[0].Message, c.says)):
			t.Errorf("%s: %v, want one that says %q", name, got, c.says)
		case strings.Contains(c.says, "StreamBus broker that the run starts") && got[0].Example != "loadscript run --cluster local:1 …":
			t.Errorf("%s: the example is %q", name, got[0].Example)
		}
	}
}
