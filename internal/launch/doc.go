// Package launch starts StreamBus and Apache Kafka for tests and benchmarks. Package brokertest, which runs brokers
// inside the test process, forms its clusters with it too.
//
//	process.go   a running program: start, readiness, signals and exit
//	log.go       the output of a broker, and the check for internal errors in it
//	cluster.go   the command line of a broker, and the settings that form a cluster
//	kafka.go     the command line of an Apache Kafka node
//
// The package sets no timeout of a broker, so tests run with those that ship. The programs do not import it.
package launch
