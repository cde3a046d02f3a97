package erased

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"testing"

	"github.com/streambus/streambus/engine/batch"
)

// No removal that MayRemove allows makes a copy start over, whether it has passed the earlier ones or is in its first sync.
func TestMayRemove(t *testing.T) {
	leader := Record{}.Raise(Offsets{Compacted: 9, Deletes: 5})
	copying := Record{}.Inherit(leader.Offsets, Source{Removals: leader.Removals})
	for next := batch.Offset(1); next < 10; next++ {
		for end := batch.Offset(1); end < 10; end++ {
			after := leader.Raise(Offsets{Deletes: next})
			continues := copying.Resume(after.Offsets, Source{Removals: after.Removals}, 0, end) != StartOver
			if got := leader.MayRemove(next, end); got != continues {
				t.Errorf("a tombstone below %d may be removed: %t; a copy that ends at %d would continue: %t", next, got, end, continues)
			}
		}
	}
}

func TestResume(t *testing.T) {
	leader, from := Offsets{Compacted: 90, Deletes: 50, Producers: 70}, Source{Epoch: 3, Removals: 2}
	copying := Record{}.Inherit(leader, from)
	for _, c := range []struct {
		name       string
		own        Record
		from       Source
		start, end batch.Offset
		want       Step
	}{
		{"beyond all offsets", Record{}, from, 0, 90, Continue},
		{"it has the last removed tombstone", Record{}, from, 0, 50, Inherit},
		{"it lacks that tombstone", Record{}, from, 0, 49, StartOver},
		{"empty", Record{}, from, 10, 10, Inherit},
		{"it began under this leader", copying, from, 0, 10, Continue},
		{"the leader has removed more since", copying, Source{Epoch: 3, Removals: 3}, 0, 10, StartOver},
		{"another leader", copying, Source{Epoch: 4, Removals: 2}, 0, 10, StartOver},
		{"another leader, and it is still empty", copying, Source{Epoch: 4, Removals: 2}, 0, 0, Inherit},
		{"another leader, and it is beyond the tombstones", copying, Source{Epoch: 4, Removals: 2}, 0, 50, Continue},
		{"stale", Record{}.MarkStale(50), from, 0, 90, StartOver},
	} {
		if got := c.own.Resume(leader, c.from, c.start, c.end); got != c.want {
			t.Errorf("%s: step %d, want %d", c.name, got, c.want)
		}
	}
}

// A leader's second round may remove a tombstone below those of its first. A new replica that has copied the deleted
// record, but not yet that tombstone, would keep the record forever.
func TestRemovalBelowEarlierOnesRestartsACopy(t *testing.T) {
	leader := Record{}.Raise(Offsets{Compacted: 90, Deletes: 50})
	source := func() Source { return Source{Epoch: 3, Removals: leader.Removals} }
	copying := Record{}.Inherit(leader.Offsets, source())

	leader = leader.Raise(Offsets{Compacted: 95})
	if got := copying.Resume(leader.Offsets, source(), 0, 10); got != Inherit {
		t.Errorf("after a round that removed no tombstone: step %d, want Inherit", got)
	}
	leader = leader.Raise(Offsets{Deletes: 20})
	if got := copying.Resume(leader.Offsets, source(), 0, 10); got != StartOver {
		t.Errorf("after the removal of a tombstone that the copy lacks: step %d, want StartOver", got)
	}
}

// The record may overstate what is missing, but never understates it (X1).
func TestRecordNeverDecreases(t *testing.T) {
	high := Offsets{Compacted: 90, Deletes: 50, Producers: 70}
	r := Record{}.Raise(high).MarkStale(100)
	if r = r.Raise(Offsets{1, 1, 1}).MarkStale(1); r.Offsets != high || r.Required != 100 {
		t.Errorf("after lower offsets: %+v", r)
	}
}

func TestShortBelowEachCommittedOffset(t *testing.T) {
	for _, r := range []Record{{Offsets: Offsets{Compacted: 50}}, {Offsets: Offsets{Deletes: 50}}, {Required: 50}} {
		if !r.Short(49) || r.Short(50) {
			t.Errorf("%+v: short at 49: %t, at 50: %t", r, r.Short(49), r.Short(50))
		}
	}
}

func TestShortUntilComplete(t *testing.T) {
	r := Record{}.Raise(Offsets{Compacted: 90, Deletes: 50, Producers: 70}).MarkStale(100)
	if !r.Short(99) || r.Short(100) {
		t.Errorf("%+v: short at 99: %t, at 100: %t", r, r.Short(99), r.Short(100))
	}
	if r = r.Complete(60); r.Short(60) || r.Stale || r.Offsets != (Offsets{Compacted: 60, Deletes: 50, Producers: 60}) {
		t.Errorf("after an unclean election at offset 60: %+v", r)
	}
}

var sample = File{Record{Offsets{1, 2, 3}, 4, Source{5, 6}, true, 7}, 8, "t-0"}

func TestFile(t *testing.T) {
	b := sample.Encode()
	if got, err := Parse(b); got != sample || err != nil {
		t.Errorf("%+v, %v", got, err)
	}
	if n := testing.AllocsPerRun(10, func() { _, _ = Parse(b) }); n > 1 {
		t.Errorf("%v allocations, want only the name", n)
	}
	for i := range b {
		flipped := bytes.Clone(b)
		flipped[i] ^= 1
		for _, bad := range [][]byte{flipped, b[:i]} {
			if _, err := Parse(bad); !errors.Is(err, ErrCorrupt) {
				t.Errorf("%x: %v", bad, err)
			}
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(sample.Encode())
	f.Add(File{}.Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if b = bytes.Clone(b); len(b) >= 12 { // or the checksum would reject nearly everything
			binary.LittleEndian.PutUint32(b[8:], crc32.Checksum(b[12:], castagnoli))
		}
		if file, err := Parse(b); err == nil && (len(b) > MaxBytes || !bytes.Equal(file.Encode(), b)) {
			t.Errorf("%x decodes to %+v", b, file)
		}
	})
}
