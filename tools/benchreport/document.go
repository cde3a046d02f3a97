package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// size is a record size: one column of the targets table.
type size struct{ Title, record string }

var sizes = []size{{"small, 100 B", "100B"}, {"medium, 1 KiB", "1KiB"}, {"large, 10 KiB", "10KiB"}}

// target is a performance target. SIZE in the benchmark name stands for the record size. A benchmark without it has
// small records only.
type target struct {
	what, bench, unit string
	limit             float64
	atLeast           bool    // whether the limit is a lower bound
	scale             float64 // converts the benchmark's unit to the limit's
	limitUnit         string  // unit of the limit
}

const (
	endToEnd  = "E2E_Latency/durability=fsync/record=SIZE/rate=10000/partitions=4"
	producing = "Producer_Throughput/client=franz-go/durability=fsync/record=SIZE/codec=none/partitions=10"
	consuming = "Consumer_Throughput/client=franz-go/durability=fsync/record=SIZE/codec=none/partitions=10"
	clustered = "Failover/event=throughput"
)

var targets = []target{
	{"end-to-end latency p50", endToEnd, "p50-us", 5, false, 1e-3, "ms"},
	{"end-to-end latency p95", endToEnd, "p95-us", 20, false, 1e-3, "ms"},
	{"end-to-end latency p99", endToEnd, "p99-us", 50, false, 1e-3, "ms"},
	{"end-to-end latency p99.9", endToEnd, "p99.9-us", 100, false, 1e-3, "ms"},
	{"one producer", producing, "records/s", 10_000, true, 1, "msgs/s"},
	{"one consumer", consuming, "records/s", 10_000, true, 1, "msgs/s"},
	{"three brokers, three replicas", clustered, "p50-records/s", 100_000, true, 1, "msgs/s"},
	{"broker CPU at 10,000 msgs/s", endToEnd, "cores", 1, false, 1, "cores"},
	{"broker peak memory at 10,000 msgs/s", endToEnd, "peak-RSS-MiB", 500, false, 1.048576, "MB"},
	{"network overhead, produce", producing, "overhead-%", 10, false, 1, "%"},
	{"network overhead, consume", consuming, "overhead-%", 10, false, 1, "%"},
}

// measured returns the measured value for a record size, in the unit of the limit.
func (t *target) measured(s set, z size) (float64, bool) {
	r, ok := s.find(strings.ReplaceAll(t.bench, "SIZE", z.record))
	v, has := r.values[t.unit]
	return v * t.scale, ok && has && (z == sizes[0] || strings.Contains(t.bench, "SIZE"))
}

// bound formats the limit, such as " < 5 ms".
func (t *target) bound() string {
	sign := "<"
	if t.atLeast {
		sign = ">"
	}
	return fmt.Sprintf(" %s %g %s", sign, t.limit, t.limitUnit)
}

func (t *target) met(v float64) bool {
	if t.atLeast {
		return v > t.limit
	}
	return v < t.limit
}

// document returns benchmarks.md and its plots, by file name.
func document(s set) map[string][]byte {
	d := &doc{files: map[string][]byte{}}
	d.line("# Benchmarks")
	d.line("")
	d.line("`make docs` generates this page from the newest runs in `bench/results`. [Benchmarking](../internals/benchmarking.md) explains how to measure.")
	d.overview(s)
	d.line("\n**Compare ratios, not absolute figures.** Each result has a baseline from the same run. Broker and clients shared the cores of a virtual machine whose speed varies from minute to minute.")
	d.summary(s)
	d.targets(s)
	d.sustained(s)
	d.peers(s)
	d.baselines(s)
	d.allResults(s)
	d.runs(s)
	d.files["benchmarks.md"] = []byte(d.b.String())
	return d.files
}

type doc struct {
	b     strings.Builder
	files map[string][]byte
}

func (d *doc) line(format string, args ...any) { fmt.Fprintf(&d.b, format+"\n", args...) }

// plot adds an SVG file and embeds it in the page.
func (d *doc) plot(name string, p plot) {
	if svg := p.svg(); svg != "" {
		d.files["benchmarks-"+name+".svg"] = []byte(svg)
		d.line("")
		d.line("![%s](benchmarks-%s.svg)", p.title, name)
	}
}

