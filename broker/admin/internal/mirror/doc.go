// Package mirror replicates topics from a source cluster into mirror topics of a StreamBus target, at the same offsets,
// together with their settings, committed offsets and ACLs. It reads no flags and prints nothing.
//
// The mirror trusts no counter of its own. It works in rounds: each takes a fresh snapshot of both clusters, plans what
// makes the target converge, and carries that out. Records flow beside the rounds, in one stream per partition. A stream
// stops at its first error, and only a round starts another, after it has compared the last mirrored batch with the
// source's. It passes offsets that compaction has removed only under a lease, and otherwise waits for an audit of the
// contents. Verify compares a fresh snapshot and changes nothing.
//
//	pure core   selection.go  which topics and ACLs are in scope
//	            phase.go      the phase of a topic, and what each command does in it
//	            logs.go       offsets and batch identity of a partition
//	            lease.go      for how long gaps in the source are harmless
//	            audit.go      whether a copy lacks a tombstone or marker that the source has removed
//	            rebuild.go    how such a copy is replaced
//	            deletion.go   when a topic counts as deleted, and when its copy expires
//	            permissions.go the ACLs that a mirror needs
//	            settings.go   topic settings to change
//	            offsets.go    committed offsets to change
//	            acls.go       ACLs to create and delete
//	            quotas.go     client quotas to change
//	            reversal.go   what a former primary has that the new one lacks
//	            access.go     whether applications can use the target
//	            compare.go    the rows of a verification; waivers.go accepts differences
//	            state.go      what must survive a restart
//	            currency.go   up to which time a copy is known to be complete
//	            shortfall.go  which records a forced cutover is known to leave on the source
//	shell       cluster*.go   Kafka requests, batched, each with its own timeout
//	            store.go      the state, in a compacted topic
//	            snapshot.go   reading both clusters; zip.go reads two logs side by side
//	            reconcile*.go one round
//	            checks.go     the table of all checks, and its runner; verify*.go has the checks
//	            differences.go what keeps the target from taking over
//	            kept.go       what lets an application resume from a kept copy
//	            replicator.go the streams
//	            back.go       the rounds of a failback; failback.go writes to a cluster that is not StreamBus
//	            reverse.go    making a former primary a target; saved.go writes its records to files
//	            intent.go     how a cutover and the rollback of a switch exclude each other
//	            run.go, cutover.go, switch.go, handover.go, failover.go, deadline.go, progress.go
//
// Several processes may work on the same topics: a cutover usually runs beside a mirror. The broker skips batches that
// it already has, and every other change is idempotent.
package mirror
