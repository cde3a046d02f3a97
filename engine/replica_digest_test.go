package engine

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

var digestSeed = flag.Uint64("digest.seed", 0, "the seed of TestDigestsAgreeWhateverTheCleanerDoes")

// digestReplica is a replica with its own engine and clock.
type digestReplica struct {
	*Log
	clock atomic.Int64 // ms
	lo    LogOptions
}

// digestHistory writes to a log that is never compacted, which its replicas copy and then clean as they please.
type digestHistory struct {
	t         *testing.T
	rng       *rand.Rand
	reference *Log
	replicas  []*digestReplica
	sequences [3]batch.Sequence
	open      [3]bool
	epoch     batch.Epoch
	logs      int
	compared  int // digests of tables
	escalated int // comparisons of batches that had to fall back to tables
}

func (h *digestHistory) engine(clock *atomic.Int64) *Engine {
	o := smallOptions(disk.NewMem(), "/d")
	o.Now = func() time.Time { return time.UnixMilli(1_900_000_000_000 + clock.Load()) }
	o.CleanerBytes, o.CleanBytesPerSecond = 200<<h.rng.IntN(8), 1<<40 // a small map ends a round inside a batch
	return mustOpen(h.t, o)
}

func (h *digestHistory) awaitFlush(l *Log) {
	for l.FlushedEnd() < l.EndOffset() {
		must(h.t, l.e.Err())
		runtime.Gosched()
	}
	must(h.t, l.writePending())
}

// replicate gives a replica the batches that it lacks.
func (h *digestHistory) replicate(from *Log, to *digestReplica) {
	for at := max(to.EndOffset(), from.StartOffset()); at < from.EndOffset(); {
		s, err := from.Read(at, from.EndOffset(), 1<<20)
		must(h.t, err)
		all, err := s.AppendTo(nil)
		must(h.t, err)
		at = s.Next()
		s.Release()
		_, _, err = eachBatch(all, func(b batch.Batch) (bool, error) { return true, to.Log.Receive(b, nil) })
		must(h.t, err)
	}
	h.awaitFlush(to.Log)
	to.Log.SetHighWatermark(to.EndOffset())
}

// copyFrom replaces a replica's log with a copy of another, as a reassignment does.
func (h *digestHistory) copyFrom(from *Log, r *digestReplica, e *Engine) {
	h.logs++
	r.lo = LogOptions{Replicated: true, SegmentBytes: int64(400 + h.rng.IntN(2000)), IndexIntervalBytes: 200, MinDirtyRatio: 0.001,
		DeleteRetention: time.Second, Tiered: h.rng.IntN(4) == 0}
	r.Log = mustLog(h.t, e, fmt.Sprint("t-", h.logs), r.lo)
	if erased, ok := from.Erased(); ok {
		must(h.t, r.Log.Inherit(erased.Offsets, ErasedSource{}))
	}
	h.replicate(from, r)
	must(h.t, r.Trim(from.StartOffset()))
}

func (h *digestHistory) write() {
	for range 1 + h.rng.IntN(25) {
		id, now := h.rng.IntN(2*len(h.open)), time.UnixMilli(1_800_000_000_000+h.rng.Int64N(1000))
		var b batch.Batch
		if id < len(h.open) && h.open[id] && h.rng.IntN(3) > 0 {
			b = batch.EndTxnMarker([]batch.ControlType{batch.Commit, batch.Abort}[h.rng.IntN(2)], batch.ProducerID(id), 0, 1, now)
			h.open[id] = false
		} else {
			b = h.records(id, now)
		}
		if h.rng.IntN(40) == 0 { // the cleaner keeps the first batch of each leader
			h.epoch++
		}
		_, err := h.reference.Append(b, h.epoch, nil)
		must(h.t, err)
	}
	h.awaitFlush(h.reference)
	for _, r := range h.replicas {
		h.replicate(h.reference, r)
	}
}

