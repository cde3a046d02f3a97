// Package placement decides which brokers hold a partition's replicas. The controller uses it for new partitions and
// the autopilot, and the admin commands for reassignments. It is pure, and knows neither the metadata nor the protocol.
//
//	planner.go  Planner: the brokers, and their replica counts and disk usage under the plan so far
//	place.go    new partitions, and changes of a partition's replication factor or brokers
//	balance.go  moves that even out racks, replica counts, disk usage and preferred leaders
//	goals.go    the autopilot's moves: balancing for some goals only, and replacing one replica
//	slots.go    which moves of a plan start now
//	racks.go    how many racks a partition uses, and could use
//
// # Rules
//
// Where two conflict, the earlier one wins.
//
//	P1  A partition gets the replication factor that the caller asks for, or an error. Balancing keeps it.
//	P2  A cordoned broker gets no new replica, and an exhausted one only if no other is left. A broker that is down
//	    gets replicas of new partitions only, and only while the live replicas reach min ISR or no live broker is left.
//	P3  No disk is filled beyond the limit, and no broker gets more replicas than it can hold. What is copied to a
//	    broker counts at once, and what leaves it does not, because that is deleted last. If a replica fits nowhere,
//	    Shortfalls says so, and the plan must not be executed.
//	P4  A partition uses as many racks as possible. Balancing never reduces their number. A broker without a rack
//	    adds none.
//	P5  Each topic's replicas are spread evenly, and then all replicas; the same goes for preferred leaders.
//	P6  Balancing swaps large replicas for small ones until the disks' usage is within 10 percentage points.
//
// One more rule limits all of these in the autopilot's moves:
//
//	P7  A broker with a third more replicas than the mean gets none from Pursue, and from Replace only as a last resort.
package placement
