package engine

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/logstate"
	"github.com/streambus/streambus/engine/internal/txn"
	"github.com/streambus/streambus/tools/testenv"
)

// sent is the model of one batch.
type sent struct {
	base, next batch.Offset
	id         batch.ProducerID // NoProducerID: none
	txn        bool             // data of a transaction
	marker     bool
	commit     bool // the marker does
}

// deciders returns, for each batch, the index in all of the marker that ends its transaction, or -1.
func deciders(all []sent) []int {
	out := make([]int, len(all))
	for i := range all {
		out[i] = -1
		if !all[i].txn {
			continue
		}
		for j := i + 1; j < len(all) && out[i] < 0; j++ {
			if all[j].marker && all[j].id == all[i].id {
				out[i] = j
			}
		}
	}
	return out
}

// stableOf is the first offset from least on that is undecided at a high watermark.
func stableOf(all []sent, least, high batch.Offset) batch.Offset {
	by, stable := deciders(all), high
	for i, b := range all {
		if b.txn && b.next > least && (by[i] < 0 || all[by[i]].base >= high) {
			stable = min(stable, b.base)
		}
	}
	return max(stable, least)
}

// visibleOf returns the records that a read_committed consumer must get from an offset on, in batches entirely below
// stable.
func visibleOf(all []sent, from, stable batch.Offset) (out []batch.Offset) {
	by := deciders(all)
	for i, b := range all {
		if b.marker || b.next > stable || b.txn && (by[i] < 0 || !all[by[i]].commit) {
			continue
		}
		for o := max(b.base, from); o < b.next; o++ {
			out = append(out, o)
		}
	}
	return out
}

// readCommitted reads [from, stable) like the Java client's read_committed consumer (KIP-98), in steps of limit()
// bytes, and calls f with each record.
func readCommitted(l *Log, from, stable batch.Offset, limit func() int, f func(batch.Record)) error {
	for from < stable {
		span, err := l.Read(from, stable, limit())
		if err != nil {
			return err
		}
		bytes, err := span.AppendTo(nil)
		next := span.Next()
		span.Release()
		if err != nil {
			return err
		}
		if len(bytes) == 0 {
			return nil // compaction left nothing up to stable
		}
		aborted, err := l.Aborted(nil, from, next)
		if err != nil {
			return err
		}
		if err := filter(bytes, from, aborted, f); err != nil {
			return err
		}
		if next <= from {
			return fmt.Errorf("read at %d did not advance (stable %d)", from, stable)
		}
		from = next
	}
	return nil
}

// filter applies the consumer's filtering to one response.
func filter(b []byte, from batch.Offset, aborted []AbortedTxn, f func(batch.Record)) error {
	slices.SortFunc(aborted, func(a, b AbortedTxn) int { return int(a.First - b.First) })
	drop := map[batch.ProducerID]bool{}
	for len(b) > 0 {
		one, err := batch.First(b)
		if err == nil {
			err = one.Check()
		}
		if err != nil {
			return err
		}
		b = b[len(one):]
		for len(aborted) > 0 && aborted[0].First <= one.LastOffset() {
			drop[aborted[0].ProducerID] = true
			aborted = aborted[1:]
		}
		switch {
		case one.Control():
			if t, _, ok := one.ControlType(); ok && t == batch.Abort {
				delete(drop, one.ProducerID())
			}
		case one.Transactional() && drop[one.ProducerID()]:
		default:
			_ = one.Each(func(r batch.Record) bool {
				if r.Offset >= from {
					f(r)
				}
				return true
			})
		}
	}
	return nil
}

// client is a test producer.
type client struct {
	epoch batch.ProducerEpoch
	seq   batch.Sequence
	open  bool // a transaction
	maybe bool // it was trimmed entirely, so a restart may not know it
}

// data makes its next batch.
func (c *client) data(id batch.ProducerID, transactional bool, records ...[2]string) batch.Batch {
	b := batch.Builder{ProducerID: id, ProducerEpoch: c.epoch, BaseSequence: c.seq, Sequenced: true}
	for _, r := range records {
		var value []byte
		if r[1] != "" {
			value = []byte(r[1])
		}
		b.Add(time.UnixMilli(1000), []byte(r[0]), value)
	}
	out := b.Batch()
	if transactional {
		out = inTransaction(out)
	}
	return out
}