// summary lists the missed targets and the comparisons that a peer wins.
func (d *doc) summary(s set) {
	var missed, lost []string
	measured, compared := 0, 0
	for _, t := range targets {
		for _, z := range sizes {
			if v, ok := t.measured(s, z); ok {
				measured++
				if !t.met(v) {
					missed = append(missed, fmt.Sprintf("%s%s | %s records: %s", t.what, t.bound(), z.record, number(v)))
				}
			}
		}
	}
	for _, r := range s.peerComparisons() {
		if !sameDurability(r) {
			continue
		}
		compared++
		if peerWins(r) {
			_, title := measure(r)
			title, _, _ = strings.Cut(title, ", ") // a ratio has no unit
			lost = append(lost, fmt.Sprintf("%s | %.3g× %s", title, r.values["x-peer"], part(r.name, "peer")))
		}
	}
	d.line("\n## Shortfalls")
	d.shortfalls(fmt.Sprintf("**Targets:** %d of %d are met.", measured-len(missed), measured), "missed target | result", missed)
	d.sustainedSummary(s)
	d.shortfalls(fmt.Sprintf("**Other brokers at equal durability:** StreamBus is better in %d of %d metrics.", compared-len(lost), compared),
		"StreamBus is worse in | ratio", lost)
}

// shortfalls writes a sentence and, if there are rows, a table of two columns. Rows with the same first cell are joined.
func (d *doc) shortfalls(sentence, heading string, rows []string) {
	d.line("\n%s", sentence)
	var names []string
	details := map[string][]string{}
	for _, row := range rows {
		name, detail, _ := strings.Cut(row, " | ")
		if details[name] == nil {
			names = append(names, name)
		}
		details[name] = append(details[name], detail)
	}
	if len(names) > 0 {
		d.line("\n| %s |\n|---|---|", heading)
	}
	for _, name := range names {
		d.line("| %s | %s |", name, strings.Join(details[name], "; "))
	}
}

// runs lists the commit and machine of each results file.
func (d *doc) runs(s set) {
	d.line("")
	d.line("## Runs")
	d.line("")
	d.line("| run | commit | machine | file system | Go | load average at start |")
	d.line("|---|---|---|---|---|---|")
	seen := map[string]bool{}
	for _, r := range slices.SortedFunc(slices.Values(s), func(a, b result) int { return cmp.Compare(a.file, b.file) }) {
		if seen[r.file] {
			continue
		}
		seen[r.file] = true
		c := r.config
		d.line("| [%s](../../bench/results/%s) | %s | %s, %s cores, %s, %s | %s | %s | %s |",
			strings.TrimSuffix(r.file, ".txt"), r.file, c["commit"], c["processor"], c["cores"], c["memory"],
			c["kernel"], c["filesystem"], c["go"], c["load"])
	}
}

// targets writes the table of performance targets, including those not measured.
func (d *doc) targets(s set) {
	d.line("")
	d.line("## Targets")
	d.line("")
	d.line("Every record is flushed to disk before it is acknowledged (`durability=fsync`). Latency runs from a record's scheduled send time, at 10,000 records/s, until a consumer receives it. It comes from `BenchmarkE2E_Latency`; throughput and overhead come from `BenchmarkProducer_Throughput` and `BenchmarkConsumer_Throughput` with `client=franz-go`. The throughput of three brokers comes from `BenchmarkFailover`.")
	d.line("")
	d.line("| target | %s | %s | %s |", sizes[0].Title, sizes[1].Title, sizes[2].Title)
	d.line("|---|---|---|---|")
	for _, t := range targets {
		row := fmt.Sprintf("| %s%s |", t.what, t.bound())
		for _, z := range sizes {
			v, ok := t.measured(s, z)
			switch {
			case !ok:
				row += " not measured |"
			case t.met(v):
				row += fmt.Sprintf(" %s |", number(v))
			default:
				row += fmt.Sprintf(" **%s, missed** |", number(v))
			}
		}
		d.line("%s", row)
	}
	latency := plot{title: "End-to-end latency at 10,000 records/s, with targets", unit: "ms"}
	rates := plot{title: "Single-client throughput, with the target of 10,000", unit: "records/s"}
	for _, z := range sizes {
		for _, t := range targets {
			if v, ok := t.measured(s, z); ok && t.limitUnit == "ms" {
				latency.bars = append(latency.bars,
					bar{label: z.Title + ", " + strings.TrimPrefix(t.what, "end-to-end latency "), value: v, mark: t.limit})
			} else if ok && t.limitUnit == "msgs/s" && t.bench != clustered {
				rates.bars = append(rates.bars, bar{label: t.what + ", " + z.Title, value: v, mark: t.limit})
			}
		}
	}
	d.plot("latency", latency)
	d.plot("clients", rates)
}

