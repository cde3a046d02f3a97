// Package assign implements the server-side assignors of KIP-848. They are pure functions whose output does not depend
// on the order of the input. They compute a target assignment; group/consumer reconciles the members with it.
//
//	uniform  as balanced as possible, and sticky
//	range    contiguous ranges per topic in member order, so topics with equal partition counts and subscribers
//	         are co-partitioned
//
// Neither is rack-aware.
//
// # Range is not sticky
//
// Range ignores the current assignment, so a member that joins or leaves shifts the other members' ranges. It matches
// Kafka's server-side range assignor exactly. Kafka's first version was sticky, which broke co-partitioning, and was
// rewritten to compute each assignment from scratch (KAFKA-16944, apache/kafka pull requests 16504 and 23155). Only the
// member order gives stability: static members sort first, by instance ID, and keep their ranges when they rejoin with
// a new member ID. A test in broker/clients compares Range with the RangeAssignor of Kafka 4.4.0 on random groups. Use
// uniform to minimize movement.
//
// # Invariants
//
//	A1  Every partition of a subscribed topic is assigned to exactly one of its subscribers. Nothing else is assigned.
//	A2  uniform: no partition could move to another subscriber that has at least two fewer partitions. With identical
//	    subscriptions, counts differ by at most one.
//	A3  uniform: an assignment that satisfies A1 and A2 is unchanged.
//	A4  uniform: a member never loses a partition that it could keep to a member that ends up with more. With identical
//	    subscriptions and a balanced assignment, a joining member gets its share, rounded down, and nothing else
//	    moves; when a member leaves, only its partitions move.
//	A5  range: a member has one range per topic, and counts differ by at most one among the topic's subscribers, the
//	    first ones having more. Topics with equal partition counts and subscribers are assigned alike. The current
//	    assignment has no influence.
package assign
