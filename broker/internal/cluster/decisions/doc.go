// Package decisions makes the controller's decisions: leader elections, ISR changes, replica placement, fencing and the
// choice of voters. It is pure: a decision is a function of the metadata that returns the records to commit. Package
// cluster/controller is its shell.
//
// It does not know how heartbeats arrive, what a leader knows about its followers (partition), or how the metadata is
// stored (meta).
//
//	partitions.go  leader election and ISR of one partition
//	election.go    Survey: electing by the replicas' logs when there is no live ISR
//	held.go        confirming a lone replica that may have lost what it held in memory
//	unclean.go     the record of an unclean election, and deposing a leader that lacks committed records
//	losses.go      the record of other elections that may lose records
//	brokers.go     registering, fencing, controlled shutdown, unregistering
//	alter.go       ISR proposals of leaders
//	reassign.go    reassignments and preferred or unclean elections
//	replicas.go    corrupt and offline replicas
//	reports.go     Reports: what the brokers tell the controller, and how long it counts
//	exhausted.go   brokers that are out of disk space or file descriptors
//	demoted.go     what a demoted broker may still lead and receive
//	outliers.go    Outliers: which broker to demote for a slow disk, and when to promote it
//	links.go       routing around a cut link between two brokers
//	force.go       a forced new quorum
//	restored.go    giving a restored cluster its replication factors and its balance back
//	tiers.go       commits of the pointers of tiered partitions
//	place.go       replica placement, by the rules of package placement
//	autopilot*.go  Autopilot: healing and balancing; whether the controller may act by itself
//	explicit.go    what a client's placement forbids the autopilot: pinned topics and emptied brokers
//	schedule.go    Schedule: the periodic work of the controller's loop
//	sessions.go    Sessions: which brokers to fence, unfence and survey
//	redundancy.go  partitions that are less redundant than they should be
//	alive.go       Alive: broker sessions
//	damper.go      Damper: a flapping broker stays fenced
//	leader_damper.go  LeaderDamper: a broker that keeps losing its leadership does not get it back
//	voters.go      VoterSet: the quorum's voters
//
// # Invariants
//
//	C1  Only a replica with all committed records may lead: one in the ISR or, if none of those is alive, an eligible
//	    one, or one whose log is known to hold more. The only exception is an unclean election.
//	C2  A broker that is fenced or shutting down leads nothing and is in no ISR.
//	C3  The leader is in the ISR. The ISR and the eligible replicas are disjoint subsets of the replicas.
//	C4  Every new leader gets a higher epoch, even the same broker: a new incarnation may lack unacknowledged records.
//	    Removing a replica bumps the epoch too.
//	C5  Every change of a partition bumps its partition epoch. A proposal based on an older one changes nothing.
//	C6  A pointer changes only in the current leader epoch, and its manifest only on top of its predecessor.
//	C7  Without a live ISR, the most up-to-date log leads. An election waits for a stopped eligible replica only if the
//	    others are known to lack committed records, or there is just one and it may have lost its tail.
//	C8  An unclean election shows in the leader epoch. Without one, a follower keeps its committed records, and a leader
//	    that lacks them is deposed.
//	C9  A reassignment removes no replica while all that it keeps are known to be corrupt, nor before the leader has
//	    verified them, if its release can.
//	C10 If relaxed durability or a repair may have shortened a new leader's log, the metadata says so before it leads.
//	C11 A replica that has crashed while commits could do without its flush leads only after another replica's log has shown
//	    that it lacks nothing.
//
// # Autopilot
//
// The clocks of healing are in memory. The controller copies them to all brokers every few seconds, and its successor
// collects the copies. Timestamps in the metadata would depend on the wall clocks, and cost a write for each change of
// an ISR.
//
// Catching up is judged per broker, by whether its replicas' lags shrink in total over a tenth of the delay. One
// replica's lag grows while the broker fetches the others.
//
// Explicit placements need no new kind of record. A pin is a topic default, and the emptied brokers are settings of a
// broker ID that cannot exist, so older releases keep both. A tagged field of AlterPartitionReassignments marks the
// moves that a command has planned.
//
// # Demotion
//
// A broker subtracts scheduling delay from its flush latency. It measures how late a timer fires, which also shows the
// delays that a cgroup's counters miss. Demoting a broker at its CPU limit would move the load, and the symptom, to the
// next leader.
//
// A demotion changes only which ISR a leader proposes. The high watermark waits for a demoted member until the
// controller has removed it, so a leader with stale metadata is only slow.
//
// A demotion keeps two racks in the ISR, not every rack. Two survive the loss of either. Keeping the third would
// disable demotion wherever each replica has its own rack.
package decisions
