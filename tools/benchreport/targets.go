package main

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// sizes are the record sizes that have targets.
var sizes = []labelled{{"100B", "100 B"}, {"1KiB", "1 KiB"}, {"10KiB", "10 KiB"}}

// latencyLimits are the targets for the percentiles, in µs.
var latencyLimits = []float64{5_000, 20_000, 50_000, 100_000}

// targets has the performance targets, and then the stretch goals. SIZE stands for each record size.
var targets = slices.Concat(
	latencyTargets("", "", "rate-SIZE"), latencyTargets(", TLS", "/security=tls", "rate-SIZE-tls"),
	latencyTargets(", three replicas, TLS", "/security=tls/replicas=3", ""), otherTargets)

var otherTargets = []target{
	atRate("", "", "rate-SIZE", "broker CPU", "cores", 1, "cores-cores"),
	required("10,000 records/s of SIZE: broker peak memory", "rate=10000/record=SIZE", "peak-RSS-MB", below, 500),
	required("SIZE records: one producer", "produce/record=SIZE", "records/s", above, 10_000),
	required("SIZE records: one consumer", "consume/record=SIZE", "records/s", above, 10_000),
	required("SIZE records: produce network overhead", "produce/record=SIZE", "overhead-%", below, 10),
	required("SIZE records: consume network overhead", "consume/record=SIZE", "overhead-%", below, 10),
	required("Three replicas: throughput", "replicas=3/record=100B", "records/s", above, 100_000),
	required("Three replicas: throughput with TLS", "replicas=3/record=100B/security=tls", "records/s", above, 100_000),
	required("1 KiB records: one producer with TLS", "produce/record=1KiB/security=tls", "records/s", above, 10_000),
	required("1 KiB records: one consumer with TLS", "consume/record=1KiB/security=tls", "records/s", above, 10_000),

	goal("200 queue workers: share of the ideal rate", "Share_Workers/broker=streambus", "%-of-ideal", above, 90),
	goal("Tiered reads: ratio to a bare S3 client", "Tier_Read/partitions=50/latency=30ms", "x-baseline", above, 0.7),
	goal("Random reads: ratio to bare reads", "Storage_Random/cold/batch=4KiB/readers=8/io=uring", "x-bare-reads", above, 0.6),
	flushedAppends("64 KiB batches, 8 partitions", "batch=64KiB/writers=8x5/partitions=8"),
	flushedAppends("1 KiB unpipelined, 1 partition", "record=1KiB/writers=64x1/partitions=1"),
	flushedAppends("1 KiB unpipelined, 64 partitions", "record=1KiB/writers=64x1/partitions=64"),
	flushedAppends("1 KiB unpipelined, 1,000 partitions", "record=1KiB/writers=1000x1/partitions=1000"),
	flushedAppends("100 B, 64 partitions", "record=100B/writers=64x5/partitions=64"),
	flushedAppends("1 KiB, 64 partitions", "record=1KiB/writers=64x5/partitions=64"),
	flushedAppends("10 KiB, 64 partitions", "record=10KiB/writers=64x5/partitions=64"),
	sustained("1MB", "synced-MB_s", atLeast, 0.85, "device"),
	sustained("1MB", "synced-MB_s", atLeast, 1.2, "kafka"),
	sustained("1MB", "disk-written-B_B", atMost, 1.1, ""),
	sustained("1MB", "CPU-s_GB", atMost, 0.45, "kafka"),
	sustained("64KB", "burst-MB_s", atLeast, 0.7, "kafka"),
	sustained("64KB", "synced-MB_s", atLeast, 0.65, "device"),
	sustained("64KB", "ack-p99-us", atMost, 1, "kafka"),
	sustained("tail", "retained-ratio", atLeast, 0.9, ""),
	sustained("tail", "disk-read-MB", atMost, 1, ""), // no record reads; the file system may read some metadata
	sustained("mixed", "small-p99-us", atMost, 1, "baseline"),
	sustained("stock", "burst-MB_s", atLeast, 0.85, "kafka"),
	sustained("stock", "disk-written-B_B", atMost, 1.15, ""),
	sustained("stock", "ack-p99-us", atMost, 1.5, "kafka"),
	sustained("stock", "small-p50-us", atMost, 1.7, "kafka"),
	sustained("rate-1KiB", "cores-cores", atMost, 0.48, "kafka"),
	sustained("rate-1KiB", "e2e-p99-us", atMost, 1.2, "kafka"),
	sustained("rate-10KiB", "e2e-p50-us", atMost, 1.3, "kafka"),
	sustained("rate-10KiB", "e2e-p99w-us", atMost, 1.5, "kafka"),
	sustained("steady", "e2e-p99-us", atMost, 0.25, "kafka"),
	sustained("steady", "e2e-p99.9-us", atMost, 0.5, "kafka"),
	sustained("steady", "over-floor-ratio", atMost, 9, ""),
	sustained("steady-wide", "e2e-p99-us", atMost, 1.5, "kafka"),
	sustained("memory", "RSS-loaded-MB", atMost, 350, ""),
	sustained("memory", "RSS-idle-MB", atMost, 150, ""),
	// A new broker must not be slower either.
	sustained("history-1MB", "burst-MB_s", nearOne, 0.15, "new"),
	sustained("history-64KB", "burst-MB_s", nearOne, 0.15, "new"),
	sustained("history-stock", "burst-MB_s", nearOne, 0.15, "new"),
	sustained("history-1KB", "burst-MB_s", nearOne, 0.15, "new"),
}

