package sim

import (
	"fmt"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// entry is a batch in the log model.
type entry struct {
	base, next batch.Offset
	epoch      batch.Epoch
	value      uint64 // stands for its records
	rewritten  string // the batch, if compaction has changed it
}

// original returns the entry as it was appended.
func (e entry) original() entry { e.rewritten = ""; return e }

func (e entry) emptied() bool { return len(e.rewritten) == batch.HeaderSize }

// placeholder reports whether the entry is from partition.Role.FinalGap.
func (e entry) placeholder() bool { return int64(e.value) == -1 }

// log models the contract of engine.Log without a disk; TestModel compares the two. Offsets [start, flushed) survive a
// crash.
type log struct {
	start, flushed, end batch.Offset
	fence               batch.Epoch
	entries             []entry
	epochs              []epochStart
	truncations         int          // a truncation voids the flushes that began before it
	high                batch.Offset // the checkpointed high watermark
	unconfirmed         batch.Offset // see engine.Prefix
	short               bool         // the disk has lost flushed records, and the partition has not recovered from that yet
	suspect             bool         // see engine.Log.Suspect
	holding
	damage
	cleaning
	topic meta.UUID // the topic ID, which the log's name does not include
}

type epochStart struct {
	epoch batch.Epoch
	at    batch.Offset
}

func (l *log) StartOffset() batch.Offset { return l.start }
func (l *log) FlushedEnd() batch.Offset  { return l.flushed }
func (l *log) EndOffset() batch.Offset   { return l.end }

// EpochEnd implements partition.History.
func (l *log) EpochEnd(e batch.Epoch) (batch.Epoch, batch.Offset, bool) {
	if e < 0 {
		return batch.NoEpoch, batch.NoOffset, false
	}
	end := l.end
	for i, s := range l.epochs {
		if s.epoch > e {
			end = s.at
			if i > 0 {
				e = l.epochs[i-1].epoch
			}
			return e, end, true
		}
	}
	if n := len(l.epochs); n > 0 {
		e = l.epochs[n-1].epoch
	}
	return e, end, true
}

// EpochBefore implements partition.History.
func (l *log) EpochBefore(end batch.Offset) batch.Epoch {
	for _, s := range slices.Backward(l.epochs) {
		if s.at < end {
			return s.epoch
		}
	}
	return batch.NoEpoch
}

// append appends records as a leader.
func (l *log) append(epoch batch.Epoch, records int, value uint64) (entry, error) {
	if epoch < l.fence {
		return entry{}, engine.ErrFencedLeader
	}
	e := entry{base: l.end, next: l.end + batch.Offset(records), epoch: epoch, value: value}
	l.add(e)
	return e, nil
}

// receive appends a batch from the leader. An offset gap before it exists on the leader too.
func (l *log) receive(e entry) error {
	if e.base < l.end {
		return fmt.Errorf("%w: received offset %d, but the next offset is %d", engine.ErrOffsetOutOfRange, e.base, l.end)
	}
	l.add(e)
	return nil
}

func (l *log) add(e entry) {
	if n := len(l.epochs); n == 0 || e.epoch > l.epochs[n-1].epoch {
		for n > 0 && l.epochs[n-1].at >= e.base {
			n--
		}
		l.epochs = append(l.epochs[:n:n], epochStart{e.epoch, e.base})
	}
	l.entries, l.end = append(l.entries, e), e.next
}

// truncate durably removes every batch that ends above to, and flushes the rest.
func (l *log) truncate(to batch.Offset) {
	if to >= l.end {
		return
	}
	n := l.find(to)
	if n < len(l.entries) {
		to = min(to, l.entries[n].base)
	}
	l.entries = l.entries[:n:n]
	l.end, l.flushed, l.truncations = to, to, l.truncations+1
	l.high, l.cleaned, l.unconfirmed = min(l.high, to), min(l.cleaned, to), min(l.unconfirmed, to)
	l.reported = min(l.reported, to)
	l.start = min(l.start, to) // the start may be inside the removed batch
	l.epochs = slices.DeleteFunc(slices.Clone(l.epochs), func(s epochStart) bool { return s.at >= to })
	l.dropDamage()
}

// find returns the index of the first batch that ends above an offset.
func (l *log) find(at batch.Offset) int {
	n, _ := slices.BinarySearchFunc(l.entries, at+1, func(e entry, o batch.Offset) int { return int(e.next - o) })
	return n
}

// restart empties the log and starts it at an offset.
func (l *log) restart(at batch.Offset) {
	*l = log{start: at, flushed: at, end: at, fence: l.fence, truncations: l.truncations + 1, topic: l.topic,
		short: l.short, suspect: l.suspect, holding: holding{marked: l.marked, lostHeld: l.lostHeld, lostUpTo: l.lostUpTo},
		cleaning: cleaning{erased: l.erased, cleaned: min(l.cleaned, at), syncing: l.syncing, syncEpoch: l.syncEpoch}}
}

// trim advances the log start offset.
func (l *log) trim(to batch.Offset) {
	if to <= l.start {
		return
	}
	l.start = to
	l.entries = l.entries[l.find(to):]
	l.dropDamage()
	n := 0
	for n < len(l.epochs) && l.epochs[n].at <= to {
		n++
	}
	if n > 0 {
		l.epochs = slices.Clone(l.epochs[n-1:])
		l.epochs[0].at = max(l.epochs[0].at, to)
	}
}

// crash keeps the flushed batches, and up to more of the unflushed ones.
func (l *log) crash(more int) {
	n := min(l.find(l.flushed)+more, len(l.entries))
	l.fence = 0
	if n > 0 {
		l.end = max(l.entries[n-1].next, l.flushed)
	} else {
		l.end = l.flushed
	}
	l.flushed, l.unconfirmed = l.end, l.end
	l.crashed(l.end)
	l.entries = l.entries[:n:n]
	l.epochs = slices.DeleteFunc(slices.Clone(l.epochs), func(s epochStart) bool { return s.at >= l.end })
}

// read returns at most limit batches that end in (from, upper].
func (l *log) read(from, upper batch.Offset, limit int) []entry {
	n := l.find(from)
	m := n
	for m < len(l.entries) && m-n < limit && l.entries[m].next <= upper {
		m++
	}
	return l.entries[n:m:m]
}