// inTransaction sets the bit.
func inTransaction(b batch.Batch) batch.Batch {
	b[22] |= 0x10
	crc := b.ComputeCRC()
	b[17], b[18], b[19], b[20] = byte(crc>>24), byte(crc>>16), byte(crc>>8), byte(crc)
	return b
}

// sentOf returns the model of an appended batch.
func sentOf(b batch.Batch, at Appended) sent {
	t, _, _ := b.ControlType()
	return sent{base: at.Base, next: at.Last + 1, id: b.ProducerID(), txn: b.Transactional() && !b.Control(),
		marker: b.Control(), commit: b.Control() && t == batch.Commit}
}

var (
	txnSeed      = flag.Uint64("txn.seed", 0, "seed of the first transaction history; 0 uses the test tier's seed")
	txnHistories = flag.Int("txn.histories", testenv.Size(40, 300), "number of transaction histories")
)

// histories runs each history, and prints how to reproduce one that fails.
func histories(t *testing.T, tell func(rng *rand.Rand, told *strings.Builder) error) {
	seed := testenv.Seed(*txnSeed)
	n := *txnHistories
	t.Logf("%d histories, first seed %d", n, seed)
	seeds := []uint64{218606456133653970} // a truncation reactivates an index of aborted transactions that was rebuilt after a trim
	for i := range uint64(n) {
		seeds = append(seeds, seed+i)
	}
	for _, seed := range seeds {
		var told strings.Builder
		if err := tell(rand.New(rand.NewPCG(seed, 7)), &told); err != nil {
			t.Fatalf("%v\nrepeat: go test ./engine -run '^%s$' -txn.seed=%d -txn.histories=1\n%s", err, t.Name(), seed, told.String())
		}
	}
}

// txnHistory is one log and its expected contents.
type txnHistory struct {
	rng     *rand.Rand
	told    *strings.Builder
	mem     *disk.Mem
	e       *Engine
	l       *Log
	w       *watcher
	all     []sent // appended, in order
	clients [5]client
	settled batch.Offset // the highest high watermark passed to the log since it was opened
	ever    batch.Offset // including earlier runs, which the snapshot may reflect
	seen    int          // records that were compared
	aborts  int          // aborted transactions returned to readers
	compact bool         // the log is replicated and compacted
}

// TestReadCommitted runs random histories of one log: transactions of several producers, rolls, seals, trims,
// truncations, restarts with and without a power cut, and lost files. A read_committed consumer must see what a naive
// model predicts.
func TestReadCommitted(t *testing.T) {
	testenv.SkipSlowRace(t)
	seen, aborts := 0, 0
	histories(t, func(rng *rand.Rand, told *strings.Builder) error {
		s := &txnHistory{rng: rng, told: told, mem: disk.NewMem()}
		err := s.open()
		for range 20 + rng.IntN(80) {
			if err == nil {
				err = s.step()
			}
		}
		if err == nil {
			err = s.check()
		}
		if s.e != nil {
			err = errors.Join(err, s.e.Close())
		}
		seen, aborts = seen+s.seen, aborts+s.aborts
		return err
	})
	t.Logf("compared %d records and %d aborted transactions", seen, aborts)
	if *txnHistories >= 300 && (seen < 1000 || aborts < 100) {
		t.Error("the histories covered almost nothing")
	}
}

func (s *txnHistory) run(format string, args ...any) { fmt.Fprintf(s.told, format+"\n", args...) }

func (s *txnHistory) open() (err error) {
	o := crashOptions(s.mem)
	o.TidyInterval, o.CleanerBytes = time.Hour, 1<<16
	if s.e, err = Open(context.Background(), o); err != nil {
		return err
	}
	s.w = newWatcher()
	if s.l, err = s.e.OpenLog("t-0", LogOptions{Observer: s.w, SegmentBytes: 1200, IndexIntervalBytes: 300,
		Replicated: s.compact, Compact: s.compact, MinDirtyRatio: 0.01}); err != nil {
		return err
	}
	s.settled = 0
	s.w.Reset(s.l.FlushedEnd()) // not reported to the observer
	return s.restarted()
}

