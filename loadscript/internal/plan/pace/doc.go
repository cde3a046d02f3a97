// Package pace releases records at the times that a plan specifies. It is not a Kafka client (see runner). Its schedule
// is absolute, an open model: a slow broker makes records late, not fewer.
//
//	plan.Stages --> Schedule (pure: record n is due at TimeOf(n)) --> Pacer (clock, in-flight limit, Sink)
//
// Closed is the alternative for executors without a rate: a closed model, paced by responses.
//
// A 10 kHz Ticker silently delivers an eighth of its ticks, and time.Sleep overshoots by 0.6 to 1 ms. So the Pacer
// sleeps on a kernel timer (Fine, on Linux) for at least half a millisecond, and then sends every record that is due,
// each with its own intended time. The resulting lag is measured as produce.delay.
//
// Invariants:
//
//	A1  Every scheduled record is either sent or dropped, once: Sent + Dropped = Offered.
//	A2  Intended times depend only on the plan and the seed, never on the clock.
//	A3  A record is never sent before its intended time.
//	A4  A record that is more than LateLimit late, or unsent at the Deadline, is dropped and counted.
//	A5  A step of an entity is sent only after its predecessor is acknowledged (Entities). LateLimit counts from then.
package pace
