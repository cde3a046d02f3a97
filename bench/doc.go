// Package bench benchmarks the broker over its socket. It contains only tests: run them with `go test -bench`, or beside a
// baseline with `make benchmark-client`. The storage benchmarks are in ./engine, the comparison with other brokers is in
// bench/peers, and the load generators and the baseline server are in bench/internal/harness.
//
//	BenchmarkProducer_Throughput    one pipelined connection; also a full client, by record size and codec
//	BenchmarkProducer_Send          synchronous sends of one record
//	BenchmarkProducer_SendBatch     synchronous sends of 100 records
//	BenchmarkConsumer_Throughput    reads from the page cache, with raw requests and with a full client
//	BenchmarkConsumer_Receive       one record per request
//	BenchmarkE2E_Latency            latency at a fixed rate, from scheduled send time to receipt
//	BenchmarkConcurrent_Producers   many producer connections
//	BenchmarkConcurrent_Consumers   many consumer connections
//
// Under go test an operation is a record, and the broker runs in the benchmark's process, so allocations and profiles cover
// both the client and the broker. -short shrinks the data for a trial run. The other benchmarks need their make target:
//
//	BenchmarkTargets                the loads of the performance targets; `make benchmark-targets`
//	BenchmarkTLS_Produce, _Consume  TLS against plaintext
//	BenchmarkDegraded_…             acks=all latency beside a slow disk or a catch-up; `make benchmark-degraded`
//	BenchmarkVolumes                a cluster on volumes that pause or are slow; `make benchmark-volumes`
//	BenchmarkShare_Kafka            a share group against Apache Kafka; `make benchmark-share`
//	BenchmarkBroker_Idle            memory and CPU without clients
//	BenchmarkBroker_Start           startup time after a clean shutdown; -gib=10 for more data
//
// The make targets pass -round. An iteration is then a round (see bench/support/benchrun), and the broker is a process that shares
// the machine's cores with the clients.
//
//	MB/s, records/s           values (client=franz-go, E2E, Send) or frames and batches (raw requests); MB is 10^6 bytes
//	CPU-s/GB, cores           broker CPU time, per byte and per elapsed time
//	peak-RSS-MiB, -MB         the broker's peak memory during the benchmark, including warm-up
//	overhead-%                network traffic in both directions beyond the values
//	run-s                     the measured time of a round
//	worst-…, max-…, steal-…   what held the worst request; see harness.WatchStalls
//	sink-…, sendfile-…        the bare server's results, for writes and for reads
//	x-sink, -CPU, -p50, -p99  broker / bare server, for MB/s, CPU-s/GB and latency
package bench
