// Package child starts brokers as child processes, for `streambus broker --nodes`, loadscript, tests and benchmarks.
//
//	process.go   a running program: start, signals and exit
//	broker.go    the command line of a StreamBus broker, and the settings that form a cluster
//	kafka.go     the command line of an Apache Kafka node
//	port.go      a free port to listen on
//
// The caller decides where the output goes, what readiness means, and whether to restart a process that exits.
package child
