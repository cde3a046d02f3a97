// Package mock is an in-process Kafka broker with deliberate bugs, for testing that loadscript detects them. It is
// kfake with request hooks. It is not a broker to benchmark, and it injects no faults into real brokers.
//
//	b, err := mock.Start(mock.Options{Bug: mock.Lose})
//	defer b.Close()
//	… a run against b.ListenAddrs() …
//	b.Injected() // a run in which the bug never triggered proves nothing
//
// It can also delay responses so that latencies follow a distribution with exactly known quantiles (Delays). It records
// the actual delays as the ground truth for a measurement.
//
// Invariants:
//
//	K1  A bug violates exactly one invariant, except Rollback, which necessarily violates two.
//	K2  Without a bug nothing is violated, so any violation reported is a false positive.
//	K3  Delays assigns each quantile of its distribution once, so there is no sampling error.
package mock
