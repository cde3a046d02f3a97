//go:build linux

// Peers compares StreamBus with other brokers: in one run, on one disk, with the same payloads, in interleaved rounds.
//
//	bin/peers [-round 1s] [-count 3] [-mib 3200] [-tls] [-loads short,1MB,…] [-baseline PROGRAM] [kafka nats | none]
//
// "make benchmark-peers" installs it and Kafka. It is a separate module, so that building StreamBus downloads no other
// broker. It does not test correctness. Each output line has the results of StreamBus and of the peer in one round, and
// their ratio.
//
//	side.go        a broker with one durability setting
//	driver.go      full clients in this process: franz-go and nats.go
//	short.go       short loads for every side: one client at full speed and at a fixed rate, memory, idle CPU
//	sustained.go   sustained loads for StreamBus and Kafka, each with and without flushing, and for the baseline
//	steady.go      latency at a steady rate, with rolls and retention, and the floor that the disk sets for it
//	catchup.go     a consumer that reads a backlog from the disk
//	memory.go      resident memory after a bulk load and when idle
//	codecs.go      the CPU cost of compressed batches; it runs only if -loads names it
//	sweep.go       latency against throughput, drawn by `loadscript sweep`; it runs only if -loads names it
//	replicated.go  three brokers against three Kafka nodes; it runs only as -loads replicated
//	scenarios.go   loadscript's four scenarios on the same clusters; it runs only as -loads scenarios
//	warmup.go      the warm-up for the scenarios, and the rule for stable figures
//	outcome.go     the verdict and the figures of one run of a scenario
//	release.go     a grid of rates and partition counts against -baseline; it runs only as -loads release
//	bulk.go        one run of a bulk load
//	disk.go        the raw device baseline and the disk's counters
//	progress.go    progress on standard error
//	report.go      output
//
// Package bench/internal/harness has the processes, the load generators and the bare server.
//
// Each broker starts and warms up once and runs through all rounds, so that a JVM's code stays compiled. One side is
// loaded at a time while the others idle, and each round starts with a different side. Every load gets new topics,
// which are deleted afterwards. Before the first, the memory for the page cache is touched (see bare.KeepBacked).
//
// Nothing is tuned: brokers and clients use their defaults, except for the settings printed above the results.
//
// # Method
//
// A bulk load sends prebuilt requests with acks=all to 16 partitions, over 16 connections with 5 requests in flight each.
// The side kafka-flush stops sending after six times -round (flushing.go).
//
// Both brokers absorb a burst faster than they can write it back: StreamBus in its commit log, and Kafka in the page cache.
// A bulk load that begins on an idle broker therefore reports "burst". The loads named sustained first send -burst, and
// measure the -mib that follow without a pause. A page cache that may hold more dirty data than -burst favours Kafka.
//
// In a steady load, 12 idempotent producers send batches of 16 KB on a fixed schedule. At any fixed rate, the first tenth
// of a run is left out. The windowed p99, e2e-p99w, is the median of the p99s of four-second windows, which ignores a
// rare stall. An overloaded side ends a steady load early (overload.go); "delivered" is its throughput until then.
//
// The baseline "device" writes with O_DIRECT and calls fdatasync, in blocks of 4 MiB or on the schedule of a steady load.
// "bare-server" also receives the requests from a socket and computes their CRCs. Broker CPU leaves out the kernel's
// writeback threads, which do much of Kafka's writing.
//
// The codecs load sends 100 MiB of JSON in each codec to Kafka, to StreamBus, and to StreamBus with
// compressed.records.check=false ("trusting"). None of them flushes.
package main
