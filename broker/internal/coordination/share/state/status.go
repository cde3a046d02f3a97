package state

import "time"

// Probe is a coordinator's question to the leader of a share partition. Only the coordinator knows the position of a
// group without consumers, and only the leader knows the log.
type Probe struct {
	Key
	Start    int64 // as saved; negative until a consumer first fetches from the partition
	LogEpoch int32
	Oldest   int64 // Status.Oldest of an earlier Probe with the same Start, which saves a read; or 0
}

// Status is the answer to a Probe.
type Status struct {
	Known bool  // the broker leads the partition; otherwise the rest is empty
	End   int64 // the offset below which the group may read
	Next  int64 // the lowest offset that waits for a consumer; End if none does

	Oldest    int64         // the timestamp of the oldest unfinished record's batch, in ms; 0 if none is, or it is unknown
	Age       time.Duration // of Oldest
	Retention float64       // the fraction of the topic's retention, by time or size, that this record has used

	// With ordering by key, while the look-ahead is full: the offset for which the most others wait, and their number.
	Blocker, Blocked int64
}
