// Package runner runs a plan against a Kafka cluster. It takes each scenario through its phases, and knows the
// producers and consumers only as a flow.Flow.
//
//	          pace.Pacer (one per shard)
//	             | intended
//	gen --> shard --> kgo client --> broker --> kgo client --> member --> ledger.Reader
//	             | sent     | acked                              | delivered
//	             v          v                                    v
//	          ledger and measure.Metrics              e2e = delivered - intended
//
// The phases, and the type that runs each:
//
//	prepare   scenario            open topics and clients, wait for assignments and for the probe records
//	run       executor, search    send the stages' load and inject faults, which are healed before the drain
//	drain     drainer             wait until every record has an outcome and every consumer has caught up
//	verify    verifier            read back any topic that no consumer read completely
//
// scenario holds what the phases share, and flow.Env the part of it that the flows use. With network
// faults, clients connect through proxies from the start; admin requests bypass them.
//
// Other packages do the rest. setup creates and deletes topics and groups, pace times the records, ledger verifies
// them, measure aggregates, evaluate decides the verdict, distributed merges segments, and output prints.
//
// Invariants:
//
//	D1  Each record has four timestamps from one clock: intended, sent, acked, delivered. Latency counts from intended.
//	D2  A record gets its sequence number before the client sees it, and every sent record has exactly one outcome.
//	D3  A record has failed only if a response proves that the broker rejected it. Otherwise its outcome is unknown.
//	D4  Cancelling the context stops the load. Records already sent are still drained, verified and reported.
//	D5  Only topics and groups that runs created are deleted, and a topic only by the last run that uses it (setup).
//	D6  Each sample is consumed when it is taken, and at most measure.MaxRows rows are kept, so memory is bounded
//	    however long the run (evaluate.Monitor).
//	D7  A member commits only records that it has consumed, and never gives up a partition with records half processed.
//	D8  The run does not wait for a rate-limited consumer, which also does not count in e2e.latency.
//	D9  No member joins a group that has members or commits from another application (setup).
//	D10 A share group's acknowledgement has succeeded only if a response says so. Otherwise its outcome is unknown.
//	D11 A violation that consumers reveal is announced during the load, and retention cannot erase it from the verdict.
//	    A record that retention deleted before any consumer read it is not verified.
//	D12 From the first sample on, a checkpoint of the results is at most a minute older than the load.
//	D13 A key goes to one partition, in probes too, and the rows of one key go through one producer in their order.
//	D14 A step of a lifecycle is sent only after its predecessor is acknowledged, and never after one that was not.
package runner
