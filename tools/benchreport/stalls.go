package main

import "strings"

// stallUnits describe the worst request of one round, so they are never pooled separately.
var stallUnits = []string{"worst-us", "max-flush-us", "max-timer-us", "steal-us", "worst-disk-us", "worst-machine-us"}

// shortestStall is in µs. The probes start up to 15 ms into a stall, so they cannot explain a shorter one.
const shortestStall = 50_000

// noStall is the cause of a worst request that is too short to explain.
const noStall = "no stall"

// heldBy names what held the worst request for at least half of its time. The machine comes first, because a machine
// that stands still also lengthens a flush.
func heldBy(values map[string]float64) string {
	worst, disk, machine := values["worst-us"], values["worst-disk-us"], values["worst-machine-us"]
	switch {
	case worst == 0:
		return "unknown"
	case worst < shortestStall:
		return noStall
	case disk+machine < worst/2:
		return "broker"
	case machine >= min(worst/2, disk):
		return "machine"
	}
	return "disk"
}

const stallNote = "What held the worst request of all rounds"

var stallHeadings = []string{"", "held by", "latency", "max flush", "timer delay", "stolen"}

// stallRows returns a row for each latency load.
func stallRows(s set) (rows []tableRow) {
	for _, r := range s {
		if _, probed := r.values["worst-us"]; probed || strings.HasPrefix(r.name, "Targets/rate=") {
			cells := []string{strings.Replace(describeName(strings.TrimPrefix(r.tail(), "rate=10000/")), " records", "", 1), heldBy(r.values)}
			for _, unit := range stallUnits[:4] {
				cells = append(cells, r.figure(unit))
			}
			rows = append(rows, tableRow{from: r, cells: cells})
		}
	}
	return rows
}
