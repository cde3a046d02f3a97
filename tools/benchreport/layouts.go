package main

import (
	"cmp"
	"slices"
	"strings"
)

// layout chooses the main figures of a family of benchmarks. A result uses the first layout of its family whose last
// column it has.
type layout struct {
	family, title string
	columns       []labelled // units with their headings
}

var (
	mbps     = labelled{"MB/s", "MB/s"}
	records  = labelled{"records/s", "records/s"}
	p50      = labelled{"p50-us", "p50"}
	p99      = labelled{"p99-us", "p99"}
	timeOfOp = labelled{"ns/op", "time"}
)

// throughputBeside returns the columns of a throughput with its baseline, whose units start with prefix.
func throughputBeside(prefix string) []labelled {
	return []labelled{p99, mbps, {prefix + "-MB/s", "baseline"}, {"x-" + prefix, "ratio"}}
}

// latencyBeside is throughputBeside for the median latency.
func latencyBeside(prefix string) []labelled {
	return []labelled{p99, p50, {prefix + "-p50-us", "baseline"}, {"x-" + prefix + "-p50", "ratio"}}
}

var layouts = []layout{
	{"Storage_Write", "Bursts of flushed appends, beside a bare log", throughputBeside("bare-group")},
	{"Storage_Write", "Sustained flushed appends, beside a bare log with partition files", throughputBeside("bare-partitioned")},
	{"Storage_Write", "Appends without a flush, beside bare appends", throughputBeside("bare-append")},
	{"Storage_Write", "Append latency at half load, beside a bare fdatasync", latencyBeside("fdatasync")},
	{"Storage_Read", "Reads at the tail, beside a bare pread",
		[]labelled{p99, p50, {"bare-pread-p50-us", "baseline"}, {"x-bare-pread", "ratio"}}},
	{"Storage_Sequential", "Sequential reads, beside bare reads", []labelled{mbps, {"bare-MB/s", "baseline"}, {"x-bare-reads", "ratio"}}},
	{"Storage_Random", "Random reads, beside bare reads",
		[]labelled{p99, {"records/s", "reads/s"}, {"bare-reads/s", "baseline"}, {"x-bare-reads", "ratio"}}},
	{"Storage_Recovery", "Startup after a crash, beside a clean stop",
		[]labelled{{"GiB", "GiB"}, {"unclean-s", "crash"}, {"clean-s", "clean"}, {"x-clean", "ratio"}}},
	{"Producer_Throughput", "Produce throughput in bursts, beside a bare server", throughputBeside("sink")},
	{"Producer_Send", "Synchronous sends, beside a bare server", latencyBeside("sink")},
	{"Producer_SendBatch", "Synchronous batches, beside a bare server", latencyBeside("sink")},
	{"Concurrent_Producers", "Concurrent producers in bursts, beside a bare server", throughputBeside("sink")},
	{"Consumer_Throughput", "Consume throughput, beside a bare sendfile", throughputBeside("sendfile")},
	{"Consumer_Receive", "Fetches of one record, beside a bare sendfile", latencyBeside("sendfile")},
	{"Concurrent_Consumers", "Concurrent consumers, beside a bare sendfile", throughputBeside("sendfile")},
	{"E2E_Latency", "End-to-end latency, beside a bare server", latencyBeside("sink")},
	{"Targets", "End-to-end latency", []labelled{p50, p99, {"cores", "cores"}, {"late-p99-us", "generator's p99 delay"}}},
	{"Volumes", "End-to-end latency of three brokers on model volumes", []labelled{p50, p99, {"p99.9-us", "p99.9"}, {"cores", "cores"}}},
	{"Targets", "One client at full speed", []labelled{mbps, records}},
	{"TLS_Produce", "Producing over TLS in bursts, beside plaintext", throughputBeside("plaintext")},
	{"TLS_Consume", "Consuming over TLS, beside plaintext", throughputBeside("plaintext")},
	{"Broker_Start", "Startup, beside an empty broker", []labelled{{"s/start", "time"}, {"empty-s/start", "empty"}, {"x-empty", "ratio"}}},
	{"Protocol_Compress", "Compression", []labelled{mbps, {"packed/plain", "relative size"}, timeOfOp}},
	{"Load", "Load scripts", []labelled{{"p99-us", "ack p99"}, {"e2e-p99-us", "e2e p99"}, {"errors/op", "error rate"}, records}},
	{"Scenarios", scenariosTitle, []labelled{records, {"e2e-p50-us", "e2e p50"}, {"e2e-p99-us", "e2e p99"}, {"cores", "cores"},
		{"fail", "fail"}, {"invalid", "invalid"}}},
	{"Failover", "Time without writes",
		[]labelled{{"kafka-p50-ms", "Kafka p50"}, {"kafka-p99-ms", "Kafka p99"}, {"p50-ms", "p50"}, {"p99-ms", "p99"}}},
	{"Failover", "Throughput without a fault", []labelled{{"kafka-p50-records/s", "Kafka"}, {"p50-records/s", "records/s"}}},
	{"Codec_Produce", "Broker CPU seconds per GB",
		[]labelled{{"kafka-CPU-s/GB", "Kafka"}, {"trusting-CPU-s/GB", "without validation"}, {"streambus-CPU-s/GB", "StreamBus"}}},
	{"Pace", "The generator's delay", []labelled{{"delay-p50-us", "p50"}, {"delay-p99-us", "p99"}, {"delay-p99.9-us", "p99.9"}}},
	{"FullSpeed", "loadscript, beside kafka-producer-perf-test", []labelled{records, {"perf-records/s", "baseline"}, {"x-perf", "ratio"}}},
	{"Tier_Read", "Remote reads, beside a bare S3 client",
		[]labelled{{"MiB/s", "MiB/s"}, {"baseline-MiB/s", "baseline"}, {"x-baseline", "ratio"}}},
}