// baselines plots throughput relative to the baseline programs that ran in the same rounds.
func (d *doc) baselines(s set) {
	d.line("")
	d.line("## Throughput relative to baselines")
	d.line("")
	d.line("Each bar is the ratio of StreamBus's throughput to that of a baseline: a minimal program, measured in the same run, that does only the essential I/O.")
	d.line("")
	d.line("| unit | the baseline |")
	d.line("|---|---|")
	for _, b := range [][2]string{{"x-device", "writes and flushes"}, {"x-bare-group", "group-commits records"},
		{"x-bare-append", "appends to files"}, {"x-bare-reads", "reads files"},
		{"x-sink", "reads frames from the network, then writes and flushes them"}, {"x-sendfile", "sends files with sendfile"}} {
		d.line("| `%s` | %s |", b[0], b[1])
	}
	d.line("")
	d.line("%s", "Whiskers show the minimum and maximum over the rounds. A full client (franz-go) shares the cores, so its results include the client's own work, mainly compression.")
	for _, l := range []struct{ name, title, family string }{
		{"storage-write", "Appends", "Storage_Write"}, {"storage-read", "Cold reads", "Storage_Sequential Storage_Random"},
		{"producers", "Producers", "Producer_Throughput Producer_Send Producer_SendBatch Concurrent_Producers"},
		{"consumers", "Consumers", "Consumer_Throughput Consumer_Receive Concurrent_Consumers"},
	} {
		p := plot{title: l.title + ", throughput relative to the baseline", unit: "ratio", line: 1}
		for _, family := range strings.Fields(l.family) {
			for _, r := range s.under(family) {
				for _, unit := range []string{"x-device", "x-bare-group", "x-bare-append", "x-bare-reads", "x-sink", "x-sendfile"} {
					if v, ok := r.values[unit]; ok {
						p.bars = append(p.bars, bar{label: shortLabel(family, r.tail()) + " " + unit, value: v,
							lo: r.values[unit+":min"], hi: r.values[unit+":max"]})
					}
				}
			}
		}
		d.plot(l.name, p)
	}
}

// shortLabel removes the parts that all labels have in common.
func shortLabel(family, tail string) string {
	_, family, _ = strings.Cut(family, "_")
	tail = strings.NewReplacer("durability=fsync/", "", "durability=", "", "codec=none/", "", "partitions=", "p=",
		"client=", "").Replace(tail)
	return family + " " + tail
}

// peerComparisons returns the results of the short loads that a peer ran too.
func (s set) peerComparisons() set {
	return slices.DeleteFunc(s.under("Peer"), func(r result) bool { return part(r.name, "peer") == "none" })
}

// peers writes the comparison with other brokers.
func (d *doc) peers(s set) {
	peers := s.peerComparisons()
	slices.SortStableFunc(peers, func(a, b result) int {
		i, _ := measure(a)
		j, _ := measure(b)
		return cmp.Compare(i, j)
	})
	d.line("")
	d.line("## Comparison with other brokers")
	d.line("")
	if len(peers) == 0 {
		d.line("No results recorded yet: run `make benchmark-peers RECORD=1`.")
		return
	}
	d.line("`make benchmark-peers` runs the brokers in interleaved rounds with the same disk, payloads and clients; the results file lists the settings. Each ratio is StreamBus / peer within a round: the median, with minimum and maximum. **Bold: StreamBus is worse.** CPU is broker CPU time per million records. Latencies are at 2,000 records/s, measured from each record's scheduled send time.")
	if peers[0].config["memory-before"] == "" {
		d.line("\nMemory for the page cache was not touched before these loads, which slows the brokers that write to it.")
	}
	ratios := plot{title: "StreamBus relative to peers at equal durability; above 1 is better", unit: "ratio", line: 1}
	for _, like := range []bool{true, false} {
		d.line("")
		if like {
			d.line("Equal durability: both brokers flush before they acknowledge (`kafka-flush`, `nats-sync`), or neither does.")
		} else {
			d.line("Unequal durability: StreamBus flushes and the peer does not, so the peer loses acknowledged records in a power failure.")
		}
		d.line("")
		d.line("| metric | driver | peer | StreamBus durability | StreamBus | peer result | StreamBus / peer | better is |")
		d.line("|---|---|---|---|---|---|---|---|")
		for _, r := range peers {
			if sameDurability(r) == like {
				d.peer(r)
			}
		}
	}
	for _, r := range peers {
		if b, ok := likeForLike(r); ok {
			ratios.bars = append(ratios.bars, b)
		}
	}
	d.plot("peers", ratios)
}

