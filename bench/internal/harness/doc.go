// Package harness has the servers and the load generators that the benchmarks in bench and bench/peers share. Those decide
// what to measure and report, and internal/testsupport/launch runs the processes.
//
//	brokers.go      the commands of StreamBus and Apache Kafka
//	process.go      a running server: its directory, CPU time and memory
//	tls.go          the certificates and TLS settings of all servers
//	bareserver.go   the baseline server
//	direct.go       a file that a baseline writes by direct I/O
//	client.go       loads of a full client, at full speed and at a fixed rate
//	stall.go        the probes that attribute the worst latency of an open loop
//	conn.go         a raw connection, and the requests that set up a load
//	produce.go      Produce requests, and a pipelining producer
//	consume.go      a consumer that reads only batch headers
//
// The raw client leaves the cores to the broker. It speaks to one broker, which must lead all partitions. It never retries:
// any error code ends the load.
package harness
