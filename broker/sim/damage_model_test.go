package sim

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

// TestDamageModel checks that the engine keeps what the model of a damaged log assumes. A read never returns a changed
// batch, but quarantines it, or else the log does not open. A patch with an intact copy restores it.
func TestDamageModel(t *testing.T) {
	patched := 0
	for i := range uint64(testenv.Size(20, 500)) {
		seed := testenv.Seed(0) + i
		w := &twin{rng: rand.New(rand.NewPCG(seed, 4)), mem: disk.NewMem()}
		opened, err := w.damageAndPatch()
		if err := errors.Join(err, w.engine.Close()); err != nil {
			t.Fatalf("violation of the model: seed %d: %v", seed, err)
		}
		if opened {
			patched++
		}
	}
	if patched < 10 {
		t.Errorf("only %d damaged logs opened", patched)
	}
}

// damageAndPatch writes a log, flips a bit while the engine is closed, and then reads and repairs the log.
func (w *twin) damageAndPatch() (opened bool, err error) {
	if err := w.open(); err != nil {
		return false, err
	}
	var want []batch.Batch
	for range 100 {
		b := w.newBatch(1 + w.rng.IntN(3))
		b.Stamp(w.log.EndOffset(), 1)
		want = append(want, slices.Clone(b))
		if err := w.log.Receive(b, nil); err != nil {
			return false, err
		}
	}
	if err := errors.Join(w.flush(), w.engine.Close(), w.flipBit()); err != nil {
		return false, err
	}
	if err := w.open(); errors.Is(err, engine.ErrCorrupt) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	if refused, err := w.readEach(want); err != nil || refused == 0 || len(w.log.Corruptions()) == 0 {
		return true, fmt.Errorf("%d reads were refused, and %v is quarantined: %w", refused, w.log.Corruptions(), err)
	}
	_, err = w.log.Repair(func(from, end batch.Offset) (out []byte) {
		for _, b := range want {
			if b.NextOffset() > from && b.NextOffset() <= end {
				out = append(out, b...)
			}
		}
		return out
	})
	if refused, readErr := w.readEach(want); err != nil || readErr != nil || refused > 0 {
		return true, fmt.Errorf("after the patch, %d reads were refused: %w", refused, errors.Join(err, readErr))
	}
	return true, nil
}

// flipBit damages a random segment.
func (w *twin) flipBit() error {
	files, err := w.mem.ReadDir("/d/t-0")
	if err != nil {
		return err
	}
	files = slices.DeleteFunc(files, func(f disk.Entry) bool { return !strings.HasSuffix(f.Name, ".log") })
	name := "/d/t-0/" + files[w.rng.IntN(len(files)-1)].Name // the last one may be empty
	content, err := disk.ReadFile(w.mem, name, 1<<20)
	if err != nil {
		return err
	}
	content[w.rng.IntN(len(content))] ^= 1 << w.rng.IntN(8)
	return disk.ReplaceFile(w.mem, name, content)
}

// readEach reads each batch, and counts those that the engine refuses as corrupt.
func (w *twin) readEach(want []batch.Batch) (refused int, err error) {
	for _, b := range want {
		var got []byte
		span, err := w.log.Read(b.BaseOffset(), b.NextOffset(), len(b))
		if err == nil {
			got, err = span.AppendTo(nil)
			span.Release()
		}
		if errors.Is(err, engine.ErrCorrupt) {
			refused++
		} else if err != nil || !bytes.Equal(got, b) {
			return refused, fmt.Errorf("the batch at offset %d is served as %x, not %x: %v", b.BaseOffset(), got, b, err)
		}
	}
	return refused, nil
}
