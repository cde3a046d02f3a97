package partition

import (
	"errors"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// TestNoAppendAfterMarker covers the markers that can arrive between a transaction's verification and its append.
func TestNoAppendAfterMarker(t *testing.T) {
	const id = 7
	for name, c := range map[string]struct {
		open      batch.ProducerEpoch // of an open transaction; -1 for none
		epoch     batch.ProducerEpoch // of the records
		marker    batch.ProducerEpoch // -1 for none
		bumped    bool
		ongoing   bool // no verification is needed
		want      error
		duplicate bool // the marker is not appended
	}{
		"first records":                                {-1, 3, -1, false, false, nil, false},
		"more records":                                 {3, 3, -1, false, true, nil, false},
		"late records, transaction version 1":          {3, 3, 3, false, true, ErrTxnEnded, false},
		"late first records, transaction version 1":    {-1, 3, 3, false, false, ErrTxnEnded, false},
		"late records, transaction version 2":          {3, 3, 4, true, true, ErrTxnEnded, false},
		"next transaction while the previous one ends": {3, 4, 4, true, false, nil, false},
		"duplicate marker during the next transaction": {4, 4, 4, true, true, nil, true},
		"fenced producer":                              {3, 3, 5, true, true, ErrTxnEnded, false},
	} {
		t.Run(name, func(t *testing.T) {
			_, p := open(t, disk.NewMem())
			if c.open >= 0 {
				write(t, p, func(w Waiter) error { _, err := p.Append(txnRecord(id, c.open, 0), nil, w); return err })
			}
			l := (Leader{p}).StartVerification(id, c.epoch)
			defer l.Release()
			if l.Ongoing() != c.ongoing {
				t.Errorf("Ongoing() = %t", l.Ongoing())
			}
			if c.marker >= 0 {
				duplicate, err := (Leader{p}).AppendMarker(id, c.marker, c.bumped, func() error {
					_, err := p.Append(batch.EndTxnMarker(batch.Commit, id, c.marker, 1, time.UnixMilli(1)), nil, nil)
					return err
				})
				if duplicate != c.duplicate || err != nil {
					t.Errorf("AppendMarker() = %t, %v", duplicate, err)
				}
			}
			sequence := batch.Sequence(0)
			if c.open == c.epoch {
				sequence = 1
			}
			_, err := l.Append(txnRecord(id, c.epoch, sequence), nil, nil, AppendOptions{All: true})
			if !errors.Is(err, c.want) {
				t.Errorf("%v, want %v", err, c.want)
			}
			if at, open := p.Log().OpenTxn(id); open != (c.want == nil) || open && at != c.epoch {
				t.Errorf("transaction open afterwards: %t, in epoch %d", open, at)
			}
		})
	}
}

// TestGuardEndsWithLeaderEpoch covers a marker that is replicated from another leader, and so bypasses the guards.
func TestGuardEndsWithLeaderEpoch(t *testing.T) {
	const id = 7
	for name, all := range map[string]bool{"acks=all": true, "acks=1": false} {
		t.Run(name, func(t *testing.T) {
			_, p := open(t, disk.NewMem())
			write(t, p, func(w Waiter) error { _, err := p.Append(txnRecord(id, 3, 0), nil, w); return err })
			l := (Leader{p}).StartVerification(id, 3)
			defer l.Release()
			follows := Role{Leader: 1, Epoch: p.Epoch() + 1, Replicas: []int32{0, 1}, ISR: []int32{0, 1}, MinISR: 1}
			p.SetRole(follows)
			if _, err := l.Append(txnRecord(id, 3, 1), nil, nil, AppendOptions{All: all}); !errors.Is(err, ErrNotLeader) {
				t.Errorf("another broker leads: %v", err)
			}
			marker := batch.EndTxnMarker(batch.Abort, id, 3, 1, time.UnixMilli(1))
			marker.Stamp(1, follows.Epoch)
			if err := (Follower{p}).Receive(follows.Epoch, marker, nil); err != nil {
				t.Fatal(err)
			}
			p.SetRole(Standalone(follows.Epoch + 1))
			if _, err := l.Append(txnRecord(id, 3, 1), nil, nil, AppendOptions{All: all}); !errors.Is(err, ErrTxnEnded) {
				t.Errorf("this broker leads again: %v", err)
			}
			if _, open := p.Log().OpenTxn(id); open {
				t.Error("the append started a hanging transaction")
			}
		})
	}
}

func txnRecord(id batch.ProducerID, epoch batch.ProducerEpoch, sequence batch.Sequence) batch.Batch {
	b := batch.Builder{ProducerID: id, ProducerEpoch: epoch, BaseSequence: sequence, Sequenced: true, Transactional: true}
	b.Add(time.UnixMilli(1), nil, []byte("x"))
	return b.Batch()
}

func write(t *testing.T, p *Partition, f func(Waiter) error) {
	t.Helper()
	done := NewFuture()
	if err := f(done); err != nil {
		t.Fatal(err)
	}
	if err := done.Wait(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// TestLeadershipEnds checks that an ended Leadership rejects appends even though the same broker leads again.
func TestLeadershipEnds(t *testing.T) {
	_, p := open(t, disk.NewMem())
	old, leads := (Leader{p}).Leadership()
	if !leads || old.Ended() || old.AwaitSettled(t.Context()) != nil {
		t.Fatal("the leadership has not started")
	}
	write(t, p, func(w Waiter) error { _, err := old.Append(records(1), nil, w); return err })
	p.SetRole(Standalone(old.Epoch() + 1))
	if _, err := old.Append(records(1), nil, nil); !errors.Is(err, ErrNotLeader) {
		t.Errorf("append: %v", err)
	}
	if err := old.AwaitSettled(t.Context()); !old.Ended() || !errors.Is(err, ErrNotLeader) {
		t.Errorf("settle: %v", err)
	}
	next, _ := (Leader{p}).Leadership()
	write(t, p, func(w Waiter) error { _, err := next.Append(records(1), nil, w); return err })
}

// TestLeadershipSettles checks that a new leader is settled only once its followers have acknowledged its log.
func TestLeadershipSettles(t *testing.T) {
	role := Role{Self: 1, Leader: 1, Epoch: 1, Replicas: []int32{1, 2}, ISR: []int32{1, 2}, MinISR: 1}
	p := openAs(t, role)
	eligible := func(int32, int64) bool { return true }
	write(t, p, func(w Waiter) error { _, err := p.AppendLocal(records(3), nil, w); return err })
	role.Epoch = 2
	p.SetRole(role)
	term, _ := (Leader{p}).Leadership()
	settled := make(chan error, 1)
	go func() { settled <- term.AwaitSettled(t.Context()) }()
	if _, err := (Leader{p}).RecordFetch(Position{Broker: 2, Epoch: 2, LastEpoch: 1, End: 2}, eligible); err != nil {
		t.Fatal(err)
	}
	if (Leader{p}).Settled() {
		t.Error("settled although a record is not replicated")
	}
	if _, err := (Leader{p}).RecordFetch(Position{Broker: 2, Epoch: 2, LastEpoch: 1, End: 3}, eligible); err != nil {
		t.Fatal(err)
	}
	if err := <-settled; err != nil {
		t.Error(err)
	}
}
