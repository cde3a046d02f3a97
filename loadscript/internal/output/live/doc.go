// Package live exports a running test to Prometheus and to browsers. It persists nothing.
//
//	runner -> Sink --> Metrics --> Serve      GET /metrics
//	                           --> NewPusher  POST, snappy-compressed protobuf, every 5 s and at the end
//	      --> checkpoints --> Report          GET /, GET /events
//
// All series have the prefix streambus_benchmark_ and the label scenario:
//
//	latency_seconds{metric}       histogram: produce.latency, produce.service_time, produce.delay, e2e.latency,
//	                              process.latency, reply.latency
//	records_total{outcome}        offered, handed (sent to the client), acked, failed, dropped, delivered
//	rate_records{kind}            per second: offered, acked, delivered
//	errors_total                  records that failed or have an unknown outcome
//	invariant_violations_total    found so far, such as lost records
//	in_flight_records             sent to the client and not yet acknowledged
//	lag_records{group}            consumer lag of a group, or of the slowest consumer (group "")
//	throttle_seconds{client}      longest throttle time in the last second: producer, consumer
//	elapsed_seconds               since the scenario started
//	cpu_cores{process}            generator, brokers
//	stage{stage}                  1 for the current stage
//	fault{fault,target}           1 for each active fault
//	value{metric,group}           each metric of report.Live in the last second
//	count_total{metric}           its counts, such as reply.missing
//	result{metric,group}          the figures of the latest checkpoint or the final results
//	check{kind,check,status}      1 for each of their checks
//	info{script,version}          1, without scenario
package live
