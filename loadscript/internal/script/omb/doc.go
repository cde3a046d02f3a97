// Package omb converts Open Messaging Benchmark workload files into plans, so existing YAML workloads run unchanged. An
// optional driver file configures clients and topics (driver.go); the defaults are the most common settings of the
// benchmark's Kafka drivers.
//
//	name: 1 topic 16 partitions 1kb
//	topics: 1
//	partitionsPerTopic: 16
//	messageSize: 1024
//	payloadFile: "payload/payload-1Kb.data"   or  useRandomizedPayloads: true, randomBytesRatio: 0.5
//	subscriptionsPerTopic: 1
//	consumerPerSubscription: 1
//	producersPerTopic: 1
//	producerRate: 50000                       total records/s; 0: find the maximum; 10 million or more: full speed
//	consumerBacklogSizeGB: 0                  above 0: build this backlog before the consumers start
//	testDurationMinutes: 15
//	warmupDurationMinutes: 1
//	producerStartRate: 100                    with the next two: a rate that rises in steps to producerRate
//	producerIncrementRate: 100
//	producerIncrementSeconds: 60
//
// A value such as ${ombTestDuration:-15} evaluates to its default, 15. Errors are script.Errors with file positions.
//
// Each setting is applied, refused, or reported in the script's Notes. No message quotes a line of a file that may hold
// a secret.
package omb