// restarted updates the model, since unacknowledged batches may or may not have survived.
func (s *txnHistory) restarted() error {
	end := s.l.EndOffset()
	s.all = slices.DeleteFunc(s.all, func(b sent) bool { return b.base >= end })
	if n := len(s.all); n > 0 && s.all[n-1].next != end {
		return fmt.Errorf("the log ends at %d, in the middle of a batch or with none", end)
	}
	s.newEpochs()
	return nil
}

// newEpochs bumps the producers' epochs, since they cannot know which of their batches survived.
func (s *txnHistory) newEpochs() {
	for i := range s.clients {
		c := &s.clients[i]
		c.epoch, c.seq, c.open, c.maybe = c.epoch+1, 0, false, false
		for _, b := range s.all {
			if b.id == batch.ProducerID(i) {
				c.open = b.txn || c.open && !b.marker
				c.maybe = c.open && b.next <= s.l.StartOffset()
			}
		}
	}
}

func (s *txnHistory) step() error {
	switch n := s.rng.IntN(100); {
	case n < 70:
		return s.append()
	case n < 80:
		return s.check()
	case n < 84:
		c, _ := s.l.locks.lockMaintenance()
		c.seal()
		c.unlock()
		s.run("sealed what could be")
		return nil
	case n < 88:
		return s.cut()
	case n < 91:
		return s.trim()
	case n < 96:
		return s.restart()
	}
	return s.crash()
}

// append appends a random batch, and waits for one in three.
func (s *txnHistory) append() error {
	id := batch.ProducerID(s.rng.IntN(len(s.clients)))
	c := &s.clients[id]
	var b batch.Batch
	var want error
	records := make([][2]string, 1+s.rng.IntN(3))
	for i := range records {
		records[i] = [2]string{"k", strings.Repeat("v", 1+s.rng.IntN(200))}
	}
	switch n := s.rng.IntN(20); {
	case n < 3:
		b = makeBatch("none", len(records), 1000)
	case n < 5 && !c.maybe: // outside of a transaction
		b = c.data(id, false, records...)
		if c.open {
			want = ErrInvalidTxnState
		} else {
			c.seq = b.LastSequence().Add(1)
		}
	case n < 13 || !c.open && n < 18:
		b, c.open = c.data(id, true, records...), true
		c.seq = b.LastSequence().Add(1)
	default:
		if s.rng.IntN(2) == 0 { // as of version 2 of transactions
			c.epoch, c.seq = c.epoch+1, 0
		}
		b, c.open = batch.EndTxnMarker([]batch.ControlType{batch.Abort, batch.Abort, batch.Commit}[s.rng.IntN(3)], id,
			c.epoch, 1, time.UnixMilli(1000)), false
	}
	c.maybe = c.maybe && b.ProducerID() != id
	at, err := s.l.Append(b, 1, nil)
	s.run("append %+v: %v", sentOf(b, at), err)
	if want != nil {
		if !errors.Is(err, want) {
			return fmt.Errorf("appended, and %v; want %v", err, want)
		}
		return nil
	}
	if err != nil {
		return err
	}
	s.all = append(s.all, sentOf(b, at))
	if s.rng.IntN(3) > 0 {
		return nil
	}
	return s.w.Wait(at.Last + 1)
}

// cut truncates the newest batches.
func (s *txnHistory) cut() error {
	if len(s.all) == 0 {
		return nil
	}
	to := s.all[len(s.all)-1-s.rng.IntN(min(len(s.all), 8))].base
	if to < s.l.StartOffset() {
		return nil
	}
	if err := s.l.Truncate(to); err != nil {
		return err
	}
	s.run("truncate at %d", to)
	s.settled, s.ever = 0, 0
	s.w.Reset(to)
	return s.restarted()
}

func (s *txnHistory) trim() error {
	start := s.l.StartOffset()
	to := start + batch.Offset(s.rng.Int64N(int64(s.l.FlushedEnd()-start)/3+1))
	s.run("trim to %d", to)
	return s.l.Trim(to)
}

