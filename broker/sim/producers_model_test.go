package sim

import (
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/streambus/streambus/broker/internal/txn"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// TestProducers holds what the model of a log knows of producers against engine.Log.
func TestProducers(t *testing.T) {
	taken, refused, again := 0, 0, 0
	for seed := range uint64(30) {
		rng := rand.New(rand.NewPCG(seed, 3))
		e, err := engine.Open(t.Context(), engine.Options{FS: disk.NewMem(), Dir: "/d", CommitFileBytes: 256 << 10, CommitFiles: 3, ReserveBytes: -1})
		if err != nil {
			t.Fatal(err)
		}
		l, err := e.OpenLog("t-0", engine.LogOptions{Replicated: true})
		if err != nil {
			t.Fatal(err)
		}
		model, means := &log{}, map[uint64]any{}
		for step := range uint64(200) {
			who := txn.Producer{ID: batch.ProducerID(rng.IntN(2)), Epoch: batch.ProducerEpoch(rng.IntN(3))}
			k := model.producer(means, who.ID)
			if rng.IntN(4) > 0 {
				who.Epoch = max(k.epoch, 0)
			}
			var b batch.Batch
			var meaning any
			var want error
			var there entry
			var twice bool
			if rng.IntN(4) == 0 {
				x := ended{txn.SendMarker{Producer: who, Commit: rng.IntN(2) == 0}, max(k.by, 0) + batch.Epoch(rng.IntN(3)-1), max(0, k.number+rng.Int64N(4)-1)}
				x.by = max(x.by, 0)
				kind := batch.Abort
				if x.Commit {
					kind = batch.Commit
				}
				b, meaning, want = batch.NumberedMarker(kind, who.ID, who.Epoch, int32(x.by), x.number, midnight), x, k.ends(x)
			} else {
				x := sent{who: who, sequence: max(0, k.last+1+[]int{0, 0, 0, 0, 1, -1, -2, -4, -6}[rng.IntN(9)])}
				if who.Epoch != k.epoch && rng.IntN(2) == 0 {
					x.sequence = 0
				}
				add := batch.Builder{ProducerID: who.ID, ProducerEpoch: who.Epoch, BaseSequence: batch.Sequence(x.sequence), Sequenced: true, Transactional: true}
				add.Add(midnight, nil, []byte("x"))
				b, meaning = add.Batch(), x
				there, twice, want = k.takes(x)
			}
			at, err := l.Append(b, 1, nil)
			if !errors.Is(err, want) || err != nil && want == nil || err == nil && (at.Duplicate != twice || twice && at.Base != there.base) {
				t.Fatalf("seed %d, step %d: %+v after %+v: the log says %+v, %v; the model %+v, %t, %v", seed, step, meaning, k, at, err, there, twice, want)
			}
			switch {
			case err != nil:
				refused++
			case twice:
				again++
			default:
				taken++
				if _, err := model.append(1, 1, step); err != nil {
					t.Fatal(err)
				}
				means[step] = meaning
			}
			k = model.producer(means, who.ID)
			if since, open := l.OpenTxn(who.ID); open != k.open || open && since != k.epoch {
				t.Fatalf("seed %d, step %d: a transaction is open: %t, since epoch %d; the model: %t, %d", seed, step, open, since, k.open, k.epoch)
			}
		}
		if err := e.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if taken < 500 || refused < 500 || again < 100 {
		t.Errorf("%d taken, %d refused, %d known again", taken, refused, again)
	}
}
