package engine

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/producer"
	"github.com/streambus/streambus/tools/testenv"
)

// flood appends a batch for each of n new producers, until one is refused, and returns the next ID.
func flood(t *testing.T, l *Log, id batch.ProducerID, n int) (next batch.ProducerID, refused bool) {
	t.Helper()
	for range n {
		if _, err := l.Append(producedBy(id, 0, false), 3, nil); errors.Is(err, ErrTooManyProducers) {
			return id, true
		} else if err != nil {
			t.Fatal(err)
		}
		id++
	}
	return id, false
}

func wantDuplicate(t *testing.T, l *Log, b batch.Batch) {
	t.Helper()
	if at, err := l.Append(b, 3, nil); err != nil || !at.Duplicate {
		t.Fatalf("the retry of producer %d: %+v, %v", b.ProducerID(), at, err)
	}
}

// A flood that lasts fills the log's table. Each recent producer, and each open transaction, survives its evictions and a
// rebuild from the batches.
func TestIdempotenceSurvivesNewProducers(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipSlowRace(t)
	fs, w := disk.NewMem(), newWatcher()
	o := smallOptions(fs, "/d")
	o.CommitFileBytes = 16 << 20
	e := mustOpen(t, o)
	l := mustLog(t, e, "t-0", LogOptions{Observer: w})
	appendAll(t, l, w, producedBy(1, 0, true))
	recent, refused := flood(t, l, 2, producer.MaxProducers)
	if !refused || recent < maxRecentProducers {
		t.Fatalf("%d producers are accepted", recent)
	}
	wantDuplicate(t, l, producedBy(2, 0, false))
	appendAll(t, l, w, producedBy(3, 1, false), makeBatch("not idempotent", 1, 0),
		batch.EndTxnMarker(batch.Abort, 1<<40, 0, 0, time.Now()))

	e.producers.setClock(MinProducerExpiration + time.Minute) // before the housekeeper has noticed
	next, refused := flood(t, l, recent, producer.MaxProducers)
	if !refused || next-recent < maxRecentProducers {
		t.Fatalf("%d more producers are accepted", next-recent)
	}
	must(t, w.Wait(l.EndOffset()))
	o.FS = fs.Crash(rand.New(rand.NewPCG(1, 2)), 0)
	for _, l := range []*Log{l, mustLog(t, mustOpen(t, o), "t-0", LogOptions{})} {
		wantDuplicate(t, l, producedBy(1, 0, true))
		wantDuplicate(t, l, producedBy(recent, 0, false))
	}
}

// The engine's limit refuses a leader's new producers, and never a follower's.
func TestProducerLimitOfAllLogs(t *testing.T) {
	o := smallOptions(disk.NewMem(), "/d")
	o.MaxProducers = 8
	e := mustOpen(t, o)
	a, b, follower := mustLog(t, e, "a-0", LogOptions{}), mustLog(t, e, "b-0", LogOptions{}), mustLog(t, e, "c-0", LogOptions{})
	flood(t, a, 0, 6)
	if next, refused := flood(t, b, 0, 6); !refused || next != 4 {
		t.Fatalf("6 and %d producers are accepted", next)
	}
	wantDuplicate(t, a, producedBy(0, 0, false))
	received := producedBy(9, 0, false)
	received.Stamp(0, 3)
	must(t, follower.Receive(received, nil))
	if used := e.ProducerPool().Used; used != 11 {
		t.Errorf("%d producers are counted", used)
	}
}

// Old producers give way long before the next retention check.
func TestNewProducerWakesTheHousekeeper(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := smallOptions(disk.NewMem(), "/d")
		o.MaxProducers = 8
		l := mustLog(t, mustOpen(t, o), "t-0", LogOptions{})
		next, _ := flood(t, l, 0, 20)
		time.Sleep(MinProducerExpiration + time.Minute)
		flood(t, l, next, 1)
		synctest.Wait()
		if _, refused := flood(t, l, next+1, 7); refused {
			t.Error("idle producers keep new ones out")
		}
	})
}

// A follower that becomes the leader knows every producer that it has copied. They give way to new ones only if both
// the replica's lag and their timestamps show that they are old.
func TestCopiedProducersGiveWayOnlyIfOld(t *testing.T) {
	testenv.SkipSlowRace(t)
	for name, x := range map[string]struct {
		catchingUp      bool
		age, expiration time.Duration
		giveWay         bool
	}{
		"old batches":                 {true, 72 * time.Hour, 24 * time.Hour, true},
		"recent batches":              {true, time.Minute, 24 * time.Hour, false},
		"old timestamps in the ISR":   {false, 72 * time.Hour, 24 * time.Hour, false},
		"a short producer expiration": {true, 72 * time.Hour, 3 * time.Minute, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := smallOptions(disk.NewMem(), "/d")
				o.MaxProducers, o.ProducerExpiration, o.TidyInterval = 8, x.expiration, time.Second
				l := mustLog(t, mustOpen(t, o), "t-0", LogOptions{})
				l.SetCatchingUp(x.catchingUp)
				for id := range batch.ProducerID(8) {
					builder := batch.Builder{ProducerID: id, Sequenced: true}
					builder.Add(time.Now().Add(-x.age), nil, []byte("v"))
					b := builder.Batch()
					b.Stamp(batch.Offset(id), 3)
					must(t, l.Receive(b, nil))
				}
				time.Sleep(2 * time.Minute)
				wantDuplicate(t, l, producedBy(0, 0, false))
				next, _ := flood(t, l, 8, 2)
				time.Sleep(2 * time.Second)
				if _, refused := flood(t, l, next, 6); refused == x.giveWay {
					t.Errorf("new producers are refused: %t", refused)
				}
			})
		})
	}
}

