package main

import (
	"fmt"
	"strings"
)

const scenariosTitle = "The four scenarios on three brokers"

var scenarioHeadings = []string{"Scenario", "Broker", "Verdicts", "Records/s", "p50", "p95", "p99", "Brokers' cores", "loadscript's cores"}

// scenarioRows returns a row for each scenario and broker, and the note that introduces them.
func scenarioRows(s set) (rows []tableRow, note string) {
	for _, name := range []string{"throughput", "spike", "soak", "stress"} {
		for _, broker := range []labelled{{"streambus-fsync", "StreamBus"}, {"kafka", "Kafka"}} {
			r, ok := s.find("Scenarios/scenario=" + name + "/broker=" + broker.name)
			if !ok {
				continue
			}
			var verdicts []string
			for _, v := range []string{"pass", "fail", "invalid"} {
				if r.values[v] > 0 {
					verdicts = append(verdicts, r.figure(v)+" "+v)
				}
			}
			cells := []string{name, broker.title, strings.Join(verdicts, ", "), r.figure("records/s") + " of " + r.figure("offered/s")}
			for _, unit := range []string{"e2e-p50-us", "e2e-p95-us", "e2e-p99-us", "cores", "loadscript-cores"} {
				cells = append(cells, r.figure(unit))
			}
			rows = append(rows, tableRow{r, cells})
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

func (d *doc) scenarios() {
	if rows, note := scenarioRows(d.results); len(rows) > 0 {
		d.paragraph("### %s\n\n%s %s.", scenariosTitle, note, method("scenarios"))
		d.table(scenarioHeadings, rows)
	}
}
