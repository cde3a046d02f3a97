package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/cluster"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

func TestClusterFlag(t *testing.T) {
	for text, want := range map[string]cluster.Options{
		"": {Kind: cluster.StreamBus, Nodes: 1}, "local": {Kind: cluster.StreamBus, Nodes: 1},
		"local:1": {Kind: cluster.StreamBus, Nodes: 1},
		"local:3": {Kind: cluster.StreamBus, Nodes: 3}, "kafka": {Kind: cluster.Kafka, Nodes: 1}, "kafka:3": {Kind: cluster.Kafka, Nodes: 3},
	} {
		got, err := (&clusterFlags{cluster: text}).options(&plan.Plan{})
		if err != nil || got.Kind != want.Kind || got.Nodes != want.Nodes || got.Links || got.Failpoints {
			t.Errorf("--cluster %q: %+v, %v", text, got, err)
		}
	}
	for text, says := range map[string]string{
		"kafka:0": "invalid broker count", "kafka:x": "invalid broker count", "redpanda:3": "want local, local:3 or kafka:3",
	} {
		if _, err := (&clusterFlags{cluster: text}).options(&plan.Plan{}); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("--cluster %s: %v, want an error that says %q", text, err, says)
		}
	}
	three := &plan.Plan{Scenarios: []plan.Scenario{{}, {Cluster: &plan.Local{Brokers: 3}}}}
	for _, text := range []string{"", "local", "kafka"} {
		if o, err := (&clusterFlags{cluster: text}).options(three); err != nil || o.Nodes != 3 {
			t.Errorf("--cluster %q: %+v, %v: the script asks for three", text, o, err)
		}
	}
	healing := &plan.Plan{Scenarios: []plan.Scenario{
		{Cluster: &plan.Local{Brokers: 5, AutopilotDelay: 10 * time.Second}}, {Cluster: &plan.Local{Brokers: 5, AutopilotDelay: time.Minute}}}}
	if o, err := (&clusterFlags{}).options(healing); err != nil || strings.Join(o.Config, " ") != "autopilot.delay.ms=10000" {
		t.Errorf("%+v, %v: want the shortest autopilot_delay", o, err)
	}
	if _, err := (&clusterFlags{cluster: "kafka"}).options(healing); err == nil {
		t.Error("autopilot_delay is ignored for Apache Kafka")
	}
	p := &plan.Plan{Scenarios: []plan.Scenario{{}, {Faults: []plan.Fault{{Kind: "latency"}}}}}
	if o, err := (&clusterFlags{cluster: "kafka:3"}).options(p); err != nil || !o.Links {
		t.Errorf("%+v, %v: faults on links need links", o, err)
	}
	for _, f := range []plan.Fault{{Kind: "slow_disk"}, {Kind: "clock_skew"},
		{Kind: "random", Choices: []plan.Fault{{Kind: "kill"}, {Kind: "disk_full"}}}} {
		p := &plan.Plan{Scenarios: []plan.Scenario{{}, {Faults: []plan.Fault{f}}}}
		if o, err := (&clusterFlags{}).options(p); err != nil || !o.Failpoints || o.Links {
			t.Errorf("%+v, %v: faults of disks need failpoints, and no links", o, err)
		}
		if problems := p.CheckOn(capabilities(nil, cluster.Options{Kind: cluster.StreamBus, Nodes: 1})); len(problems) > 0 {
			t.Errorf("%s: %v: an embedded StreamBus supports it", f.Kind, problems)
		}
	}
}

