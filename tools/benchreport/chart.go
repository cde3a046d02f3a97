package main

import "fmt"

// chartFile is the README's chart, beside benchmarks.md.
const chartFile = "throughput.svg"

// readmeChart draws the throughput of producers with default settings, as an image of its own. It returns "" without
// those results.
func readmeChart(s set) string {
	const load = "Sustained/load=stock/measure="
	flushed, ok := s.find(load + "burst-MB_s/better=more/peer=kafka-flush")
	defaults, found := s.find(load + "burst-MB_s/better=more/peer=kafka")
	if !ok || !found {
		return ""
	}
	p := plot{title: "Acknowledged MB/s of 64 producers with default batches" + flushed.extent(), unit: "MB/s", bars: []bar{
		{label: "StreamBus, flushing (its default)", value: flushed.values["streambus"]},
		{label: "Kafka, not flushing (its default)", value: defaults.values["peer"], colour: "soft"},
		{label: "Kafka, flushing", value: flushed.values["peer"], colour: "soft"},
	}}
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="560" height="146" font-family="sans-serif" color="#16202c">`+
		`<rect width="560" height="146" rx="6" fill="#fff"/><text x="14" y="24" font-size="13" font-weight="600">%s</text>`+
		`<svg style="--soft:#5b6775" x="14" y="36" width="532">%s</svg></svg>`+"\n", p.title, p.svg())
}
