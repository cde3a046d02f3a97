package main

import (
	"cmp"
	"fmt"
	"strings"
)

const scenariosTitle = "The four scenarios on three brokers"

var scenarioHeadings = []string{"Scenario", "Broker", "Latency targets", "Records/s", "p50", "p95", "p99", "Brokers' cores", "loadscript's cores"}

// latencyMisses names the latency targets that a round of a scenario has missed, or returns "". The scripts' own
// thresholds are looser.
func latencyMisses(r result) string {
	var missed []string
	for i, p := range percentiles {
		if _, hi := r.span("e2e-" + p + "-us"); hi >= latencyLimits[i] && strings.HasPrefix(r.name, "Scenarios/") {
			missed = append(missed, p)
		}
	}
	if len(missed) == 0 {
		return ""
	}
	return targetMissed + " " + strings.Join(missed, ", ")
}

// scenarioRows returns a row for each scenario and broker, and the note that introduces them.
func scenarioRows(s set) (rows []tableRow, note string) {
	for _, name := range []string{"throughput", "spike", "soak", "stress"} {
		for _, broker := range []labelled{{"streambus-fsync", "StreamBus"}, {"kafka", "Kafka"}} {
			for _, r := range s.setups("Scenarios/scenario=" + name + "/broker=" + broker.name) {
				verdicts := []string{cmp.Or(latencyMisses(r), targetMet)}
				for _, v := range []string{"fail", "invalid"} {
					if r.values[v] > 0 {
						verdicts = append(verdicts, r.figure(v)+" "+v)
					}
				}
				cells := []string{name, broker.title, strings.Join(verdicts, "; "), r.figure("records/s") + " of " + r.figure("offered/s")}
				for _, unit := range []string{"e2e-p50-us", "e2e-p95-us", "e2e-p99-us", "cores", "loadscript-cores"} {
					cells = append(cells, r.figure(unit))
				}
				rows = append(rows, tableRow{from: r, cells: cells})
			}
		}
	}
	if len(rows) == 0 {
		return nil, ""
	}
	config := rows[0].from.config
	note = fmt.Sprintf("Each scenario runs at its default rate for %s. StreamBus flushes before it acknowledges, and Kafka does not. "+
		"Latency is end-to-end, and in an invalid round it includes loadscript's own delay", config["round"])
	if outcome, _, _ := strings.Cut(config["warm-up-kafka"], ";"); outcome != "" {
		note += ". Kafka's warm-up: " + outcome
	}
	return rows, note
}
