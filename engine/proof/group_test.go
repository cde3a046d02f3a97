package proof

import (
	"context"
	"errors"
	"fmt"
	"path"
	"sync/atomic"
	"testing"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/proof/victim"
	"github.com/streambus/streambus/tools/testenv"
)

// survival says which parts of a write survive a power cut.
type survival struct{ front, back bool }

var survivals = []survival{{true, true}, {}, {front: true}, {back: true}}

// groupCut is a power cut during one group commit. The group has a large batch for each of two logs, which is written
// to its segment, and a smaller one for a third log, which is written to the frame.
type groupCut struct {
	io        string
	survivals [3]survival // of the two segment writes and of the frame
}

const placedFrom = 20_000

var groupSizes = map[string]int{"t-0": 30_000, "t-1": 30_000, "t-2": 12_000}

// everySubset calls play for both write paths and every combination of the first n survivals.
func everySubset(t *testing.T, n int, play func(groupCut) error) {
	for _, io := range []string{"auto", "buffered"} {
		for i := range n * n * n {
			c := groupCut{io, [3]survival{survivals[i%n], survivals[i/n%n], survivals[i/n/n]}}
			if err := play(c); err != nil {
				t.Fatalf("%+v: %v", c, err)
			}
		}
	}
}

// TestGroupCutAtEverySubset checks which batches of a group survive a power cut, and that acknowledged data is unharmed.
func TestGroupCutAtEverySubset(t *testing.T) {
	testenv.Slow(t)
	everySubset(t, len(survivals), func(c groupCut) error {
		mem := disk.NewMem()
		return c.play(mem, "/d", func() (disk.FS, error) { return mem.Crash(newRand(1, 1), 0), nil })
	})
}

// play writes three groups and cuts the power during the last. cut returns the disk as it is after the power returns.
func (c groupCut) play(fs disk.FS, dir string, cut func() (disk.FS, error)) error {
	model := newLedger()
	if err := c.write(fs, dir, model); err != nil {
		return err
	}
	fs, err := cut()
	if err != nil {
		return err
	}
	e, err := openAsPlanned(victim.Options(fs, dir))
	if err != nil {
		return err
	}
	for i, name := range []string{"t-0", "t-1", "t-2"} {
		// An intact frame decides for the whole group. Without it, each complete placed batch survives.
		want, whole := 2, survivals[0]
		if c.survivals == [3]survival{whole, whole, whole} || (c.survivals[2] != whole && c.survivals[i] == whole) {
			want = 3
		}
		var found map[batch.Offset]victim.ID
		l, lerr := e.OpenLog(name, engine.LogOptions{})
		if lerr == nil {
			found, lerr = readAll(l)
		}
		if lerr != nil || len(found) != want {
			err = errors.Join(err, fmt.Errorf("%s has %d batches, want %d", name, len(found), want), lerr)
		}
	}
	return errors.Join(err, e.Close(), model.check(fs, dir))
}

func (c groupCut) write(fs disk.FS, dir string, model *ledger) error {
	var doomed, off atomic.Bool
	var writes atomic.Int32
	o := victim.Options(victim.Around(fs, func(call *victim.Call, do func() error) error {
		switch {
		case call.Op == "close":
		case off.Load():
			return errPowerCut
		case !doomed.Load(), isFill(call):
		case call.Op == "write" && (isCommit(call.Name) || path.Ext(call.Name) == ".log" &&
			groupSizes[path.Base(path.Dir(call.Name))] > placedFrom):
			n := writes.Add(1)
			defer off.Store(isCommit(call.Name)) // the frame is the last write of a group
			return c.survivals[n-1].apply(call)
		}
		return do()
	}), dir)
	o.IO, o.WriteOnceBytes, o.GroupBytes, o.CommitFileBytes, o.LargeCacheBytes = c.io, placedFrom, 1<<20, 512<<10, 1<<20
	e, err := engine.Open(context.Background(), o)
	if err != nil {
		return err
	}
	defer func() { _ = e.Close() }() // the power is off by then

	// The committer waits in this log's observer while a round is queued, so that the round forms one group.
	entered, resume := make(chan struct{}), make(chan struct{})
	gate, err := e.OpenLog("gate", engine.LogOptions{Observer: &watch{victim.NewWatcher(), func() { entered <- struct{}{}; <-resume }}})
	if err != nil {
		return err
	}
	model.creating("gate")
	var logs []*playedLog
	for _, name := range []string{"t-0", "t-1", "t-2"} {
		model.creating(name)
		l := &playedLog{name: name, w: &watch{Watcher: victim.NewWatcher()}}
		if l.log, err = e.OpenLog(name, engine.LogOptions{Observer: l.w}); err != nil {
			return err
		}
		logs = append(logs, l)
	}
	for round := range uint32(3) {
		if _, err := gate.Append(victim.Make(victim.ID{Log: "gate", Seq: round}, 1), victim.Epoch, nil); err != nil {
			return err
		}
		<-entered
		for _, l := range logs {
			id := victim.ID{Log: l.name, Seq: round}
			at, aerr := l.log.Append(batchOfAbout(id, groupSizes[l.name]), victim.Epoch, nil)
			l.sent, err = append(l.sent, sentBatch{id, at.Base, at.Last + 1}), errors.Join(err, aerr)
		}
		doomed.Store(round == 2)
		resume <- struct{}{}
		if err != nil {
			return err
		}
		for _, l := range logs {
			if err := l.w.Wait(l.sent[0].next); (err != nil) != doomed.Load() {
				return fmt.Errorf("round %d of %s returned %v", round, l.name, err)
			}
			if err := (&player{l: model}).recordAcks(l); err != nil {
				return err
			}
		}
	}
	if n := writes.Load(); n != 3 {
		return fmt.Errorf("the last group had %d writes, want 3", n)
	}
	return nil
}

// batchOfAbout returns a batch of between 0.8*size and size bytes.
func batchOfAbout(id victim.ID, size int) batch.Batch {
	for limit := size; ; limit += limit / 10 {
		if b := victim.Make(id, limit); len(b) <= size && len(b) >= size-size/5 {
			return b
		}
	}
}

// apply makes the surviving part of a write durable. The parts meet at a page boundary, as direct I/O requires.
func (f survival) apply(c *victim.Call) error {
	size := int((&disk.WriteOp{Bufs: c.Bufs}).Len())
	arena, err := disk.NewArena(size)
	if err != nil {
		return err
	}
	defer func() { _ = arena.Free() }()
	all := arena.Bytes()[:0]
	for _, b := range c.Bufs {
		all = append(all, b...)
	}
	middle := disk.PageUp(c.Off+1) + disk.PageSize - c.Off
	if f.front {
		err = c.File.WriteVec([][]byte{all[:middle]}, c.Off)
	}
	if f.back && err == nil {
		err = c.File.WriteVec([][]byte{all[middle:]}, c.Off+middle)
	}
	return errors.Join(err, c.File.Sync())
}
