// Package measure aggregates what a scenario's workers observe, in memory that does not grow with the length of the
// run.
//
//	workers --> Metrics (counters and histograms, by stage) --> Sampler --> one Sample per second
//	        --> StallTracker (per partition)                       ^
//	        --> Partition --> Breakdown (over time)                |
//	        --> Timeline (events)                    Clients, and the CPU, memory and I/O of the processes
//
// It has no Kafka client and passes no verdict: package runner supplies the observations, and package evaluate consumes
// the samples.
package measure
