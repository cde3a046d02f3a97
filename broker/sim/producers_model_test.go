package sim

import (
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/streambus/streambus/broker/internal/coordination/txn"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// TestProducers compares the model's producer state with engine.Log.
func TestProducers(t *testing.T) {
	accepted, rejected, duplicates := 0, 0, 0
	for seed := range uint64(30) {
		rng := rand.New(rand.NewPCG(seed, 3))
		e, err := engine.Open(t.Context(), engine.Options{FS: disk.NewMem(), Dir: "/d", CommitFileBytes: 256 << 10,
			CommitFiles: 3, ReserveBytes: -1})
		if err != nil {
			t.Fatal(err)
		}
		l, err := e.OpenLog("t-0", engine.LogOptions{Replicated: true})
		if err != nil {
			t.Fatal(err)
		}
		model, payloads := &log{}, map[uint64]any{}
		for step := range uint64(200) {
			producer := txn.Producer{ID: batch.ProducerID(rng.IntN(2)), Epoch: batch.ProducerEpoch(rng.IntN(3))}
			k := model.producer(payloads, producer.ID)
			if rng.IntN(4) > 0 {
				producer.Epoch = max(k.epoch, 0)
			}
			var b batch.Batch
			var meaning any
			var want error
			var original entry
			var duplicate bool
			if rng.IntN(4) == 0 {
				x := marker{txn.SendMarker{Producer: producer, Commit: rng.IntN(2) == 0},
					max(k.coordinatorEpoch, 0) + batch.Epoch(rng.IntN(3)-1), max(0, k.number+rng.Int64N(4)-1)}
				x.coordinatorEpoch = max(x.coordinatorEpoch, 0)
				kind := batch.Abort
				if x.Commit {
					kind = batch.Commit
				}
				b, meaning, want = batch.NumberedMarker(kind, producer.ID, producer.Epoch, int32(x.coordinatorEpoch),
					x.number, startTime), x, k.checkMarker(x)
			} else {
				x := txnData{producer: producer, sequence: max(0, k.last+1+[]int{0, 0, 0, 0, 1, -1, -2, -4, -6}[rng.IntN(9)])}
				if producer.Epoch != k.epoch && rng.IntN(2) == 0 {
					x.sequence = 0
				}
				add := batch.Builder{ProducerID: producer.ID, ProducerEpoch: producer.Epoch,
					BaseSequence: batch.Sequence(x.sequence), Sequenced: true, Transactional: true}
				add.Add(startTime, nil, []byte("x"))
				b, meaning = add.Batch(), x
				original, duplicate, want = k.checkRecord(x)
			}
			at, err := l.Append(b, 1, nil)
			if !errors.Is(err, want) || err != nil && want == nil ||
				err == nil && (at.Duplicate != duplicate || duplicate && at.Base != original.base) {
				t.Fatalf("violation of the model: seed %d, step %d: %+v after %+v: the log says %+v, %v; the model %+v, %t, %v", seed, step,
					meaning, k, at, err, original, duplicate, want)
			}
			switch {
			case err != nil:
				rejected++
			case duplicate:
				duplicates++
			default:
				accepted++
				if _, err := model.append(1, 1, step); err != nil {
					t.Fatal(err)
				}
				payloads[step] = meaning
			}
			k = model.producer(payloads, producer.ID)
			if since, open := l.OpenTxn(producer.ID); open != k.open || open && since != k.epoch {
				t.Fatalf("seed %d, step %d: open transaction: %t in epoch %d; the model: %t, %d", seed, step, open, since, k.open, k.epoch)
			}
		}
		if err := e.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if accepted < 500 || rejected < 500 || duplicates < 100 {
		t.Errorf("too few cases: %d accepted, %d rejected, %d duplicates", accepted, rejected, duplicates)
	}
}
