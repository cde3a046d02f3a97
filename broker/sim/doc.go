// Package sim holds the tests that play whole clusters from a seed: the pure cores of the product (quorum.Core, meta.Store with its Image,
// control.Rules, partition.Core and Role, txn.Txn, group.Offsets) on one loop, with a model of a log, of the network and of time. Nothing in it depends
// on the machine: a seed gives the same steps each time.
//
//	world_test.go    time, and connections: messages of one arrive in order, late, or not at all
//	node_test.go     a machine, and the process on it: its part in the quorum, in the metadata, and as the controller
//	replica_test.go  a partition of a process: what partition.Partition does around its Core
//	hands_test.go    planned changes of leaders
//	copy_test.go     followers and leaders: what follow does, and api for it
//	mend_test.go     damaged copies, which are given up and made anew: TestDamage
//	changes_test.go  people delete records and topics, and take brokers for gone: TestChanges
//	survival_test.go one broker decides alone, and those that it gave up come back: TestSurvival
//	pipelining_test.go leaders fail while followers are ahead of their flush, also among brokers of two releases: TestPipelining
//	bursts_test.go   partitions of a healthy cluster idle between bursts of writes: TestBursts
//	full_test.go     disks stay full: TestFullDisks
//	log_test.go      the model of a log, which TestModel holds against engine.Log
//	faults_test.go   what goes wrong
//	truth_test.go    what must hold, after each step and when all is well again
//	rules_test.go    what must hold of a broker's ways, before any harm is done
//	sim_test.go      the tests; each failure prints the line that repeats it
//	planted_test.go  bugs planted in the product's source, each of which must be found
//
// Transactions and committed offsets:
//
//	deals_test.go        clients that write in transactions, and what must be so by what they were told
//	coordinator_test.go  their coordinators
//	offsets_test.go      who has the committed offsets, and clients that commit
//	producers_test.go    what a log knows of producers, and what it takes of them: TestProducers holds it against engine.Log
//
// Known losses of other systems, event by event:
//
//	losses_test.go   and losses_brokers_test.go tell them; story_test.go is what a story can have happen
//	known_test.go    testdata/losses.txt lists all that are known, and where each is tried
//
// # What must hold after each step
//
//	V1   What was acknowledged by all in sync, or shown to a reader, is in the log of each later leader, at the same offset.
//	V2   Some broker that may lead has it on its disk; V3 each of them has.
//	V4   Below its high watermark a replica lacks nothing that others have.
//	V5   The same offset and epoch hold the same records, on all disks.
//	V6   What a reader has seen never changes.
//	V7   A leader is in sync; V8 who may lead has the partition; V9 who is fenced or leaving is not in sync.
//	V10  A leader that may commit waits for all who may lead next.
//	V11  The high watermark passes nothing that one of these has not flushed.
//	V12  It never falls while a leader leads.
//	V13  One broker appends in an epoch, and epochs in a log never fall.
//	V14  What is committed is never cut off by a replica that may lead, or that knows the epoch in which it was committed.
//	V15  Followers report, and leaders acknowledge, only what is flushed.
//	V16  Records are acknowledged in the epoch in which they were appended.
//	V17  Epochs and versions of a partition never fall.
//	V18  A replica is copied from the leader of its epoch, and from nobody else.
//	V19  One broker leads the quorum in a term, and all have the same metadata at the same index.
//	V20  A member of the quorum has one disk in all time.
//	V21  Readers of a topic see what was written to it, and not to an older one of its name.
//	V22  An offset that was committed, or a newer one, is what the group is told.
//	V24  A coordinator begins with all that was durable.
//	V25  A producer ID with an epoch is given to one client.
//	V35  What a leader has acknowledged alone is committed, if it makes way by plan.
//	V36  What a client was told is deleted no later leader has.
//	V37  A healthy cluster refuses no write and changes no ISR, however long a partition was idle.
//	V38  After a restart a replica shows at least what it had checkpointed as committed, also below min ISR.
//	V39  A broker with a full disk leads only what healthy replicas cannot serve, and leadership does not flap.
//
// (V23, that no two members consume a partition, is held by TestGroupInvariants of group/consumer.)
//
// # And soon after the last fault
//
//	V30  Each broker is unfenced, and each partition has a leader.
//	V31  Each replica is in sync, and has the same log.
//	V32  Each transaction has ended, and V34 no partition has one open.
//	V33  New records are acknowledged.
//
// Then the logs are held to what clients were told:
//
//	V26  The sequences of a producer have no gap, and none comes twice.
//	V27  A transaction that a client was told is committed has all its records, and one that is aborted has none that count.
//	V28  All partitions of a transaction have the same outcome, and so have the offsets that were committed in it.
//	V29  No marker of a coordinator lies behind one of a newer coordinator.
package sim
