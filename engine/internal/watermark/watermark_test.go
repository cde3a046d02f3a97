package watermark

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/epochs"
)

func TestCommitted(t *testing.T) {
	entry := Entry{Log: 1, High: 20, Epoch: 2}
	for _, c := range []struct {
		name      string
		starts    []batch.Offset // of epochs 1, 2, 3; -1: the log has no record of it
		end, want batch.Offset
	}{
		{"unchanged", []batch.Offset{0, 10}, 20, 20},
		{"uncommitted tail", []batch.Offset{0, 10, 25}, 30, 20},
		{"tail lost in a power failure", []batch.Offset{0, 10}, 15, 15},
		{"truncated, and refilled in a newer epoch", []batch.Offset{0, 10, 15}, 30, 0},
		{"truncated, and refilled in an older epoch", []batch.Offset{0}, 30, 0},
		{"reset above the entry", []batch.Offset{-1, 50}, 60, 0},
		{"empty", nil, 0, 0},
	} {
		var history epochs.History
		for i, start := range c.starts {
			if start >= 0 {
				history.Add(batch.Epoch(i+1), start)
			}
		}
		if got := entry.Committed(&history, c.end); got != c.want {
			t.Errorf("%s: committed up to %d, want %d", c.name, got, c.want)
		}
	}
}

func TestFormat(t *testing.T) {
	entries := []Entry{{Log: 1, High: 2, Epoch: 3}}
	b := Encode(entries)
	if want := "\x01\x00\x00\x00\x00\x00\x00\x00\x02\x00\x00\x00\x00\x00\x00\x00\x03\x00\x00\x00"; string(b[:8]) != "SBHIGHW1" ||
		string(b[12:]) != want {
		t.Errorf("encoded as %q", b)
	}
	if got, err := Parse(b); err != nil || !slices.Equal(got, entries) {
		t.Errorf("decoded as %v, %v", got, err)
	}
	for i := range b {
		flipped := slices.Clone(b)
		flipped[i] ^= 1
		for _, bad := range [][]byte{flipped, b[:i]} {
			if _, err := Parse(bad); !errors.Is(err, ErrCorrupt) {
				t.Errorf("%q: %v", bad, err)
			}
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(Encode([]Entry{{1, 2, 3}, {4, 5, 6}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if entries, err := Parse(b); err == nil && !bytes.Equal(Encode(entries), b) {
			t.Errorf("%q does not round-trip", b)
		}
	})
}

// Release 0.9 takes every entry with the top bit for a suspect log. After a rollback, a crashed replica that held records must
// not lead on its own word, so the Holding mark has to read that way there.
func TestEveryMarkHasTheTopBitAndTheLogID(t *testing.T) {
	for _, mark := range []Mark{Suspect, Holding} {
		entry := mark.On(7)
		if got, log, ok := entry.Mark(); entry.Log != 1<<63|7 || got != mark || log != 7 || !ok {
			t.Errorf("mark %d is stored as %+v, and read as mark %d on log %d, %v", mark, entry, got, log, ok)
		}
	}
	if _, log, ok := (Entry{Log: 7, High: 1}).Mark(); ok || log != 7 {
		t.Errorf("a high watermark of 1 is read as a mark on log %d", log)
	}
}