// The producers of old mirrored batches give way to new ones after a cutover, on the leader and in the ISR.
func TestMirroredProducersGiveWayOnlyIfOld(t *testing.T) {
	for _, epoch := range []batch.Epoch{0, followerEpoch} {
		for age, giveWay := range map[time.Duration]bool{time.Hour: true, time.Minute: false} {
			synctest.Test(t, func(t *testing.T) {
				o := smallOptions(disk.NewMem(), "/d")
				o.MaxProducers, o.TidyInterval = 8, time.Second
				l := mustLog(t, mustOpen(t, o), "t-0", LogOptions{})
				time.Sleep(time.Minute)
				for id := range batch.ProducerID(10) {
					builder := batch.Builder{ProducerID: id, Sequenced: true}
					builder.Add(time.Now().Add(-age), nil, []byte("v"))
					b := builder.Batch()
					b.Stamp(batch.Offset(id), 0)
					b.Adopt(0)
					must(t, l.ReceiveAsLeader(epoch, b, nil))
				}
				time.Sleep(3 * time.Second)
				if _, refused := flood(t, l, 100, 6); refused == giveWay {
					t.Errorf("after batches that are %v old, new producers are refused: %t", age, refused)
				}
			})
		}
	}
}

// ReclaimProducers expires the longest idle producers first, and never one that may still retry.
func TestReclaimProducers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := mustOpen(t, smallOptions(disk.NewMem(), "/d"))
		l := mustLog(t, e, "t-0", LogOptions{})
		flood(t, l, 0, 10)
		time.Sleep(4 * MinProducerExpiration)
		flood(t, l, 10, 10)
		time.Sleep(MinProducerExpiration)
		flood(t, l, 20, 10)
		time.Sleep(MinProducerExpiration / 2)
		for _, step := range []struct{ keep, want int64 }{{30, 30}, {25, 20}, {1, 10}} {
			time.Sleep(crowdedExpiryInterval)
			e.ReclaimProducers(step.keep)
			synctest.Wait()
			if got := e.ProducerPool().Used; got != step.want {
				t.Errorf("keeping %d leaves %d producers, want %d", step.keep, got, step.want)
			}
			wantDuplicate(t, l, producedBy(batch.ProducerID(30-step.want), 0, false))
		}
	})
}

// leaderSnapshot is the producer state of a log in which producer 7 wrote the offsets [0, 2) and [2, 4).
func leaderSnapshot(t *testing.T) []byte {
	w := newWatcher()
	l := mustLog(t, mustOpen(t, smallOptions(disk.NewMem(), "/d")), "t-0", LogOptions{Observer: w})
	appendAll(t, l, w, idempotent(7, 0, 0, 2), idempotent(7, 0, 2, 2), idempotent(8, 0, 0, 1))
	must(t, l.Trim(4))
	return l.ProducerSnapshot(4)
}

// TestRestartTakesOverProducers cuts the power at each operation of a restart. A log that starts at the leader's start
// offset afterwards recognizes a retry of a batch that it never had.
func TestRestartTakesOverProducers(t *testing.T) {
	testenv.SkipSlowRace(t)
	snapshot := leaderSnapshot(t)
	for _, old := range []batch.Offset{0, 4, 10} { // where the follower's log started: below, at and above the leader's
		for n, done := int64(0), false; !done; n++ {
			mem, cut := disk.NewMem(), &cutter{}
			cut.left.Store(never64)
			e := mustOpen(t, crashOptions(disk.Inject(mem, cut.rule)))
			l := mustLog(t, e, "t-0", replicated())
			must(t, l.Restart(old))
			must(t, received(old)(e, l))
			cut.left.Store(n)
			err := l.RestartWith(4, snapshot)
			done = !cut.off.Swap(true)
			_ = e.Close()
			e = mustOpen(t, crashOptions(mem.Crash(rand.New(rand.NewPCG(uint64(n), 1)), 0.5)))
			l = mustLog(t, e, "t-0", replicated())
			if restarted := l.StartOffset() == 4 && l.EndOffset() == 4; restarted {
				for seq := batch.Sequence(0); seq < 4; seq += 2 {
					if at, err := l.Append(idempotent(7, 0, seq, 2), 2, nil); err != nil || !at.Duplicate || at.Base != batch.Offset(seq) {
						t.Fatalf("old start %d, operation %d: the retry of sequence %d gives %+v, %v", old, n, seq, at, err)
					}
				}
			} else if err == nil {
				t.Fatalf("old start %d, operation %d: the restart was lost", old, n)
			}
			_ = e.Close()
		}
	}
}

func TestRestartRefusesAMalformedSnapshot(t *testing.T) {
	snapshot := leaderSnapshot(t)
	l := mustLog(t, mustOpen(t, smallOptions(disk.NewMem(), "/d")), "t-0", replicated())
	for _, bad := range [][]byte{snapshot[:len(snapshot)-1], append(snapshot, 0)} {
		if err := l.RestartWith(4, bad); !errors.Is(err, ErrCorrupt) || l.StartOffset() != 0 {
			t.Errorf("%v, and the log starts at %d", err, l.StartOffset())
		}
	}
}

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
	s.l.SetHighWatermark(s.high)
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
