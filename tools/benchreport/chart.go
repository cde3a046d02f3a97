package main

import (
	"fmt"
	"html"
	"strings"
)

// chartFile is the README's chart, beside benchmarks.md.
const chartFile = "throughput.svg"

// readmeChart draws the throughput of producers with default settings, as an image of its own. It returns "" without
// those results.
func readmeChart(s set) string {
	const load = "Sustained/load=stock/measure="
	flushed, ok := s.find(load + "produce-MB_s/better=more/peer=kafka-flush")
	defaults, found := s.find(load + "produce-MB_s/better=more/peer=kafka")
	if !ok || !found {
		return ""
	}
	bars := []struct {
		label, colour string
		value         float64
	}{
		{"StreamBus, flushing", "#2a78d6", flushed.values["streambus"]},
		{"Kafka, flushing", "#8b97a5", flushed.values["peer"]},
		{"Kafka, not flushing (its default)", "#c9d0d8", defaults.values["peer"]},
	}
	const (
		title                 = "Acknowledged throughput: 64 producers, 200 partitions, default batches"
		left, longest, rowGap = 250, 320, 32 // px
	)
	most := max(bars[0].value, bars[1].value, bars[2].value)
	var b strings.Builder
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" width="660" height="150" viewBox="0 0 660 150" font-family="sans-serif" `+
		`font-size="14" fill="#16202c" role="img" aria-label="%[1]s">`+"\n"+`<rect width="660" height="150" rx="6" fill="#fff"/>`+"\n"+
		`<text x="14" y="26" font-weight="600">%[1]s</text>`+"\n", title)
	for i, one := range bars {
		y, width := 44+i*rowGap, longest*one.value/most
		fmt.Fprintf(&b, `<text x="14" y="%[1]d">%[2]s</text><rect x="%[3]d" y="%[4]d" width="%.0[5]f" height="22" rx="3" fill="%[6]s"/>`+
			`<text x="%.0[7]f" y="%[1]d" font-weight="600">%[8]s</text>`+"\n",
			y+16, html.EscapeString(one.label), left, y, width, one.colour, left+width+8, withUnit(one.value, "MB/s"))
	}
	return b.String() + "</svg>\n"
}
