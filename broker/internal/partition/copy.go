package partition

import (
	"fmt"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// Copy is a partition as a follower works on it. One goroutine at a time may.
type Copy struct{ *Partition }

// Position is where this copy is, for its leader.
func (c Copy) Position() Position {
	return c.Role().Position(c.log)
}

// check makes sure that what comes is of the leader that is followed. Errors: ErrNotLeader.
func (c Copy) check(epoch batch.Epoch) error {
	if r := c.Role(); r.Epoch != epoch || r.Leads() {
		return fmt.Errorf("%w: it came in epoch %d, by now it is %d", ErrNotLeader, epoch, r.Epoch)
	}
	return nil
}

// Half says that this copy began with nothing, and has not been in sync since; with: it began with the leader that it follows.
func (c Copy) Half() (half, with bool) { return engine.ReplicaOf(c.log).Half(c.Epoch()) }

// Blank says that this copy has nothing, and must Begin before it receives anything; Receive does so, too. One that is in sync need not: it lacks nothing.
func (c Copy) Blank() bool {
	r := c.Role()
	return !r.inSync(r.Self) && engine.ReplicaOf(c.log).Begins(r.Epoch)
}

// Begin has the disk say with which leader this copy begins. It waits for a checkpoint. Errors: ErrNotLeader, those of engine.Replica.Begin.
func (c Copy) Begin(epoch batch.Epoch) error {
	if err := c.check(epoch); err != nil {
		return err
	}
	return engine.ReplicaOf(c.log).Begin(epoch)
}

// Within says that the leader's log begins within the first batch that it sent, as this copy does, which is empty: it is to begin with that batch, and
// Receive waits for a checkpoint.
func (c Copy) Within(run []byte) bool {
	b, err := batch.First(run)
	return err == nil && c.within(b)
}

func (c Copy) within(b batch.Batch) bool {
	here := c.log.EndOffset()
	return b.BaseOffset() < here && b.NextOffset() > here && c.log.StartOffset() == here
}

// Buffer is reference-counted memory that holds received batches.
type Buffer interface {
	engine.Owner
	Retain()
}

// Receive verifies and appends the leader's batches, which came in an epoch. The engine borrows them from run, with one
// reference to buf for each. If buf is nil, the caller must never change run.
// Errors: ErrNotLeader, engine.ErrCorrupt, those of engine.Replica.Receive.
func (c Copy) Receive(epoch batch.Epoch, run []byte, buf Buffer) error {
	if err := c.check(epoch); err != nil {
		return err
	}
	defer c.appended()
	for len(run) > 0 {
		b, err := batch.First(run)
		if err == nil {
			err = b.Check()
		}
		if err != nil {
			return fmt.Errorf("%w: received: %w", engine.ErrCorrupt, err)
		}
		run = run[len(b):]
		if b.LeaderEpoch() > epoch { // a leader that is deposed while it sends has the next one's records where it read, and the logs may part before them
			return fmt.Errorf("%w: in epoch %d it sent records of epoch %d", ErrNotLeader, epoch, b.LeaderEpoch())
		}
		if b.NextOffset() <= c.log.EndOffset() {
			continue // a read begins with the whole batch that holds its offset
		}
		if c.within(b) {
			if err := c.Restart(epoch, b.BaseOffset(), engine.ReplicaOf(c.log).ProducerSnapshot(b.BaseOffset())); err != nil {
				return err
			}
		}
		if c.Blank() {
			if err := c.Begin(epoch); err != nil {
				return err
			}
		}
		if err := c.lend(b, buf); err != nil {
			return err
		}
	}
	return nil
}

// lend appends one batch without copying it.
func (c Copy) lend(b batch.Batch, buf Buffer) error {
	if buf == nil {
		return engine.ReplicaOf(c.log).Receive(b, nil)
	}
	buf.Retain()
	err := engine.ReplicaOf(c.log).Receive(b, buf)
	if err != nil {
		buf.Release()
	}
	return err
}

// appended reports the log's end to the core.
func (c Copy) appended() {
	end := c.log.EndOffset()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.core.Step(Appended{end})
}

// Told takes in how far the leader has committed.
func (c Copy) Told(epoch batch.Epoch, high batch.Offset) {
	if c.check(epoch) == nil {
		c.step(Told{high}, nil)
	}
}

// Begins takes in where the leader's log begins: what it has let go goes here, too, as far as there is any.
func (c Copy) Begins(epoch batch.Epoch, at batch.Offset) {
	if at > c.log.StartOffset() && at <= c.log.FlushedEnd() && c.check(epoch) == nil {
		_ = engine.ReplicaOf(c.log).Trim(at) // said again with the next answer
	}
}

// Diverged cuts off what the leader has not: it says where the epoch ends there that is the largest up to the last one here.
func (c Copy) Diverged(epoch batch.Epoch, d Diverged) error {
	if err := c.check(epoch); err != nil {
		return err
	}
	if err := c.log.Cut(d.Cut(c.log)); err != nil {
		return err
	}
	c.step(Cut{c.log.EndOffset()}, nil)
	return nil
}

// Restart has the copy begin anew at an offset, where the leader's log begins: what is there is older, or went another way.
// producers is the leader's producer state below that offset (engine.Replica.ProducerSnapshot); nil: none is known.
func (c Copy) Restart(epoch batch.Epoch, at batch.Offset, producers []byte) error {
	if err := c.check(epoch); err != nil {
		return err
	}
	if err := engine.ReplicaOf(c.log).RestartWith(at, producers); err != nil {
		return err
	}
	c.step(Restarted{at}, nil)
	return nil
}

// AwaitFlush has r woken when this disk holds all below an offset; false: it does already.
func (c Copy) AwaitFlush(r *Reader, end batch.Offset) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil || c.core.flushed >= end {
		return false
	}
	c.waiters.followers[r] = end - 1
	return true
}
