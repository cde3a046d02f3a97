package main

import (
	"slices"
	"strings"
	"time"
)

// sizes are the record sizes that have targets.
var sizes = []labelled{{"100B", "100 B"}, {"1KiB", "1 KiB"}, {"10KiB", "10 KiB"}}

// latencyLimits are the targets for the percentiles, in µs.
var latencyLimits = []float64{5_000, 20_000, 50_000, 100_000}

// targets are the performance targets. SIZE stands for each record size.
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
}

// target is a limit on one figure.
type target struct {
	what    string            // "load: metric"
	figures map[string]string // the figure's unit, by a path.Match pattern of the benchmarks that measure it
	bound   bound
	limit   float64
	unit    string        // of the limit
	run     time.Duration // the shortest round on which it is judged
}

// bound says on which side of its limit a figure must be.
type bound string

const below, above bound = "<", ">"

// required returns a target for a load of `make benchmark-targets`.
func required(what, load, unit string, b bound, limit float64) target {
	t := target{what: what, figures: map[string]string{"Targets/" + load: unit}, bound: b, limit: limit, unit: unit, run: 10 * time.Second}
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
