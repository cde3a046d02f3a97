// Package partition is one partition as its leader sees it: which records count as committed, who waits for that, and who
// waits for more to read.
//
// It is not the log (engine stores, checks producer sequences and gives offsets) and not the protocol (api translates). It
// knows no topic name and no socket.
//
//	core.go       Core: a pure state machine, Step(event) -> effects. It has no clock, lock or goroutine: events say what time it is.
//	role.go       Role: a broker's part in the partition. position.go: how a follower's log and its leader's compare.
//	partition.go  Partition: the shell. It owns the log, calls Step under its lock, hands completions on.
//	waiters.go    who waits for records to be committed or flushed, and what they are told. reader.go: who waits for more to read.
//	lead.go       Lead: what only a leader does. Of it are
//	    progress.go what the leader has sent to a follower beyond its acknowledgements; pure
//	    yield.go    appends wait while the partition is handed to another leader
//	    settle.go   a new leader learns how much was acknowledged
//	    late.go     records that wait too long, and for whom
//	    adopt.go    batches of another cluster's log
//	    expect.go   Leave: keeps records of a transaction from landing behind its marker
//	copy.go       Copy: what only a follower does.
//	journal.go    a partition that the broker itself writes records to, and waits.
//	term.go       Term: the same for a coordinator, which must write nothing more when another one may have begun.
//	traffic.go    what goes in and out
//
// # Invariants
//
//	P1  The high watermark never goes back, and never passes what the in-sync replicas have flushed. With one replica it is
//	    the leader's flushed end. After a restart it resumes from the engine's checkpoint, which is a lower bound.
//	P2  A waiter for offset o is completed with success only when the high watermark is at or above o, with an error only when
//	    the partition has failed, is closed or is in another epoch; once, in order of offsets.
//	P3  After Failed nothing is completed with success.
//	P4  Consumers see only records below the high watermark, on the leader and on followers.
//	P5  From the moment on that a leader is asked to hand over, nothing above the high watermark is acknowledged, not even to who waits for this broker
//	    alone, until another version of the partition says that it leads still. Whoever is given the lead meanwhile, however late, has it all.
//	P6  Records are acknowledged in the epoch in which they were appended, or not at all.
//	P7  Followers may read what the leader is still flushing, and may acknowledge it first. The high watermark still waits
//	    for the leader's flush. A leader that loses such records never leads in that epoch again (control, C4), so the
//	    divergence check of the next epoch truncates them, unless a follower that has them becomes the leader.
//
// # Locks
//
// Partition.mu guards the core and the waiters. Under it: no I/O, no call into the engine (but Replica.Committed, which stores
// a number), no channel operation that can block. Waiters are told after it is released, on the goroutine that brought the news
// (an engine goroutine, which must not be held up), so a Waiter must not block either.
//
// expected.mu is held over appends of transactional records and markers, before all other locks of an append.
package partition
