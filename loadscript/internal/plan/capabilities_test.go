package plan

import (
	"strings"
	"testing"
)

func TestCheckOn(t *testing.T) {
	every := append(append([]string{"rebalance"}, FaultKinds(OnProcess)...), FaultKinds(OnLink)...)
	local := Capabilities{Name: "three local brokers", Brokers: 3, MaxLocal: 3, Faults: every, Roles: TargetKinds,
		CanIsolate: true, Hint: "use another cluster"}
	external := Capabilities{Name: "the brokers of --brokers", MaxLocal: 3,
		Faults: append([]string{"rebalance"}, FaultKinds(OnLink)...), Roles: TargetKinds, Hint: "run it with --cluster kafka:3"}
	one := Capabilities{Name: "one StreamBus broker", Brokers: 1, MaxLocal: 1, Faults: every, Roles: []string{"leader"}, CanIsolate: true}
	withFailpoints := one
	withFailpoints.Faults = append(append([]string{}, every...), FaultKinds(OnFailpoint)...)
	at := func(kind string, targets ...Target) Fault { return Fault{Kind: kind, Targets: targets} }
	client, leader := Target{Kind: "client", Flow: "produce:orders"}, Target{Kind: "leader", Topic: "orders"}
	for name, c := range map[string]struct {
		scenario Scenario
		on       Capabilities
		want     string // empty: supported
	}{
		"kill on local": {Scenario{Faults: []Fault{at("kill", leader)}}, local, ""},
		"kill on external": {Scenario{Faults: []Fault{at("kill", leader)}}, external,
			"fault.kill cannot be applied to the brokers of --brokers"},
		"latency on external":       {Scenario{Faults: []Fault{at("latency", leader)}}, external, ""},
		"partition on local":        {Scenario{Faults: []Fault{at("partition", leader)}}, local, ""},
		"partition a single broker": {Scenario{Faults: []Fault{at("partition", leader)}}, one, ""},
		"partition an external broker": {Scenario{Faults: []Fault{at("partition", client, leader)}}, external,
			"isolate target.leader from the other brokers"},
		"partition a client on external": {Scenario{Faults: []Fault{at("partition", client)}}, external, ""},
		"a slow disk":                    {Scenario{Faults: []Fault{at("slow_disk", leader)}}, withFailpoints, ""},
		"a full disk":                    {Scenario{Faults: []Fault{at("disk_full", leader)}}, withFailpoints, ""},
		"slow disk without failpoints": {Scenario{Faults: []Fault{at("slow_disk", leader)}}, local,
			"cannot be applied to three local brokers: it needs a StreamBus broker that the run starts itself"},
		"full disk on external": {Scenario{Faults: []Fault{at("disk_full", leader)}}, external,
			"cannot be applied to the brokers of --brokers: it needs a StreamBus broker that the run starts itself"},
		"disk fault among random choices": {Scenario{Faults: []Fault{{Kind: "random",
			Choices: []Fault{at("kill", leader), at("disk_full", leader)}}}}, local, "fault.disk_full"},
		"a clock": {Scenario{Faults: []Fault{at("clock_skew", leader)}}, withFailpoints, ""},
		"clock skew without failpoints": {Scenario{Faults: []Fault{at("clock_skew", leader)}}, local,
			"cannot be applied to three local brokers: it needs a StreamBus broker that the run starts itself"},
		"clock skew on external": {Scenario{Faults: []Fault{at("clock_skew", leader)}}, external,
			"cannot be applied to the brokers of --brokers: it needs a StreamBus broker that the run starts itself"},
		"one choice of several": {Scenario{Faults: []Fault{{Kind: "random",
			Choices: []Fault{at("latency", leader), at("kill", leader)}}}}, external, "fault.kill"},
		"an unknown role": {Scenario{Faults: []Fault{at("kill", Target{Kind: "controller"})}}, one, "target.controller"},
		"no such broker": {Scenario{Faults: []Fault{at("latency", Target{Kind: "broker", ID: 9})}}, one,
			"target.broker(9) cannot be found on one StreamBus broker: the only broker ID is 1"},
		"no such broker among three": {Scenario{Faults: []Fault{at("latency", Target{Kind: "broker"})}}, local,
			"broker IDs are 1 to 3"},
		"the third of three":   {Scenario{Faults: []Fault{at("latency", Target{Kind: "broker", ID: 3})}}, local, ""},
		"unknown broker count": {Scenario{Faults: []Fault{at("latency", Target{Kind: "broker", ID: 9})}}, external, ""},
		"too many local brokers": {Scenario{Cluster: &Local{Brokers: 3}}, one,
			"local(brokers = 3) is not available on one StreamBus broker"},
		"three of three": {Scenario{Cluster: &Local{Brokers: 3}}, local, ""},
	} {
		got := (&Plan{Scenarios: []Scenario{c.scenario}}).CheckOn(c.on)
		switch {
		case c.want == "" && len(got) > 0:
			t.Errorf("%s: %v", name, got)
		case c.want != "" && (len(got) != 1 || !strings.Contains(got[0].Message, c.want)):
			t.Errorf("%s: %v, want one that says %q", name, got, c.want)
		case strings.Contains(c.want, "StreamBus broker that the run starts") && got[0].Example != "loadscript run --cluster local:1 …":
			t.Errorf("%s: the example is %q", name, got[0].Example)
		}
	}
}

func TestOnlyFaultsBetweenBrokersNeedLinux(t *testing.T) {
	mac := Capabilities{Name: "3 StreamBus brokers", Brokers: 3, MaxLocal: 3, Roles: TargetKinds, CanIsolate: true,
		Faults: FaultKinds(OnProcess, OnLink, OnFailpoint, OnData), LinksNeedLinux: true}
	broker, client := []Target{{Kind: "broker", ID: 1}}, []Target{{Kind: "client"}}
	for name, c := range map[string]struct {
		fault   Fault
		refused bool
	}{
		"a broker's links":      {Fault{Kind: FaultLatency, Targets: broker}, true},
		"between two brokers":   {Fault{Kind: FaultPartition, Targets: broker, To: []Target{{Kind: "broker", ID: 2}}}, true},
		"a random choice":       {Fault{Kind: FaultRandom, Choices: []Fault{{Kind: FaultPartition, Targets: broker}}}, true},
		"a client's links":      {Fault{Kind: FaultLatency, Targets: client}, false},
		"from broker to client": {Fault{Kind: FaultPartition, Targets: broker, To: client}, false},
		"a process":             {Fault{Kind: FaultPause, Targets: broker}, false},
		"a disk":                {Fault{Kind: FaultSlowDisk, Targets: broker}, false},
	} {
		p := Plan{Scenarios: []Scenario{{Faults: []Fault{c.fault}}}}
		if problems := p.CheckOn(mac); (len(problems) > 0) != c.refused {
			t.Errorf("%s: problems %v; want refused = %t", name, problems, c.refused)
		}
	}
}
