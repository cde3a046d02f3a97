package partition

import (
	"errors"
	"testing"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// TestFlushCompletesAfterTruncation replaces a leader during a flush and truncates its log. The flush that then
// completes must not count for the new records at the same offsets (Redpanda issue 1762).
func TestFlushCompletesAfterTruncation(t *testing.T) {
	d := &slowDisk{}
	_, p := open(t, d.fs())
	if err := p.Write(t.Context(), records(2)); err != nil {
		t.Fatal(err)
	}
	d.held.Lock()
	w := newWaiter()
	if _, err := p.Append(records(5), nil, w); err != nil {
		t.Fatal(err)
	}
	role := Role{Self: 0, Leader: 1, Epoch: p.Epoch() + 1, Replicas: []int32{0, 1}, ISR: []int32{1}, MinISR: 1}
	p.SetRole(role)
	if err := w.wait(t); !errors.Is(err, ErrNotLeader) {
		t.Errorf("waiter got %v, want ErrNotLeader", err)
	}
	truncated := make(chan error, 1)
	go func() { truncated <- Follower{p}.Truncate(role.Epoch, Diverged{Epoch: role.Epoch - 1, End: 2}) }()
	d.held.Unlock()
	if err := <-truncated; err != nil {
		t.Fatal(err)
	}
	next := records(1)
	next.Stamp(2, role.Epoch)
	if err := (Follower{p}).Receive(role.Epoch, next, nil); err != nil {
		t.Fatal(err)
	}
	r := NewReader()
	if (Follower{p}).AwaitFlush(r, 3) {
		<-r.C
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.core.flushed != 3 || p.log.EndOffset() != 3 || p.core.high != 2 {
		t.Errorf("flushed %d of %d, high watermark %d; want 3, 3, 2", p.core.flushed, p.log.EndOffset(), p.core.high)
	}
}

// TestCorruptJournal flips bits in a journal. Replay must fail rather than return a prefix, because brokers delete the
// logs that their metadata does not list (NATS issue 7556).
func TestCorruptJournal(t *testing.T) {
	mem := disk.NewMem()
	e, p := open(t, mem)
	const all = 40
	for range all {
		if err := p.Write(t.Context(), records(1)); err != nil {
			t.Fatal(err)
		}
	}
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	name := "/d/p-0/00000000000000000000.log"
	f, err := mem.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	size, err := f.Size()
	if err != nil {
		t.Fatal(err)
	}
	rejected := 0
	for at := int64(0); at < size; at += 61 {
		var old [1]byte
		if err := disk.ReadFull(f, old[:], at); err != nil {
			t.Fatal(err)
		}
		flip := func(b byte) {
			if err := f.WriteVec([][]byte{{b}}, at); err != nil {
				t.Fatal(err)
			}
		}
		flip(old[0] ^ 0x10)
		if n, err := countReplayed(t, mem); err != nil {
			rejected++
		} else if n != all {
			t.Errorf("byte %d of %d: replayed %d of %d batches without an error", at, size, n, all)
		}
		flip(old[0])
	}
	if rejected == 0 {
		t.Error("no corruption was detected")
	}
}

// countReplayed counts the batches of a journal.
func countReplayed(t *testing.T, fs disk.FS) (n int, err error) {
	e, err := engine.Open(t.Context(), engine.Options{Dir: "/d", FS: fs, CommitFileBytes: 1 << 20, CommitFiles: 2, ReserveBytes: -1})
	if err != nil {
		return 0, err
	}
	defer func() { _ = e.Close() }()
	p, err := Open(e, "p-0", 3, engine.LogOptions{})
	if err != nil {
		return 0, err
	}
	err = p.Replay(func(batch.Batch) error { n++; return nil })
	return n, err
}
