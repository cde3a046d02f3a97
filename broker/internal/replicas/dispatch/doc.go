// Package dispatch is how a broker gets work to the leader of a partition, and so to a coordinator: it locates that
// broker, batches the calls to it, and paces the retries. The caller decides which errors are worth a retry.
//
//	locate.go   the leader or coordinator, from the local metadata
//	batch.go    a queue for each destination
//	backoff.go  the pause between attempts
package dispatch
