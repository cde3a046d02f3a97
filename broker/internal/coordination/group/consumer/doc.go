// Package consumer is the pure state machine of a KIP-848 consumer group. It tracks the members and their target
// assignment, and reconciles them so that no partition ever has two owners.
//
// It has no clock, goroutine, lock or log. Time and topic metadata are parameters, and state changes are returned as
// records. The caller must not respond to a request before its records are durable. Package assign computes the target
// assignment.
//
//	group.go          Group: a heartbeat (event.go) -> result and records. It holds the group epoch and three parts:
//	member.go           memberSet: the members and join validation;
//	subscriptions.go    subscriptions: the subscribed topics, by name or regular expression;
//	assignments.go      assignments: the target assignment and reconciliation.
//	totals.go         sums over the members, and their deadlines in order
//	classic.go        classic members, and conversion from and to a classic group
//	restore.go        records -> Group
//	describe.go       ConsumerGroupDescribe
//	bytes.go          estimates of the members' memory
//	image.go          topic metadata
//	partitions.go     sorted partition lists
//
// # The three epochs
//
//	group epoch       bumped when members, subscriptions or subscribed topics change
//	assignment epoch  the group epoch for which the target assignment was computed; a large group lets it lag
//	member epoch      the assignment epoch that a member has reached
//
// Member states:
//
//	           revocation acknowledged          all partitions released
//	UNREVOKED ─────────────────────────▶ UNRELEASED ─────────────────▶ STABLE
//	    ▲                   (skipped if there is nothing to wait for)     │
//	    └──────────────── a new target removes a partition ───────────────┘
//
// A member keeps its epoch until it has revoked the partitions that the target removes (UNREVOKED). It then moves to
// the assignment epoch with the target's unowned partitions, and receives the rest as other members release them
// (UNRELEASED).
//
// # Invariants
//
//	C1  A partition has at most one owner: it is in assigned or revoking of one member. It changes owner only after
//	    that member acknowledges the revocation with a heartbeat that omits it, or is removed.
//	C2  The group epoch and the assignment epoch never decrease; nor does a member epoch while the member stays.
//	C3  A rejected event changes nothing.
//	C4  Replaying the records of all steps restores the same group, except that deadlines restart.
//	C5  If nothing else changes and the members keep sending heartbeats, all reach STABLE with their target.
//
// Sources: KIP-848, KIP-1082 (client-generated member IDs) and KIP-1043. Names and error codes follow Kafka.
package consumer
