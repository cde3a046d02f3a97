package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

// figures holds one side's results for one round, keyed by "measure/driver" for short loads and "measure/load" for
// sustained ones.
type figures map[string]float64

// results holds each side's figures, by round.
type results map[string][]figures

func (r results) add(round int, side string, got figures) {
	for len(r[side]) <= round {
		r[side] = append(r[side], figures{})
	}
	maps.Copy(r[side][round], got)
}

// measure is one metric of the output. better is "more" or "less".
type measure struct{ name, unit, better string }

// shortPeers are the sides that short loads compare: each peer with StreamBus's default, and with the setting of equal
// durability.
var shortPeers = map[string][]string{
	streambus: {"kafka", kafkaFlush, "nats", "nats-sync"},
	pageCache: {"kafka", "nats"},
}

var latencies = []measure{{"ack-p50", "us", "less"}, {"ack-p99", "us", "less"}, {"e2e-p50", "us", "less"}, {"e2e-p99", "us", "less"}}

// shortMeasures lists the short loads' metrics by driver, in output order.
var shortMeasures = []struct {
	driver   string
	measures []measure
}{
	{"client", []measure{{"produce", "MB_s", "more"}, {"produce-CPU", "s_Mrecord", "less"}, {"consume", "MB_s", "more"},
		{"consume-CPU", "s_Mrecord", "less"}}},
	{"client", latencies},
	{"client", []measure{{"rate-CPU", "s_Mrecord", "less"}}},
	{"kafka-producer-perf-test", []measure{{"produce", "MiB_s", "more"}}},
	{"kafka-consumer-perf-test", []measure{{"consume", "MiB_s", "more"}}},
	{"loadscript", latencies},
	{"all", []measure{{"RSS", "MiB", "less"}, {"start", "s", "less"}, {"idle-CPU", "pct", "less"}}},
}

// sustainedMeasures lists the sustained loads' metrics in output order. Each load has a subset.
var sustainedMeasures = []measure{
	{"produce", "MB_s", "more"}, {"synced", "MB_s", "more"}, {"consume", "MB_s", "more"}, {"disk-written", "B_B", "less"}, {"CPU", "s_GB", "less"},
	{"ack-p99", "us", "less"}, {"delivered", "MB_s", "more"},
	{"retained", "ratio", "more"}, {"disk-read", "MB", "less"}, {"lag", "MB", "less"},
	{"small-p50", "us", "less"}, {"small-p99", "us", "less"},
	{"cores", "cores", "less"}, {"e2e-p50", "us", "less"}, {"e2e-p95", "us", "less"}, {"e2e-p99", "us", "less"},
	{"e2e-p99w", "us", "less"}, {"e2e-p99.9", "us", "less"}, {"over-floor", "ratio", "less"},
	{"RSS-loaded", "MB", "less"}, {"RSS-idle", "MB", "less"}, {"ISR", "replicas", "more"},
}

// reportShort prints a line for each measure of each pair, or with peer=none if no peer has the measure.
func reportShort(out io.Writer, all results) error {
	var text strings.Builder
	for _, side := range []string{streambus, pageCache} {
		_, durability, _ := strings.Cut(side, "-")
		for _, group := range shortMeasures {
			for _, m := range group.measures {
				for _, c := range compareAll(all, side, shortPeers[side], m.name+"/"+group.driver) {
					fmt.Fprintf(&text, "BenchmarkPeer/measure=%s-%s/driver=%s/better=%s/peer=%s/streambus=%s\t%s\n",
						m.name, m.unit, group.driver, m.better, c.peer, durability, c.line)
				}
			}
		}
	}
	_, err := io.WriteString(out, text.String())
	return err
}

// reportSustained prints a line for each metric of each load and each peer that has it, or with peer=none if no peer
// does. The family Unflushed compares StreamBus and Kafka when neither flushes.
func reportSustained(out io.Writer, all results) error {
	all.derive()
	var text strings.Builder
	for _, l := range slices.Concat(loads, historyLoads, replicatedLoads) {
		for _, m := range sustainedMeasures {
			for _, c := range compareAll(all, streambus, []string{"kafka", kafkaFlush, device, bareSide, baseline, newBroker}, m.name+"/"+l.name) {
				fmt.Fprintf(&text, "BenchmarkSustained/load=%s/measure=%s-%s/better=%s/peer=%s\t%s\n",
					l.name, m.name, m.unit, m.better, c.peer, c.line)
			}
			for _, c := range compareAll(all, pageCache, []string{"kafka"}, m.name+"/"+l.name) {
				fmt.Fprintf(&text, "BenchmarkUnflushed/load=%s/measure=%s-%s/better=%s/peer=%s\t%s\n",
					l.name, m.name, m.unit, m.better, c.peer, c.line)
			}
		}
	}
	_, err := io.WriteString(out, text.String())
	return err
}

// derive adds the metrics that relate two measurements of a round.
func (r results) derive() {
	for side, rounds := range r {
		for round, got := range rounds {
			if with, without := got["produce/tail"], got["produce/"+tailReference]; with > 0 && without > 0 {
				got["retained/tail"] = with / without
			}
			if side == device || round >= len(r[device]) {
				continue
			}
			for _, l := range loads {
				if tail, floor := got["e2e-p99w/"+l.name], r[device][round]["e2e-p50/"+l.name]; tail > 0 && floor > 0 {
					got["over-floor/"+l.name] = tail / floor
				}
			}
		}
	}
}

// comparison is the formatted result of one metric against one peer.
type comparison struct{ peer, line string }

// compareAll compares a side with each of the peers that has the metric. If none has it, the result is the side's own
// median, with the peer "none".
func compareAll(all results, side string, peers []string, key string) (list []comparison) {
	for _, peer := range peers {
		if line, ok := compare(all[side], all[peer], key); ok {
			list = append(list, comparison{peer, line})
		}
	}
	if ours, _ := paired(all[side], all[side], key); len(list) == 0 && len(ours) > 0 {
		list = append(list, comparison{"none", fmt.Sprintf("%d\t%.5g streambus", len(ours), median(ours))})
	}
	return list
}

// compare formats the number of rounds, both sides' medians, and the median, minimum and maximum of their per-round
// ratio. It omits the ratio if the peer's value is ever 0. ok is false if no round has the metric for both sides.
func compare(ours, peer []figures, key string) (line string, ok bool) {
	a, b := paired(ours, peer, key)
	if len(a) == 0 {
		return "", false
	}
	line = fmt.Sprintf("%d\t%.5g streambus\t%.5g peer", len(a), median(a), median(b))
	if slices.Contains(b, 0) {
		return line, true
	}
	x := divided(a, b)
	return line + fmt.Sprintf("\t%.4g x-peer\t%.4g x-peer:min\t%.4g x-peer:max", median(x), slices.Min(x), slices.Max(x)), true
}

// paired returns a metric's values from the rounds in which both sides have it.
func paired(ours, peer []figures, key string) (a, b []float64) {
	for i := range min(len(ours), len(peer)) {
		v, ok := ours[i][key]
		if w, has := peer[i][key]; ok && has {
			a, b = append(a, v), append(b, w)
		}
	}
	return a, b
}

// divided returns the ratio of each round.
func divided(a, b []float64) []float64 {
	x := make([]float64, len(a))
	for i := range x {
		x[i] = a[i] / b[i]
		if a[i] == b[i] { // two overloaded sides tie
			x[i] = 1
		}
	}
	return x
}

func median(v []float64) float64 {
	s := slices.Sorted(slices.Values(v))
	return (s[(len(s)-1)/2] + s[len(s)/2]) / 2
}
