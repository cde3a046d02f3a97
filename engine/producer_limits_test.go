package engine

import (
	"errors"
	"math/rand/v2"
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
	must(t, ReplicaOf(follower).Receive(received, nil))
	if used := e.Control().ProducerPool().Used; used != 11 {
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
				replicaOf(l).SetCatchingUp(x.catchingUp)
				for id := range batch.ProducerID(8) {
					builder := batch.Builder{ProducerID: id, Sequenced: true}
					builder.Add(time.Now().Add(-x.age), nil, []byte("v"))
					b := builder.Batch()
					b.Stamp(batch.Offset(id), 3)
					must(t, replicaOf(l).Receive(b, nil))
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
					must(t, replicaOf(l).ReceiveAsLeader(epoch, b, nil))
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
			e.Control().ReclaimProducers(step.keep)
			synctest.Wait()
			if got := e.Control().ProducerPool().Used; got != step.want {
				t.Errorf("keeping %d leaves %d producers, want %d", step.keep, got, step.want)
			}
			wantDuplicate(t, l, producedBy(batch.ProducerID(30-step.want), 0, false))
		}
	})
}
