// Peers measures StreamBus beside other brokers: in one run, on one disk, with the same payloads, in interleaved rounds.
//
//	bin/peers [-round 1s] [-count 3] [-mib 3200] [-loads short,1MB,…] [-baseline PROGRAM] [kafka nats | none]
//
// "make benchmark-peers" installs it, and Kafka. It is a module of its own, so that building StreamBus downloads no other broker. It does
// not test correctness. Each line of its output is StreamBus, the peer, and their ratio within a round: the median of the rounds, with
// its extremes.
//
//	side.go        a broker with one durability setting, and its process
//	driver.go      whole clients: franz-go and nats.go, in this process
//	tools.go       Kafka's own perf tools, and loadscript
//	short.go       the short loads, for every side: one client at full speed and at a rate, the tools, memory, idle CPU
//	sustained.go   the sustained loads, for StreamBus and Kafka with their defaults, and for the baseline
//	raw.go         producers and consumers without a client library, which leave the cores to the broker
//	disk.go        the bare device, and the disk's counters
//	report.go      the output
//
// A broker starts once, is warmed up once and runs through all rounds, so that a JVM's code stays compiled. One side is loaded at a time
// while the others idle, and each round begins with another side. Every load gets new topics, which are deleted after it. Before it,
// free memory is turned into page cache (bare.FillCache says why).
//
// Nothing is tuned: brokers and clients have their defaults, except for the settings that are printed above the results.
package main
