package engine

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

// sentBatch is a batch that was acknowledged, or would have been.
type sentBatch struct {
	first batch.Sequence
	n     int
	base  batch.Offset
}

// retryingLog is a log whose producers never get a response, so each may retry its last batches.
type retryingLog struct {
	txnHistory
	sent  [3][]sentBatch // of each producer
	heard [3]int         // how many of them were acknowledged; a client has five in flight
	high  batch.Offset
}

// TestRetriesAreRecognized runs random histories of one log. A retried batch must be recognized, whatever has happened
// to the log and its records.
func TestRetriesAreRecognized(t *testing.T) {
	testenv.SkipSlowRace(t)
	histories(t, func(rng *rand.Rand, told *strings.Builder) error {
		s := &retryingLog{txnHistory: txnHistory{rng: rng, told: told, mem: disk.NewMem(), compact: rng.IntN(2) == 0}}
		err := s.open()
		for range 20 + rng.IntN(60) {
			if err == nil {
				err = s.step()
			}
		}
		if s.e != nil {
			err = errors.Join(err, s.e.Close())
		}
		return err
	})
}

func (s *retryingLog) step() error {
	ReplicaOf(s.l).SetHighWatermark(s.high)
	switch n := s.rng.IntN(100); {
	case n < 50:
		return s.send()
	case n < 70:
		return s.retry()
	case n < 75:
		return s.cut()
	case n < 80:
		for _, x := range s.sent[s.rng.IntN(len(s.sent))] {
			if x.base >= s.high && s.rng.IntN(2) == 0 {
				s.high = x.base
			}
		}
		s.run("committed up to %d", s.high)
		return nil
	case n < 84:
		if s.rng.IntN(2) == 0 {
			s.high = s.l.FlushedEnd()
		}
		s.run("trim to %d", s.high)
		return s.l.Trim(s.high)
	case n < 87 && s.compact:
		s.run("compact")
		c, _ := s.l.locks.lockMaintenance()
		defer c.unlock()
		c.seal()
		return c.compact(&compaction{mapBytes: c.l.e.o.CleanerBytes})
	case n < 89:
		s.run("checkpoint")
		return s.e.checkpoints.await()
	case n < 93:
		s.run("restart")
		err := s.e.Close()
		s.e = nil
		return errors.Join(err, s.open())
	}
	return s.crash()
}

func (s *retryingLog) send() error {
	id := s.rng.IntN(len(s.sent))
	x := sentBatch{n: 1 + s.rng.IntN(3)}
	if n := len(s.sent[id]); n > 0 {
		x.first = s.sent[id][n-1].first.Add(int32(s.sent[id][n-1].n))
	}
	at, err := s.l.Append(s.batch(id, x), 1, nil)
	s.run("producer %d sends %+v: %+v, %v", id, x, at, err)
	if err != nil || at.Duplicate {
		return fmt.Errorf("producer %d sends %+v: %+v, %v", id, x, at, err)
	}
	x.base = at.Base
	s.sent[id] = append(s.sent[id], x)
	s.heard[id] = max(s.heard[id], len(s.sent[id])-5)
	return s.w.Wait(at.Last + 1)
}

func (s *retryingLog) batch(id int, x sentBatch) batch.Batch {
	b := batch.Builder{ProducerID: batch.ProducerID(id), BaseSequence: x.first, Sequenced: true}
	for range x.n {
		b.Add(time.UnixMilli(1000), []byte("k"), []byte(strings.Repeat("v", 100)))
	}
	return b.Batch()
}

// retry resends one of the last batches.
func (s *retryingLog) retry() error {
	id := s.rng.IntN(len(s.sent))
	open := s.sent[id][min(s.heard[id], len(s.sent[id])):]
	if len(open) == 0 {
		return nil
	}
	i := s.rng.IntN(len(open))
	x := open[i]
	at, err := s.l.Append(s.batch(id, x), 1, nil)
	// compaction keeps only each producer's last batch, so a restart may know no others
	if s.compact && i < len(open)-1 && errors.Is(err, ErrOutOfOrderSequence) {
		return nil
	}
	if err != nil || !at.Duplicate || at.Base != x.base {
		return fmt.Errorf("producer %d sends %+v again: %+v, %v", id, x, at, err)
	}
	return nil
}

func (s *retryingLog) cut() error {
	to := max(s.high, s.l.EndOffset()-batch.Offset(s.rng.IntN(10)))
	s.run("truncate at %d", to)
	if err := s.l.Truncate(to); err != nil {
		return err
	}
	to = s.l.EndOffset()
	s.w.Reset(to)
	for id, all := range s.sent {
		for len(all) > 0 && all[len(all)-1].base >= to {
			all = all[:len(all)-1]
		}
		s.sent[id] = all
	}
	return nil
}
