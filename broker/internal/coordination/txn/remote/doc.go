// Package remote carries transaction traffic between brokers. Markers is a txn.Sink that sends markers, in batches, to
// each partition's leader. Coordinators lets a partition leader verify a transactional append with the coordinator,
// whether local or remote.
//
// The package makes no decisions: txn.Coordinator retries a marker until it is written, and the partition's
// verification guard rejects late records.
package remote