// An unsupported fault is a script error with its position, reported before anything starts.
func TestUnsupportedFaults(t *testing.T) {
	dir := t.TempDir()
	script := filepath.Join(dir, "failover.star")
	if err := os.WriteFile(script, []byte(`orders = topic("orders", partitions = 1)
scenario(
    "failover",
    produce(orders),
    rate = "10/s",
    duration = "10s",
    cluster = local(brokers = 4),
    faults = [
        fault.kill(target.leader(orders, partition = 0), at = "1s"),
        fault.slow_disk(target.random(), delay = "1ms", at = "2s", duration = "1s"),
        fault.random([fault.disk_full(target.random(), duration = "1s")], every = "3s"),
        fault.clock_skew(target.random(), skew = "1s", at = "2s", duration = "1s"),
    ],
)
`), 0o600); err != nil {
		t.Fatal(err)
	}
	for args, want := range map[string]struct {
		code plan.ExitCode
		says []string
	}{
		"--cluster local:3": {plan.ExitScript,
			[]string{"failover.star:7:", "local(brokers = 4) is not available on 3 StreamBus brokers", "--cluster local:4"}},
		"--brokers 127.0.0.1:1": {plan.ExitScript,
			[]string{"failover.star:9:", "fault.kill cannot be applied", "--cluster local:3", "failover.star:10:",
				"fault.slow_disk cannot be applied to the brokers of --brokers", "failover.star:11:",
				"fault.disk_full cannot be applied to the brokers of --brokers", "failover.star:12:",
				"fault.clock_skew cannot be applied to the brokers of --brokers", "--cluster local:1"}},
		"--cluster kafka:3": {plan.ExitScript,
			[]string{"failover.star:10:",
				"fault.slow_disk cannot be applied to 3 brokers of Apache Kafka: it needs a StreamBus broker",
				"failover.star:11:", "fault.disk_full cannot be applied to 3 brokers of Apache Kafka",
				"failover.star:12:", "fault.clock_skew cannot be applied to 3 brokers of Apache Kafka: it needs a StreamBus broker", "requires root", "--cluster local:1"}},
		"--cluster kafka:3 --brokers x:1": {plan.ExitConfig, []string{"mutually exclusive"}},
	} {
		var errs bytes.Buffer
		code := execute(t.Context(),
			append([]string{"run", script, "--out", filepath.Join(dir, "out")}, strings.Fields(args)...), &errs, &errs)
		for _, s := range want.says {
			if !strings.Contains(errs.String(), s) {
				t.Errorf("%q: no %q in\n%s", args, s, errs.String())
			}
		}
		if code != want.code {
			t.Errorf("%q: exit code %d, want %d", args, code, want.code)
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "out")); err == nil {
		t.Error("a run that never started created a results directory")
	}
	var errs bytes.Buffer
	p := tinyPlan()
	code := runPlan(t.Context(), p, runOptions{Cluster: clusterFlags{cluster: "kafka:3", kafkaHome: dir},
		Out: t.TempDir(), Stdout: &errs, Stderr: &errs})
	if code != plan.ExitConfig || !strings.Contains(errs.String(), "kafka-server-4") {
		t.Errorf("a directory without Kafka: exit code %d\n%s", code, errs.String())
	}
}

// A limit on a metric that the cluster cannot report is refused before the load.
func TestUnmeasurableLimitsAreRefused(t *testing.T) {
	limits := []plan.Threshold{{Metric: "broker.cpu"}, {Metric: "generator.cpu"}}
	p := plan.Plan{Scenarios: []plan.Scenario{
		{Thresholds: limits, Trends: []plan.Trend{{Metric: "broker.goroutines"}}},
		{Executor: &plan.Executor{SLO: limits}, Steady: &plan.Steady{Metric: "broker.memory.rss"}},
	}}
	for want, on := range map[string]plan.Capabilities{
		"":                  capabilities(nil, cluster.Options{Kind: cluster.StreamBus, Nodes: 1}),
		"broker.goroutines": capabilities(nil, cluster.Options{Kind: cluster.Kafka, Nodes: 1}),
		"broker.cpu broker.goroutines broker.cpu broker.memory.rss": capabilities([]string{"127.0.0.1:9092"}, cluster.Options{}),
	} {
		var refused []string
		for _, problem := range p.CheckOn(on) {
			metric, _, _ := strings.Cut(problem.Message, " cannot be measured")
			refused = append(refused, metric)
		}
		if got := strings.Join(refused, " "); got != want {
			t.Errorf("%s: refused %q, want %q", on.Name, got, want)
		}
	}
}
