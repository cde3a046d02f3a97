//go:build linux

package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/streambus/streambus/bench/internal/harness"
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

// shortMeasures lists the short loads' metrics by driver, in output order.
var shortMeasures = []struct {
	driver   string
	measures []measure
}{
	{"client", []measure{{"produce", "MB_s", "more"}, {"produce-CPU", "s_Mrecord", "less"}, {"consume", "MB_s", "more"},
		{"consume-CPU", "s_Mrecord", "less"}, {"ack-p50", "us", "less"}, {"ack-p99", "us", "less"},
		{"e2e-p50", "us", "less"}, {"e2e-p99", "us", "less"}, {"rate-CPU", "s_Mrecord", "less"}}},
	{"all", []measure{{"RSS", "MiB", "less"}, {"start", "s", "less"}, {"idle-CPU", "pct", "less"}}},
}

// sustainedMeasures lists the sustained loads' metrics in output order. Each load has a subset.
var sustainedMeasures = []measure{
	{"burst", "MB_s", "more"}, {"sustained", "MB_s", "more"},
	{"synced", "MB_s", "more"}, {"consume", "MB_s", "more"}, {"disk-written", "B_B", "less"}, {"CPU", "s_GB", "less"},
	{"ack-p99", "us", "less"}, {"delivered", "MB_s", "more"},
	{"disk-read", "MB", "less"},
	{"small-p50", "us", "less"}, {"small-p99", "us", "less"},
	{"cores", "cores", "less"}, {"e2e-p50", "us", "less"}, {"e2e-p95", "us", "less"}, {"e2e-p99", "us", "less"},
	{"e2e-p99w", "us", "less"}, {"e2e-p99.9", "us", "less"},
	{"RSS-loaded", "MB", "less"}, {"RSS-idle", "MB", "less"}, {"ISR", "replicas", "more"},
}

// reportShort prints a line for each round of each measure and pair, or with peer=none if no peer has the measure.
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

// reportSustained prints a line for each round of each metric, load and peer, or with peer=none if no peer has the
// metric. The family Unflushed compares StreamBus and Kafka when neither flushes, and Stall attributes each side's worst
// request.
func reportSustained(out io.Writer, all results, tls bool) error {
	var text strings.Builder
	for _, l := range slices.Concat(loads, replicatedLoads) {
		name := l.name
		if tls {
			name += "-tls"
		}
		for _, m := range sustainedMeasures {
			if l.sustained && m.name == "synced" { // it would include the burst
				continue
			}
			for _, c := range compareAll(all, streambus, []string{"kafka", kafkaFlush, device, bareSide, baseline}, m.name+"/"+l.name) {
				fmt.Fprintf(&text, "BenchmarkSustained/load=%s/measure=%s-%s/better=%s/peer=%s\t%s\n",
					name, m.name, m.unit, m.better, c.peer, c.line)
			}
			for _, c := range compareAll(all, pageCache, []string{"kafka"}, m.name+"/"+l.name) {
				fmt.Fprintf(&text, "BenchmarkUnflushed/load=%s/measure=%s-%s/better=%s/peer=%s\t%s\n",
					name, m.name, m.unit, m.better, c.peer, c.line)
			}
		}
		for _, side := range slices.Sorted(maps.Keys(all)) {
			for _, got := range all[side] {
				if got["worst-us/"+l.name] > 0 {
					fmt.Fprintf(&text, "BenchmarkStall/load=%s/side=%s\t1", name, side)
					for _, unit := range harness.StallUnits {
						fmt.Fprintf(&text, "\t%.0f %s", got[unit+"/"+l.name], unit)
					}
					text.WriteByte('\n')
				}
			}
		}
	}
	_, err := io.WriteString(out, text.String())
	return err
}

// comparison is the formatted result of one round of a metric against one peer.
type comparison struct{ peer, line string }

// compareAll compares each round of a side with each of the peers that has the metric. It omits a ratio to 0. If no peer
// has the metric, the result is the side's own figures, with the peer "none".
func compareAll(all results, side string, peers []string, key string) (list []comparison) {
	for _, peer := range peers {
		ours, theirs := paired(all[side], all[peer], key)
		for i, ratio := range divided(ours, theirs) {
			line := fmt.Sprintf("1\t%.5g streambus\t%.5g peer", ours[i], theirs[i])
			if theirs[i] != 0 {
				line += fmt.Sprintf("\t%.4g x-peer", ratio)
			}
			list = append(list, comparison{peer, line})
		}
	}
	if ours, _ := paired(all[side], all[side], key); len(list) == 0 {
		for _, v := range ours {
			list = append(list, comparison{"none", fmt.Sprintf("1\t%.5g streambus", v)})
		}
	}
	return list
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
