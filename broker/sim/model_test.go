package sim

import (
	"context"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

var (
	modelSeed = flag.Uint64("model.seed", 0, "compare the log model with the engine for this seed only")
	modelFlag = flag.Int("model.histories", testenv.Size(20, 50),
		"number of random histories in which to compare the log model with the engine")
)

// twin is an engine log and the model that must match it.
type twin struct {
	rng    *rand.Rand
	mem    *disk.Mem
	engine *engine.Engine
	log    *engine.Log
	model  log
	epoch  batch.Epoch
	values uint64
	lastOp string // the last operation
}

func (w *twin) open() (err error) {
	w.engine, err = engine.Open(context.Background(), engine.Options{FS: w.mem, Dir: "/d", CommitFileBytes: 256 << 10,
		CommitFiles: 3, ReserveBytes: -1, CacheBytes: 1 << 20})
	if err != nil {
		return err
	}
	w.log, err = w.engine.OpenLog("t-0", engine.LogOptions{SegmentBytes: 2000, IndexIntervalBytes: 300, Replicated: true})
	return err
}

// newBatch builds a batch that encodes the next value.
func (w *twin) newBatch(records int) batch.Batch {
	var b batch.Builder
	w.values++
	for range records {
		b.Add(startTime, nil, binary.BigEndian.AppendUint64(nil, w.values))
	}
	return b.Batch()
}

// flush waits until the log is flushed, and updates the model.
func (w *twin) flush() error {
	for until := time.Now().Add(time.Minute); w.log.FlushedEnd() < w.log.EndOffset(); time.Sleep(50 * time.Microsecond) {
		if time.Now().After(until) {
			return errors.New("timed out waiting for a flush")
		}
	}
	w.model.flushed = w.model.end
	return nil
}

// step applies a random operation to both.
func (w *twin) step() error {
	n, replica := 1+w.rng.IntN(4), w.log
	upTo := func(lo, hi batch.Offset) batch.Offset { return lo + batch.Offset(w.rng.Int64N(int64(hi-lo)+1)) }
	switch x := w.rng.IntN(100); {
	case x < 40:
		epoch := w.epoch + batch.Epoch(w.rng.IntN(8)/7)
		w.lastOp = fmt.Sprintf("append %d in epoch %d", n, epoch)
		_, err := w.log.Append(w.newBatch(n), epoch, nil)
		_, same := w.model.append(epoch, n, w.values)
		if errors.Is(err, engine.ErrFencedLeader) && same != nil {
			return nil
		}
		w.epoch = epoch
		return errors.Join(err, same)
	case x < 60:
		w.epoch += batch.Epoch(w.rng.IntN(3) / 2)
		at := w.model.end + batch.Offset(max(0, w.rng.IntN(6)-4)) // the leader may have compacted the gap away
		if w.rng.IntN(10) == 0 {
			at -= 1
		}
		w.lastOp = fmt.Sprintf("receive %d at %d in epoch %d", n, at, w.epoch)
		b := w.newBatch(n)
		b.Stamp(max(at, 0), w.epoch)
		err, same := replica.Receive(b, nil), w.model.receive(entry{base: b.BaseOffset(), next: b.NextOffset(), epoch: w.epoch, value: w.values})
		if errors.Is(err, engine.ErrOffsetOutOfRange) && same != nil {
			return nil
		}
		return errors.Join(err, same)
	case x < 70:
		if err := w.flush(); err != nil {
			return err
		}
		to := upTo(w.model.start, w.model.end)
		w.lastOp = fmt.Sprintf("truncate to %d", to)
		w.model.truncate(to)
		return w.log.Truncate(to)
	case x < 78:
		if err := w.flush(); err != nil {
			return err
		}
		to := upTo(w.model.start, w.model.end)
		w.lastOp = fmt.Sprintf("trim to %d", to)
		w.model.trim(to)
		replica.SetHighWatermark(w.model.end)
		return w.log.Trim(to)
	case x < 82:
		at := upTo(0, w.model.end+10)
		w.lastOp = fmt.Sprintf("restart at %d", at)
		w.model.restart(at)
		return replica.Restart(at)
	case x < 88:
		w.epoch += batch.Epoch(w.rng.IntN(2))
		w.lastOp = fmt.Sprintf("fence %d", w.epoch)
		w.model.fence = max(w.model.fence, w.epoch)
		replica.Fence(w.epoch)
		return nil
	default:
		return w.crash()
	}
}

// crash cuts the power. The model keeps as many unflushed batches as the engine recovered.
func (w *twin) crash() error {
	w.model.flushed = max(w.model.flushed, w.log.FlushedEnd())
	w.mem = w.mem.Crash(w.rng, w.rng.Float64())
	if err := errors.Join(w.engine.Close(), w.open()); err != nil {
		return err
	}
	end, more := w.log.EndOffset(), 0
	for _, e := range w.model.entries[w.model.find(w.model.flushed):] {
		if e.next <= end {
			more++
		}
	}
	w.lastOp = fmt.Sprintf("power cut: %d of %d flushed, %d recovered", w.model.flushed, w.model.end, end)
	w.model.crash(more)
	return nil
}

// compare compares all observable state.
func (w *twin) compare() error {
	if err := w.flush(); err != nil {
		return err
	}
	var a, b partition.History = w.log, &w.model
	if a.StartOffset() != b.StartOffset() || a.FlushedEnd() != b.FlushedEnd() || a.EndOffset() != b.EndOffset() {
		return fmt.Errorf("the log has [%d, %d, %d), the model [%d, %d, %d)", a.StartOffset(), a.FlushedEnd(),
			a.EndOffset(), b.StartOffset(), b.FlushedEnd(), b.EndOffset())
	}
	oldest := w.epoch + 3 // for epochs without records, the result depends on which segments remain
	if len(w.model.entries) > 0 {
		oldest = w.model.entries[0].epoch
	}
	for e := oldest; e <= w.epoch+2; e++ {
		e1, end1, ok1 := a.EpochEnd(e)
		if e2, end2, ok2 := b.EpochEnd(e); e1 != e2 || end1 != end2 || ok1 != ok2 {
			return fmt.Errorf("epoch %d: the log says that %d ends at %d, the model %d at %d (%v)", e, e1, end1, e2, end2, w.model.epochs)
		}
	}
	var got []entry
	for at, end := w.model.start, w.model.end; at < end; {
		span, err := w.log.Read(at, end, 1<<20)
		if err != nil {
			return err
		}
		run, err := span.AppendTo(nil)
		next := span.Next()
		span.Release()
		if err != nil || next <= at {
			return fmt.Errorf("read at %d of %d: %v", at, end, err)
		}
		for at = next; len(run) > 0; {
			b, err := batch.First(run)
			if err != nil {
				return err
			}
			run = run[len(b):]
			e := entry{base: b.BaseOffset(), next: b.NextOffset(), epoch: b.LeaderEpoch()}
			b.Each(func(r batch.Record) bool { e.value = binary.BigEndian.Uint64(r.Value); return false })
			got = append(got, e)
		}
	}
	if want := w.model.read(w.model.start, w.model.end, 1<<30); !slices.Equal(got, want) {
		return fmt.Errorf("the log has %v, the model %v", got, want)
	}
	return nil
}

// TestModel compares the log model with the engine in random histories with power cuts. Without it, the simulator's
// results would hold only for the model.
func TestModel(t *testing.T) {
	first, n := testenv.Seed(0), *modelFlag
	if *modelSeed != 0 {
		first, n = *modelSeed, 1
	}
	for i := range uint64(n) {
		w := &twin{rng: rand.New(rand.NewPCG(first+i, 2)), mem: disk.NewMem()}
		var result []string
		err := w.open()
		for step := 0; step < 60 && err == nil; step++ {
			err = w.step()
			result = append(result, w.lastOp)
			if err == nil && w.rng.IntN(2) == 0 {
				err = w.compare()
			}
		}
		if err := errors.Join(err, w.engine.Close()); err != nil {
			t.Fatalf("%v\nafter %q\nrepeat: go test ./broker/sim -count=1 -run '^TestModel$' -model.seed=%d", err, result, first+i)
		}
	}
}