// peerMeasures lists the metrics of bench/peers in table order.
var peerMeasures = []struct{ name, title string }{
	{"produce-MB_s", "produce throughput, MB/s"}, {"produce-MiB_s", "produce throughput, MiB/s"},
	{"consume-MB_s", "consume throughput, MB/s"}, {"consume-MiB_s", "consume throughput, MiB/s"},
	{"ack-p50-us", "ack p50, µs"}, {"ack-p99-us", "ack p99, µs"}, {"e2e-p50-us", "end-to-end p50, µs"}, {"e2e-p99-us", "end-to-end p99, µs"},
	{"produce-CPU-s_Mrecord", "produce CPU, s"}, {"consume-CPU-s_Mrecord", "consume CPU, s"},
	{"rate-CPU-s_Mrecord", "CPU at 2,000 records/s, s"},
	{"idle-CPU-pct", "idle CPU, %"}, {"RSS-MiB", "memory (RSS), MiB"}, {"start-s", "startup time, s"},
}

// measure returns the sort position and title of a result's metric. Unknown metrics sort last and keep their name.
func measure(r result) (place int, title string) {
	name := part(r.name, "measure")
	for i, m := range peerMeasures {
		if m.name == name {
			return i, m.title
		}
	}
	return len(peerMeasures), name
}

// peer writes one table row.
func (d *doc) peer(r result) {
	_, title := measure(r)
	x := r.values["x-peer"]
	cell := fmt.Sprintf("%.3g (%.3g to %.3g)", x, r.values["x-peer:min"], r.values["x-peer:max"])
	better := part(r.name, "better")
	if peerWins(r) {
		cell = "**" + cell + "**"
	}
	by := part(r.name, "driver")
	switch {
	case by == "all":
		by = ""
	case by == "client" && strings.HasPrefix(part(r.name, "peer"), "nats"):
		by = "franz-go, nats.go"
	case by == "client":
		by = "franz-go"
	}
	d.line("| %s | %s | %s | %s | %s | %s | %s | %s |", title, by, part(r.name, "peer"), part(r.name, "streambus"),
		number(r.values["streambus"]), number(r.values["peer"]), cell, better)
}

// peerWins reports whether the peer is better.
func peerWins(r result) bool { return r.values["x-peer"] > 1 != (part(r.name, "better") == "more") }

// sameDurability reports whether both brokers flush before they acknowledge, or neither does.
func sameDurability(r result) bool {
	peer := part(r.name, "peer")
	flushes := strings.HasSuffix(peer, "-flush") || strings.HasSuffix(peer, "-sync")
	return flushes == (part(r.name, "streambus") == "fsync")
}

// likeForLike returns the bar for a peer with the same durability, inverted if needed so that higher is better.
func likeForLike(r result) (bar, bool) {
	if !sameDurability(r) || part(r.name, "driver") == "loadscript" {
		return bar{}, false
	}
	_, title := measure(r)
	if i := strings.LastIndex(title, ", "); i >= 0 {
		title = title[:i] // a ratio has no unit
	}
	b := bar{label: title + ", " + part(r.name, "peer"), value: r.values["x-peer"], lo: r.values["x-peer:min"], hi: r.values["x-peer:max"]}
	if strings.HasPrefix(part(r.name, "driver"), "kafka") {
		b.label += ", Kafka's tool"
	}
	if part(r.name, "better") == "less" {
		b.value, b.lo, b.hi = inverse(b.value), inverse(b.hi), inverse(b.lo)
	}
	return b, true
}

func inverse(x float64) float64 {
	if x == 0 {
		return 0
	}
	return 1 / x
}

// part returns the value of key=value in a benchmark name.
func part(name, key string) string {
	for p := range strings.SplitSeq(name, "/") {
		if v, ok := strings.CutPrefix(p, key+"="); ok {
			return v
		}
	}
	return ""
}

// allResults writes a table of the main units for each benchmark family.
func (d *doc) allResults(s set) {
	d.line("")
	d.line("## All results")
	for _, family := range s.families() {
		if family == "Peer" || family == "Sustained" {
			continue
		}
		rows := s.under(family)
		units := mainUnits(rows)
		d.line("")
		d.line("### %s", family)
		d.line("")
		d.line("| | %s |", strings.Join(units, " | "))
		d.line("|---|%s", strings.Repeat("---|", len(units)))
		for _, r := range rows {
			row := "| " + r.title() + " |"
			for _, u := range units {
				if v, ok := r.values[u]; ok {
					row += " " + number(v) + " |"
				} else {
					row += " |"
				}
			}
			d.line("%s", row)
		}
	}
}

// mainUnits returns the leading units and the ratios, without minima and maxima. It omits ns/op where that is
// meaningless.
func mainUnits(rows set) (out []string) {
	units := rows.units()
	for _, u := range units {
		if u == "ns/op" && slices.ContainsFunc(units, supersedesTime) {
			continue
		}
		if slices.Contains(leading, u) || strings.HasPrefix(u, "x-") && !strings.Contains(u, ":") {
			out = append(out, u)
		}
	}
	return out
}