// records returns a batch, which is transactional if id is one of the producers.
func (h *digestHistory) records(id int, now time.Time) batch.Batch {
	var b batch.Builder
	n := 1 + h.rng.IntN(4)
	if id < len(h.open) {
		b = batch.Builder{ProducerID: batch.ProducerID(id), BaseSequence: h.sequences[id], Sequenced: true, Transactional: true}
		h.sequences[id], h.open[id] = h.sequences[id].Add(int32(n)), true
	}
	for i := range n {
		key, value := fmt.Append(nil, "key", h.rng.IntN(40)), fmt.Append(nil, h.rng.Int())
		switch h.rng.IntN(12) {
		case 0:
			key = nil
		case 1, 2, 3:
			value = nil
		}
		b.Add(now.Add(time.Duration(i)*time.Second), key, value, batch.Header{Key: []byte("h"), Value: value})
	}
	out := b.Batch()
	switch kind := h.rng.IntN(16); {
	case kind == 0:
		out.StampTime(now.UnixMilli())
	case kind < 4 && !out.Transactional():
		out = compressed(h.t, out, batch.Snappy)
	case kind == 4 && !out.Transactional(): // unreadable
		out = out.Recoded(append(out[:batch.HeaderSize:batch.HeaderSize], "no gzip"...), batch.Gzip)
	}
	return out
}

// disturb does something to one replica that leaves its effective contents as they are.
func (h *digestHistory) disturb(r *digestReplica) {
	switch replica := r.Log; h.rng.IntN(12) {
	case 0: // retention, DeleteRecords or tiering, which reach the replicas at different times
		must(h.t, r.Trim(r.StartOffset()+batch.Offset(h.rng.Int64N(int64(r.EndOffset()-r.StartOffset())/8+1))))
	case 1, 2:
		h.write()
	default:
		r.clock.Add(h.rng.Int64N(2000))
		replica.SetReplicatedEnd(batch.Offset(min(h.rng.IntN(5), 1)) << 62) // It is 0 in one case of five.
		replica.SetUploaded(r.EndOffset() - batch.Offset(h.rng.IntN(40)))
		replica.SetCompactAhead(h.rng.IntN(2) == 0)
		compacting := r.lo
		compacting.Compact = true
		must(h.t, r.SetOptions(compacting))
		compactNow(h.t, r.e, r.Log)
		must(h.t, r.SetOptions(r.lo))
	}
}

// digests returns the digest of the reference and of each replica, which are disturbed meanwhile. ok is false if that
// has put the range out of a replica's reach.
func (h *digestHistory) digests(of DigestRange, high batch.Offset) (want Digest, got []Digest, ok bool) {
	want, err := digestOf(h.reference, of, high, DigestOptions{MaxKeys: 1000})
	must(h.t, err)
	for _, r := range h.replicas {
		if h.rng.IntN(4) == 0 {
			h.disturb(r)
		}
		d, err := digestOf(r.Log, of, high, DigestOptions{MaxKeys: 5 + h.rng.IntN(60), Read: func(int) {
			if h.rng.IntN(30) == 0 {
				h.disturb(r)
			}
		}})
		if errors.Is(err, ErrCompactedBeyond) || errors.Is(err, ErrOffsetOutOfRange) {
			return want, nil, false
		}
		must(h.t, err)
		got = append(got, d)
	}
	return want, got, true
}

func digestOf(l *Log, of DigestRange, high batch.Offset, o DigestOptions) (Digest, error) {
	v, err := l.View(of, high)
	if err != nil {
		return Digest{}, err
	}
	defer v.Release()
	o.Awaited = true
	return v.Digest(context.Background(), o)
}

// compare checks that a difference of digests always comes with a trace of compaction that explains it.
func (h *digestHistory) compare() {
	high := h.reference.EndOffset()
	of := DigestRange{To: h.reference.Stable(high), Salt: h.rng.Uint64()}
	for _, r := range h.replicas {
		of.From = max(of.From, r.StartOffset())
	}
	if h.rng.IntN(2) == 0 {
		of.Compacted = of.To
	}
	for of.From < of.To {
		want, got, ok := h.digests(of, high)
		if !ok {
			return
		}
		if of.HasTable() {
			h.compared += len(got)
		}
		compacted := of.Compacted
		for i, d := range got {
			if d.Sum == want.Sum {
				continue
			}
			if d.Compacted <= of.Compacted || of.Compacted == of.To {
				h.t.Fatalf("replica %d has the digest %+v of %+v, want %+v", i, d, of, want)
			}
			compacted = max(compacted, d.Compacted)
		}
		if compacted == of.Compacted {
			return
		}
		of.Compacted = compacted
		h.escalated++
	}
}