// group is results that belong in one table.
type group struct {
	title   string
	results set
	columns []labelled // nil for a comparison of bench/peers, which has a column for each side
}

// take splits results into those that have the layout's last column and the others.
func (l *layout) take(s set) (g group, rest set) {
	g = group{title: l.title, columns: l.columns}
	for _, r := range s {
		if _, ok := r.values[l.columns[len(l.columns)-1].name]; ok {
			g.results = append(g.results, r)
		} else {
			rest = append(rest, r)
		}
	}
	return g, rest
}

// groups puts each result but the stalls in exactly one group. A family without a layout shows its leading units.
func (s set) groups() (all []group) {
	families := groupBy(s, familyOf)
	place := func(s set) uint { // -1 wraps around, so a family without a layout comes last
		return uint(slices.IndexFunc(layouts, func(l layout) bool { return l.family == familyOf(s[0]) }))
	}
	slices.SortStableFunc(families, func(a, b set) int { return cmp.Compare(place(a), place(b)) })
	for _, rest := range families {
		family := familyOf(rest[0])
		if family == "Sustained" || family == "Unflushed" || family == "Peer" {
			all = append(all, peerGroups(sustainedOrder(rest))...)
			continue
		}
		if family == "Stall" { // see stallRows
			continue
		}
		for _, l := range layouts {
			if l.family == family {
				var g group
				g, rest = l.take(rest)
				all = append(all, g)
			}
		}
		g := group{title: strings.ReplaceAll(family, "_", ": "), results: rest}
		const maxColumns = 4
		for _, unit := range rest.units() {
			if len(g.columns) < maxColumns && !strings.Contains(unit, ":") {
				g.columns = append(g.columns, labelled{unit, heading(unit)})
			}
		}
		all = append(all, g)
	}
	return slices.DeleteFunc(all, func(g group) bool { return len(g.results) == 0 })
}

// peerGroups groups the results of bench/peers by their load.
func peerGroups(s set) (all []group) {
	for _, results := range groupBy(s, loadTitle) {
		all = append(all, group{title: loadTitle(results[0]), results: results})
	}
	return all
}

func loadTitle(r result) string {
	_, title := label(sustainedLoads, r, "load")
	switch {
	case title == "":
		return "Short loads (" + describe([]string{"driver=" + part(r.name, "driver"), "durability=" + part(r.name, "streambus")}) + ")"
	case familyOf(r) == "Unflushed":
		return title + ", not flushed"
	}
	return title
}
