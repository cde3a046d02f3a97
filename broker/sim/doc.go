// Package sim is a deterministic cluster simulator. Its tests run the product's pure cores on one event loop, with models
// of the log, the network and time. A seed produces the same steps on every run and machine, and each failure prints the
// command that repeats it.
//
// The simulator replaces the shells, which own the goroutines, locks, clocks and I/O, so it cannot find their bugs:
//
//	node_test.go             a machine and its process, around quorum.Core and meta.Store
//	controller_test.go       the controller, around decisions.Sessions, Schedule, Reports and Policy
//	health_test.go           the brokers' reports, and the demotions that decisions.Outliers derives from them
//	reconciler_test.go       following the metadata, around package reconcile
//	replica_test.go          a replica, around partition.Core
//	fetcher_test.go          a follower's connection, around replication.Core and partition.Receive
//	session_test.go          the leader's end of it, around replication.Session
//	repair_test.go           the repair of damaged replicas, around repair.Core
//	verifier_test.go         comparing replicas, around verify.Core
//	copies_test.go           the logs that the gate of package reconcile has set aside, and the evidence that settles them
//	clocks_test.go           wrong clocks, and the time of expiry, around steady.Clock
//	compaction_test.go       the cleaner and the producer state of a compacted topic, around package memlog
//	txn_coordinator_test.go  the transaction coordinator, around txn.Txn
//	offsets_test.go          the group coordinator, around group.Offsets, and consumers that commit offsets
//
// Models, which share no code with the product:
//
//	world_test.go            time, events and connections, whose messages arrive in order, late or never
//	log_test.go              the log, which TestModel compares with engine.Log
//	held_test.go             the mark that it needs before it reports unflushed records as held
//	corruption_test.go       its damage, which TestDamageModel compares with engine.Log
//	producers_test.go        producer state, which TestProducers compares with engine.Log
//	node_test.go             when a broker registers, and asks to be fenced or unfenced
//	transfer_test.go         the order of the steps of a leadership transfer
//
// Each seed has the common faults, and switches the other faults and workloads on independently. TestSeeds combines them
// freely, and each other test always has its own. Every seed ends with a phase without faults, in which the cluster must
// converge. Five seeds of seven have replication.version=1 from the start, and one gets it in mid-run.
//
//	sim_test.go              the driver, and the operator of the last phase
//	features_test.go         the table of what a seed can have
//	faults_test.go           the common faults: crashes, pauses, network partitions, disk faults and reassignments
//	txn_clients_test.go      transactional producers: TestTransactions
//	idempotent_test.go       producers that pipeline, around package inflight: TestIdempotentProducers
//	corruption_test.go       batches are damaged, and logs do not open: TestCorruption
//	verifier_test.go         batches have valid checksums and wrong contents: TestForgery
//	rollback_test.go         disks come back shortened, rolled back or without metadata: TestLostTails
//	layout_test.go           brokers in racks are cordoned, drained and replaced, by package placement: TestLayoutChanges
//	autopilot_test.go        decisions.Autopilot heals and balances, while brokers are lost and partitions grow: TestAutopilot
//	admin_test.go            record deletion, topic re-creation and unregistration: TestAdminOperations
//	force_quorum_test.go     one broker forces a new quorum, and the others rejoin: TestForceQuorum
//	pipelining_test.go       leaders fail while followers are ahead of their flush: TestPipelining
//	slow_disk_test.go        a disk pauses, and brokers fail while records commit without its flush: TestSlowDisks
//	bursts_test.go           partitions of a healthy cluster idle between bursts of writes: TestBursts
//	demotion_test.go         brokers with slow disks are demoted and promoted: TestDemotions
//	full_test.go             disks stay full: TestFullDisks
//	compaction_test.go       keys, tombstones and transactions through absences, moves and rollbacks: TestCompaction
//
// Checks:
//
//	oracle_test.go           invariants of the committed records and the metadata
//	protocol_test.go         invariants of each broker's behaviour, which fail before data is lost
//	losses_test.go           with losses_brokers_test.go: known bugs of other systems, scripted with scenario_test.go
//	slow_disk_losses_test.go scripted ways to lose a record that one replica has not flushed
//	known_losses_test.go     checks testdata/losses.txt, which maps those bugs to tests
//
// Any change of the product or a model changes a seed's steps. So a bug that a seed finds becomes a scripted scenario or a
// unit test, and an order of events that must stay tested becomes a schedule of its feature.
//
// # Invariants after each step
//
// A replica is electable if it is in the ISR or among the eligible leader replicas (ELR). It holds a record that it has
// flushed, or has in memory and has reported as held.
//
//	V1   A record that was acknowledged with acks=all or read is in every later leader's log, at the same offset.
//	V2   Some electable replica is still on the disk with which it registered.
//	V3   Every electable replica holds the record, and all but one have flushed it. That one may lose it in a crash, and is
//	     then in no ISR once its broker has registered again.
//	V4   A replica is missing no record below its high watermark.
//	V5   The same offset and leader epoch hold the same records on every replica (log matching).
//	V6   A record that a consumer has read never changes.
//	V7   The leader is in the ISR.
//	V8   Every ISR member is an assigned replica, and is not in the ELR.
//	V9   No fenced or shutting-down broker is in the ISR.
//	V10  A leader that may commit waits for every electable replica.
//	V11  The high watermark passes only records that all of those hold, and all but one have flushed. It does without that
//	     flush only at feature level 1, with all replicas in the ISR, and outside a reassignment. The others are then at
//	     least two and min ISR, and in two racks if the ISR is.
//	V12  The high watermark never decreases within a leader epoch.
//	V13  One broker appends in each leader epoch, and the epochs in a log never decrease.
//	V14  A replica that is electable, or knows the epoch in which a record was committed, never truncates it.
//	V15  A follower fetches from its flushed end, and sends receipts only for records that it holds. A leader acknowledges
//	     only committed records, or with acks=1 and no transfer pending, those that it has flushed.
//	V16  Records are acknowledged in the epoch in which they were appended.
//	V17  Leader epochs and partition epochs never decrease.
//	V18  A follower fetches only from the leader of its epoch, and drops the responses of older epochs.
//	V19  Each Raft term has one leader, and all brokers have the same metadata at the same index.
//	V20  A Raft member ID belongs to one disk forever.
//	V21  Consumers read the records of their topic, not those of a deleted topic of the same name.
//	V22  An offset fetch returns the last acknowledged commit or a newer one.
//	V24  A new transaction coordinator loads all durable state.
//	V25  A producer ID and epoch are given to one client.
//	V35  A planned leadership transfer loses no record that was acknowledged with acks=1.
//	V36  No later leader has records whose deletion was acknowledged.
//	V37  A healthy cluster rejects no write and changes no ISR, however long a partition was idle.
//	V38  After a restart the high watermark is at least the checkpointed one, also below min ISR.
//	V39  A broker with a full disk leads only what healthy replicas cannot serve, and leadership does not flap.
//	V40  A replica that lost flushed records is not elected while an intact electable one is running, nor while one is
//	     down if recovery has made it suspect. So a lost tail violates none of the above; rollback_test.go has the limit.
//	     A replica that has lost committed records which it held is not elected. Nor is any other log without them, unless a
//	     second disk is lost or rolled back and no log that has them answers the survey, or the operator forces a quorum.
//	V41  Even beyond those limits, no replica truncates a committed record below its high watermark, nor a later one without
//	     a copy. So a record may be hidden, but is never deleted.
//	V42  A flapping broker stays fenced for a while.
//	V43  No broker deletes a log, or an old copy of one, that has the last intact copy of a committed record. Beyond the
//	     limit of V40 that holds for the records that the log knows to be committed.
//	V44  A leader that has met a peer expires nothing by a clock that is ahead of the majority's. One that has met a
//	     majority of right clocks dates records and files by theirs.
//	V45  No plan or reassignment lowers the replication factor, and only a drain may use fewer racks.
//	V46  A cordoned broker gets no new replica.
//	V48  Every copy of a compacted log says the same: its values and open transactions are those of the uncompacted log.
//	V49  On each replica, a tombstone or marker outlives the records that it ends by delete.retention.ms. Unless the ISR is
//	     full, it also stays until every replica has received it.
//	V50  A member of the ISR accepts a producer's next sequence, even with a producer state that was rebuilt from its batches.
//	V51  to V55 are the autopilot's A1 to A5, checked at the commit of each plan. It moves nothing while it is off, and no
//	     replica of a broker that is down before it has been out of sync for the delay.
//	V64  The autopilot moves a replica of a pinned topic, or to an emptied broker, only to heal a partition (A7).
//	V58  A demotion leaves an ISR its min ISR, at least two members, and two racks if it had them.
//	V60  A reassignment completes only after its leader has had the replicas that stay verified.
//	V61  A comparison finds no difference unless a batch was forged.
//	V62  Within the limit of V40, no broker reports that the replicas lack the records of an old copy.
//	V65  When a producer's batch is acknowledged, all its earlier batches are committed.
//	V67  A log on whose memory a commit relies has the mark on disk, so it knows after a crash that it may lack records.
//
// In a compacted log, V48 replaces the comparison of records in V1 to V4 and V31.
//
// V1 to V6, V14, V31, V40, V41 and V43 together say that while one intact copy of a record exists, it is neither lost nor
// served changed.
//
// TestGroupInvariants of group/consumer checks V23: no two members of a group consume the same partition.
//
// # Liveness after the last fault
//
//	V30  Every broker is unfenced, and every partition has a leader.
//	V31  Every replica is in the ISR and has the same log, without damage.
//	V32  Every transaction has ended.
//	V33  New records are acknowledged.
//	V34  No partition has an open transaction.
//	V47  A drained broker has no replica and no vote, and a rebalance spreads each partition over the most racks.
//	V56  The autopilot's moves end (A6).
//	V57  It replaces a dead broker's replicas or says why it cannot, and a rolling restart moves none.
//	V59  Under load, a demoted broker leads nothing and is in no ISR that can spare it, but completes a reassignment, and
//	     rejoins the ISR when another replica fails.
//	V63  Every pending copy is settled, unless its broker has the only replica.
//	V66  Every idempotent producer finishes, also in a log that has forgotten it.
//	V68  After all brokers have crashed while a disk was paused, any two of three replicas serve with min ISR 2.
//
// # Final comparison of the logs with the clients' responses
//
//	V26  A producer's sequence numbers have no gap and no duplicate.
//	V27  A transaction reported as committed has all its records. One reported as aborted has none visible.
//	V28  All partitions and offset commits of a transaction have the same outcome.
//	V29  No marker follows one of a newer coordinator epoch.
package sim