// Replicas roll, compact, remove tombstones, markers and aborted records, trim and upload at different times, also
// during a digest. They copy each other's compacted logs, and their cleanup policy keeps changing.
func TestDigestsAgreeWhateverTheCleanerDoes(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipSlowRace(t)
	t.Parallel()
	histories, first := uint64(4), testenv.Seed(*digestSeed)
	if testenv.Nightly() {
		histories = 200
	}
	var compared, escalated int
	var removed int64
	for seed := first; seed < first+histories; seed++ {
		t.Run(fmt.Sprint("-digest.seed=", seed), func(t *testing.T) {
			h := &digestHistory{t: t, rng: rand.New(rand.NewPCG(seed, 1))}
			h.reference = mustLog(t, h.engine(new(atomic.Int64)), "t-0", LogOptions{})
			for range 3 {
				r := new(digestReplica)
				h.copyFrom(h.reference, r, h.engine(&r.clock))
				h.replicas = append(h.replicas, r)
			}
			for range 25 {
				h.write()
				r, other := h.replicas[h.rng.IntN(3)], h.replicas[h.rng.IntN(3)]
				h.disturb(r)
				if h.rng.IntN(6) == 0 {
					h.copyFrom(other.Log, r, r.e)
				}
				h.compare()
			}
			compared, escalated = compared+h.compared, escalated+h.escalated
			for _, r := range h.replicas {
				removed += r.e.Stats().CompactedRecords
			}
		})
	}
	t.Logf("%d tables were compared, %d after a fallback; the cleaners removed %d records", compared, escalated, removed)
	if compared == 0 || escalated == 0 || removed == 0 {
		t.Error("the histories prove nothing")
	}
}

func TestDigestsShowDifferences(t *testing.T) {
	t.Parallel()
	e := mustOpen(t, smallOptions(disk.NewMem(), "/d"))
	logs := 0
	// Each word is a batch: KEY=VALUE, or with a leading + in a transaction, which "commit" or "abort" ends.
	sum := func(words string, compacted batch.Offset) uint64 {
		logs++
		w, sequence := newWatcher(), batch.Sequence(0)
		l := mustLog(t, e, fmt.Sprint("t-", logs), LogOptions{Observer: w})
		for word := range strings.FieldsSeq(words) {
			key, value, isRecord := strings.Cut(word, "=")
			b := keyed(key, value, 1)
			if !isRecord {
				b = batch.EndTxnMarker(map[string]batch.ControlType{"commit": batch.Commit, "abort": batch.Abort}[word], 7, 0, 1, time.UnixMilli(1))
			} else if key[0] == '+' {
				txn := batch.Builder{ProducerID: 7, BaseSequence: sequence, Sequenced: true, Transactional: true}
				txn.Add(time.UnixMilli(1), []byte(key[1:]), []byte(value))
				b, sequence = txn.Batch(), sequence+1
			}
			appendAll(t, l, w, b)
		}
		d, err := digestOf(l, DigestRange{To: 3, Compacted: compacted, Salt: 1}, 3, DigestOptions{MaxKeys: 1})
		must(t, err)
		return d.Sum
	}
	for name, x := range map[string]struct {
		one, other string
		sameTable  bool
	}{
		"another value":            {"a=1 b=2 c=3", "a=1 b=9 c=3", false},
		"another order":            {"a=1 b=2 c=3", "b=2 a=1 c=3", false},
		"a revived key":            {"a=1 a= c=3", "a=1 c=0 c=3", false},
		"a revived aborted record": {"a=1 +a=2 abort", "a=1 +a=2 commit", false},
		"a missing commit marker":  {"a=1 +a=2 commit", "a=1 +a=2 b=", false},
		"a superseded value":       {"a=1 a=2 c=3", "a=9 a=2 c=3", true},
	} {
		if sum(x.one, 0) == sum(x.other, 0) {
			t.Errorf("%s: the batches have the same digest", name)
		}
		if same := sum(x.one, 3) == sum(x.other, 3); same != x.sameTable {
			t.Errorf("%s: the tables have the same digest: %v", name, same)
		}
	}
}

