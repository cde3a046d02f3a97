// Package bench benchmarks the streambus program over its socket, against a baseline program measured in the same run.
// It contains only tests: run them with `make benchmark-client` or `go test -bench`, which builds the broker first.
// The storage benchmarks are in ./engine, the comparison with other brokers is in bench/peers, and the processes and
// raw client are in bench/internal/harness.
//
//	BenchmarkProducer_Throughput    one pipelined connection; also a full client, by record size and codec
//	BenchmarkProducer_Send          synchronous sends of one record
//	BenchmarkProducer_SendBatch     synchronous sends of 100 records
//	BenchmarkConsumer_Throughput    reads from the page cache, with raw requests and with a full client
//	BenchmarkConsumer_Receive       one record per request
//	BenchmarkE2E_Latency            latency at a fixed rate, from scheduled send time to receipt
//	BenchmarkConcurrent_Producers   many producer connections
//	BenchmarkConcurrent_Consumers   many consumer connections
//	BenchmarkTLS_Produce, _Consume  TLS against plaintext
//	BenchmarkReplication_Ack        acks=all latency of three replicas against one broker, with 2 ms commits
//	BenchmarkDegraded_…             acks=all latency beside a slow disk or a catch-up; `make benchmark-degraded`
//	BenchmarkShare_Kafka            a share group against Apache Kafka; `make benchmark-share`
//	BenchmarkBroker_Idle            memory and CPU without clients
//	BenchmarkBroker_Start           startup time after a clean shutdown; -gib=10 for more data
//	BenchmarkBroker_Burst           a new broker's first GiB, by commit.log.files; -gib=2 for more data
//
// An iteration is one round: the broker runs for -round, then the baseline for as long. Results are medians over the
// rounds, and the x-… ratios are computed within each round. The baseline (sink_test.go) reads frames from TCP, writes
// and fdatasyncs them in groups, and acknowledges them; for reads it sends a cached file with sendfile. Clients run in
// the benchmark process and share the machine's cores, so CPU figures use the measured process's own CPU clock.
//
//	MB/s, records/s           values (client=franz-go, E2E, Send) or frames and batches (raw requests); MB is 10^6 bytes
//	CPU-s/GB, CPU-s/Mrecord   broker CPU time; cores is CPU time / elapsed time
//	peak-RSS-MiB              the broker's peak memory during the benchmark, including warm-up
//	sink-…, sendfile-…        the baseline's own results
//	x-sink, x-sink-CPU        broker / baseline, for MB/s and for CPU time per GB
//	x-sink-p50, x-sink-p99    broker / baseline, for latency: below 1 beats the baseline
package bench
