// Package harness configures the brokers of a benchmark, reads their resource use, and loads them without a client
// library, which leaves the cores to the broker. internal/launch runs their processes. The benchmarks in bench and
// bench/peers decide what to measure and report.
//
//	brokers.go   the commands of StreamBus and Apache Kafka
//	process.go   a running server: its directory, CPU time and memory
//	conn.go      a connection, and the requests that set up a load
//	produce.go   Produce requests, and a pipelining producer
//	consume.go   a consumer that reads only batch headers
//
// The client speaks to one broker, which must lead all partitions. It never retries: any error code ends the load.
package harness