// restart stops and starts the engine, and may lose rebuildable files in between.
func (s *txnHistory) restart() error {
	err := s.e.Close()
	s.e = nil
	if err != nil {
		return err
	}
	return errors.Join(s.corrupt(), s.open())
}

func (s *txnHistory) crash() error {
	keep := s.rng.Float64()
	after := s.mem.Crash(s.rng, keep)
	for range s.rng.IntN(2) { // everything acknowledged before the disk is copied must survive
		_ = s.w.Wait(s.l.EndOffset())
	}
	err := s.e.Close()
	s.e, s.mem = nil, after
	s.run("power cut, %.1f of what was not synced is kept", keep)
	return errors.Join(err, s.corrupt(), s.open())
}

// corrupt removes or corrupts the snapshot, or some segments' aborted-transaction indexes.
func (s *txnHistory) corrupt() error {
	entries, err := s.mem.ReadDir("/d/t-0")
	if err != nil {
		return err
	}
	for _, e := range entries {
		name := path.Join("/d/t-0", e.Name)
		side := strings.HasSuffix(name, txn.Suffix)
		if n := s.rng.IntN(8); n < 2 && e.Name == logstate.SnapshotFile || n == 0 && side {
			err = errors.Join(err, s.mem.Remove(name))
			s.run("%s is lost", name)
		} else if n == 1 && side {
			err = errors.Join(err, poke(s.mem, name, 20))
			s.run("%s is corrupt", name)
		}
	}
	return err
}

// check compares what is stable, and what a consumer sees from random offsets on, at a random high watermark.
func (s *txnHistory) check() error {
	start, end := s.l.StartOffset(), s.l.FlushedEnd()
	high := end
	for _, b := range s.all {
		if b.next >= start && b.next < end && s.rng.IntN(20) == 0 {
			high = b.next
			break
		}
	}
	stable := s.l.Stable(high)
	s.run("stable at %d is %d", high, stable)
	s.settled, s.ever = max(s.settled, high), max(s.ever, high)
	// A transaction whose first records were trimmed may be known to begin there or at its remaining records.
	least := min(high, stableOf(s.all, 0, s.settled))
	if most := max(start, min(high, stableOf(s.all, start, s.ever))); stable > most || stable < max(start, least) {
		return fmt.Errorf("stable at high watermark %d is %d, want %d to %d", high, stable, least, most)
	}
	from := start
	if s.rng.IntN(2) == 0 {
		from += batch.Offset(s.rng.Int64N(int64(stable-start) + 1))
	}
	var got []batch.Offset
	limit := func() int { return s.rng.IntN(1500) }
	if err := readCommitted(s.l, from, stable, limit, func(r batch.Record) { got = append(got, r.Offset) }); err != nil {
		return fmt.Errorf("reading [%d, %d): %w", from, stable, err)
	}
	if want := visibleOf(s.all, from, stable); !slices.Equal(got, want) {
		return fmt.Errorf("reading [%d, %d): offsets %v are seen, want %v", from, stable, got, want)
	}
	all, err := s.l.Aborted(nil, from, stable)
	s.seen, s.aborts = s.seen+len(got), s.aborts+len(all)
	return err
}

// committedValues returns the last value of each key, as a read_committed consumer sees it.
func committedValues(t *testing.T, l *Log) map[string]string {
	t.Helper()
	got := map[string]string{}
	err := readCommitted(l, l.StartOffset(), l.Stable(l.FlushedEnd()), func() int { return 2000 }, func(r batch.Record) {
		if r.Value == nil {
			delete(got, string(r.Key))
			return
		}
		got[string(r.Key)] = string(r.Value)
	})
	if err != nil {
		t.Fatal(err)
	}
	return got
}

// abortedKnown counts the aborted-transaction entries that readers can get.
func abortedKnown(l *Log) (n int) {
	for _, x := range (maintenanceLock{l}).abortedEntries() {
		n += len(x)
	}
	return n
}