// target is a limit on one figure.
type target struct {
	what     string            // "load: metric"
	figures  map[string]string // the figure's unit, by a path.Match pattern of the benchmarks that measure it
	bound    bound
	limit    float64
	unit     string        // of the limit
	whose    string        // if the figure is a ratio to a peer, as in "Kafka's"
	required bool          // a performance target, and not a stretch goal
	run      time.Duration // the shortest round on which it is judged
}

// bound says on which side of its limit a figure must be.
type bound string

const (
	below, atMost  bound = "<", "≤"
	above, atLeast bound = ">", "≥"
	nearOne        bound = "1 ±"
)

func goal(what, bench, unit string, b bound, limit float64) target {
	return target{what: what, figures: map[string]string{bench: unit}, bound: b, limit: limit, unit: unit}
}

// required returns a target for a load of `make benchmark-targets`.
func required(what, load, unit string, b bound, limit float64) target {
	t := goal(what, "Targets/"+load, unit, b, limit)
	t.required, t.run = true, 10*time.Second
	switch {
	case strings.HasPrefix(load, "rate="): // a shorter run misses checkpoints and the writeback of dirty pages
		t.run = 30 * time.Second
	case strings.HasPrefix(load, "consume"):
		t.run = 5 * time.Second
	}
	return t
}

// atRate returns a target for a deployment under the fixed rate. peerLoad is that load in the comparison with Kafka.
func atRate(title, suffix, peerLoad, metric, unit string, limit float64, measure string) target {
	t := required("10,000 records/s of SIZE"+title+": "+metric, "rate=10000/record=SIZE"+suffix, unit, below, limit)
	t.figures["Sustained/load="+peerLoad+"/measure="+measure+"/*/*"] = "streambus"
	return t
}

func latencyTargets(title, suffix, peerLoad string) (all []target) {
	for i, p := range percentiles {
		all = append(all, atRate(title, suffix, peerLoad, "end-to-end "+p, p+"-us", latencyLimits[i], "e2e-"+p+"-us"))
	}
	return all
}

// flushedAppends returns the goal for a load of the storage suite.
func flushedAppends(what, load string) target {
	return goal("Flushed bursts / bare log: "+what, writes+load, "x-bare-group", above, 0.7)
}

// sustained returns a goal for a load of bench/peers: for the ratio to a peer or, without one, for StreamBus's own figure.
func sustained(load, measure string, b bound, limit float64, peer string) target {
	r := result{name: "Sustained/load=" + load + "/measure=" + measure + "/*/peer=" + cmp.Or(peer, "*")}
	_, title := label(sustainedLoads, r, "load")
	t := goal(title+": "+measureTitle(r), r.name, "x-peer", b, limit)
	if peer == "" {
		t.figures[r.name], t.unit = "streambus", r.unitOf("streambus")
	} else {
		_, t.whose = label(sustainedPeers, r, "peer")
	}
	return t
}
