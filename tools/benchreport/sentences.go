package main

import (
	"fmt"
	"regexp"
)

// sentence is an item of a list on the page. Each {unit} in its text stands for that figure of the benchmark.
type sentence struct{ bench, text string }

var figureReference = regexp.MustCompile(`\{[^}]+\}`)

var degraded = []sentence{
	{"Degraded_SlowDisk/slow=follower", "**Slow disk.** When each write and sync of one broker takes 200 ms longer, the median " +
		"latency is {slow-p50-ms}, against {healthy-p50-ms} before the fault and {demoted-p50-ms} after the broker's demotion"},
	{"Degraded_CatchUp/release=this", "**Catch-up.** While a broker copies 100 MB over a link of 40 Mbit/s, the median " +
		"latency of a quiet partition rises from {healthy-p50-ms} to {p50-ms}"},
}

var features = []sentence{
	{"Share_Kafka", "**Share groups** drain a backlog at {records/s}, against {kafka-records/s} for Kafka"},
	{"Share_Workers/broker=streambus", "**200 queue workers** on one partition reach {%-of-ideal} of the ideal rate"},
	{"Tier_Read/partitions=50/latency=30ms", "**Tiered storage** reads 50 partitions at {x-baseline} times the throughput of a " +
		"bare S3 client"},
	{"Schemas_LookupByID", "**The schema registry** looks up an ID in {p50-ms} (p50)"},
	{"Console_Pages/topics", "**The console** lists 1,000 topics in {ns/op}"},
	{"Brokertest_FirstRecord/brokers=1", "**brokertest** starts a broker and writes a record in {ms}, against {kfake-ms} for kfake"},
	{"Codec_Produce/codec=zstd/batch=64KiB", "**Validating zstd batches** takes {x-kafka} times Kafka's CPU time"},
	{"Rules_Decision/rules=10000", "**Authorization** with 10,000 ACLs takes {ns/op}"},
	{"FullSpeed/bytes=1024", "**loadscript** sends 1 KiB records {x-perf} times as fast as `kafka-producer-perf-test`"},
	{"FullSpeed/json=nested", "**Nested JSON:** loadscript generates each record, and that tool replays them from a file. " +
		"The ratio of their rates is {x-perf}"},
}

// sentences writes a section with a list, in which each item ends with its source.
func (d *doc) sentences(title, introduction string, list []sentence) {
	var items string
	for _, one := range list {
		if r, ok := d.results.find(one.bench); ok {
			text := figureReference.ReplaceAllStringFunc(one.text, func(ref string) string { return r.format(ref[1 : len(ref)-1]) })
			items += fmt.Sprintf("* %s (%s).\n", text, source(r))
		}
	}
	if items != "" {
		d.section(title, introduction)
		d.b.WriteString("\n" + items)
	}
}