// TestCompactionOfTransactions checks that committed data is unchanged, aborted data never appears, nothing at or above
// the last stable offset is touched, and markers and their index entries are removed once unneeded. The same holds
// after a start without a snapshot.
func TestCompactionOfTransactions(t *testing.T) {
	var clock atomic.Int64
	clock.Store(10_000_000)
	mem := disk.NewMem()
	o := smallOptions(mem, "/d")
	o.Now, o.CleanerBytes, o.CleanBytesPerSecond, o.TidyInterval = func() time.Time { return time.UnixMilli(clock.Load()) },
		1<<16, 1<<40, time.Hour
	e := mustOpen(t, o)
	w := newWatcher()
	lo := LogOptions{Observer: w, SegmentBytes: 3000, IndexIntervalBytes: 300, Compact: true, MinDirtyRatio: 0.01,
		DeleteRetention: time.Second}
	l := mustLog(t, e, "t-0", lo)
	seed := testenv.Seed(*txnSeed)
	t.Logf("repeat: go test ./engine -run '^TestCompactionOfTransactions$' -txn.seed=%d", seed)
	rng := rand.New(rand.NewPCG(seed, 7))
	clients := make([]client, 4)
	want, aborts := map[string]string{}, 0
	transaction := func(end bool) {
		id := rng.IntN(len(clients))
		c := &clients[id]
		changes := map[string]string{}
		for range 1 + rng.IntN(3) {
			k, v := fmt.Sprint("key", rng.IntN(30)), fmt.Sprint(rng.Int(), strings.Repeat("x", rng.IntN(150)))
			b := c.data(batch.ProducerID(id), true, [2]string{k, v})
			c.seq = b.LastSequence().Add(1)
			changes[k] = v
			appendAll(t, l, w, b)
		}
		if !end {
			return
		}
		kind := batch.Commit
		if rng.IntN(2) == 0 {
			kind = batch.Abort
			aborts++
		} else {
			maps.Copy(want, changes)
		}
		appendAll(t, l, w, batch.EndTxnMarker(kind, batch.ProducerID(id), c.epoch, 1, time.UnixMilli(clock.Load())))
	}
	check := func(when string) {
		t.Helper()
		if got := committedValues(t, l); !maps.Equal(got, want) {
			t.Fatalf("%s: %v, want %v", when, got, want)
		}
	}
	for range 120 {
		transaction(true)
	}
	check("before")
	before := l.EndOffset()
	for range 3 { // the first removes records, the others, after the horizon, markers
		compactNow(t, e, l)
		check("compacted")
		clock.Add(2000)
		for range 30 {
			transaction(true)
		}
	}
	if n := abortedKnown(l); n == 0 || n >= aborts {
		t.Errorf("%d of %d aborted transactions are known after their records went", n, aborts)
	}
	if l.StartOffset() != 0 || before > l.EndOffset() {
		t.Errorf("the log is [%d, %d)", l.StartOffset(), l.EndOffset())
	}
	transaction(false) // one stays open, and nothing from there on may be touched
	stable := l.Stable(l.FlushedEnd())
	for range 60 {
		transaction(false)
	}
	if l.Stable(l.FlushedEnd()) != stable {
		t.Fatal("an open transaction became stable")
	}
	var old []byte
	read := func() (all []byte) {
		for at := stable; at < l.FlushedEnd(); {
			s, err := l.Read(at, l.FlushedEnd(), 1<<20)
			if err != nil {
				t.Fatal(err)
			}
			all, err = s.AppendTo(all)
			at = s.Next()
			s.Release()
			if err != nil {
				t.Fatal(err)
			}
		}
		return all
	}
	old = read()
	clock.Add(10_000)
	compactNow(t, e, l)
	if string(read()) != string(old) {
		t.Error("an open transaction was compacted")
	}
	check("with an open transaction")
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	_ = mem.Remove(path.Join("/d/t-0", logstate.SnapshotFile))
	e = mustOpen(t, o)
	w = newWatcher()
	lo.Observer = w
	l = mustLog(t, e, "t-0", lo)
	w.Reset(l.FlushedEnd())
	if got := l.Stable(l.FlushedEnd()); got != stable {
		t.Errorf("stable after a start is %d, want %d", got, stable)
	}
	check("started without a snapshot")
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
}