// Above the last stable offset, a replica that has already seen a transaction end has the same digest as one that has not.
func TestUnstableDigestIgnoresTheEndOfATransaction(t *testing.T) {
	t.Parallel()
	w := newWatcher()
	l := mustLog(t, mustOpen(t, smallOptions(disk.NewMem(), "/d")), "t-0", LogOptions{Observer: w})
	txn := batch.Builder{ProducerID: 7, Sequenced: true, Transactional: true}
	txn.Add(time.UnixMilli(1), []byte("a"), []byte("2"))
	appendAll(t, l, w, keyed("a", "1", 1), txn.Batch(), keyed("b", "1", 1))
	of := DigestRange{From: 1, To: 3, Unstable: true}
	open, err1 := digestOf(l, of, 3, DigestOptions{})
	appendAll(t, l, w, batch.EndTxnMarker(batch.Commit, 7, 0, 1, time.UnixMilli(1)))
	ended, err2 := digestOf(l, of, 3, DigestOptions{})
	if err := cmp.Or(err1, err2); err != nil || open != ended || open.Sum == 0 {
		t.Errorf("%+v while it is open, %+v after its end: %v", open, ended, err)
	}
}

// A log that was never compacted must not pass a lost batch off as compaction, which would exempt records without a key.
func TestDigestTellsALostBatchFromCompaction(t *testing.T) {
	t.Parallel()
	h := &digestHistory{t: t}
	e := mustOpen(t, smallOptions(disk.NewMem(), "/d"))
	sums := map[uint64]bool{}
	for i, offsets := range [][]batch.Offset{{0, 1, 2, 3}, {0, 2, 3}, {0, 1, 3}} {
		l := mustLog(t, e, fmt.Sprint("t-", i), LogOptions{Replicated: true})
		for _, at := range offsets {
			var b batch.Builder
			b.Add(time.UnixMilli(1), nil, []byte("value"))
			built := b.Batch()
			built.Stamp(at, 1)
			must(t, l.Receive(built, nil))
		}
		h.awaitFlush(l)
		d, err := digestOf(l, DigestRange{To: 3}, 4, DigestOptions{})
		if err != nil || d.Compacted != 0 || sums[d.Sum] {
			t.Errorf("offsets %v: %+v, %v; want a new sum and no compaction", offsets, d, err)
		}
		sums[d.Sum] = true
	}
}

func TestDigestQuarantinesCorruption(t *testing.T) {
	t.Parallel()
	for name, segmentBytes := range map[string]int64{"sealed": 300 << 10, "active": 0} {
		t.Run(name, func(t *testing.T) {
			dir, w := t.TempDir(), newWatcher()
			l := mustLog(t, mustOpen(t, smallOptions(nil, dir)), "t-0", LogOptions{Observer: w, SegmentBytes: segmentBytes})
			for i := range 20 {
				appendAll(t, l, w, keyed(fmt.Sprint(i), strings.Repeat("x", 20_000), 1))
			}
			awaitSealed(t, l)
			sum := func(from, to batch.Offset) (uint64, error) {
				d, err := digestOf(l, DigestRange{From: from, To: to}, 20, DigestOptions{})
				return d.Sum, err
			}
			whole, err1 := sum(0, 20)
			head, err2 := sum(0, 7)
			rest, err3 := sum(7, 20)
			if err := cmp.Or(err1, err2, err3); err != nil || head+rest != whole {
				t.Fatalf("%x + %x is not %x: %v", head, rest, whole, err)
			}
			files, _ := filepath.Glob(dir + "/t-0/*.log")
			flip(t, files[0], 13) // in a leader epoch, which the batch's CRC omits
			if _, err := sum(0, 20); !errors.Is(err, ErrCorrupt) || len(l.Corruptions()) != 1 {
				t.Fatalf("the digest fails with %v, and %d ranges are quarantined", err, len(l.Corruptions()))
			}
			if _, err := sum(18, 20); !errors.Is(err, ErrCorrupt) {
				t.Errorf("a log with a quarantined range has a digest: %v", err)
			}
		})
	}
}
