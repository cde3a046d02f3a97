package tier

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/base/clock"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/testsupport/buckettest"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// calmWorld is a world without faults, whose leader has uploaded records of about size bytes and deleted them locally.
func calmWorld(t *testing.T, records, size int, objectBytes int64) *world {
	w := newWorld(t, 1, map[string]int{})
	w.calm, w.faults = true, 0
	l := w.current()
	l.objectBytes = objectBytes
	for n := range batch.Offset(records) {
		r := newRecord(n, 0, time.Now().UnixMilli()+int64(n), size)
		l.log.append(r)
		w.history = append(w.history, r)
	}
	l.log.high = l.log.end
	if err := l.run(t.Context(), plan{op: decisions.Extend, upload: true, all: true}, time.Now(), records); err != nil {
		t.Fatal(err)
	}
	_ = l.log.Trim(l.log.end)
	return w
}

// slowLog returns a Log whose downloads run concurrently and take 30 ms.
func (w *world) slowLog(ctx context.Context, budget int64) (Log, *buckettest.Faulty) {
	store := buckettest.Wrap(&w.objects)
	store.Inject(buckettest.Fault{Ops: buckettest.Get, Delay: 30 * time.Millisecond})
	w.settings.Downloads = 32
	return Log{newReader(ctx, store, w.reader.image, w.reader.settings, budget, w.reader.logger), simPartition, w.current().log}, store
}

func TestPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := calmWorld(t, 3*format.PageObjects+10, 1, 1)
		for _, c := range []struct {
			start          batch.Offset
			pages, objects int
		}{{0, 2, 778}, {100, 2, 678}, {300, 1, 478}, {600, 0, 178}} {
			l := w.current()
			_ = w.commit(advanceStart(l.key(), l.epoch, c.start))
			w.round(l)
			names, objects := w.referenced()
			pages := 0
			for name := range names {
				if strings.HasSuffix(name, ".page") {
					pages++
				}
			}
			if pages != c.pages || len(objects) != c.objects {
				t.Errorf("from offset %d: %d pages, %d objects; want %+v", c.start, pages, len(objects), c)
			}
			w.collect()
			w.checkReads()
		}
	})
}

func TestSequentialReadsAreReadAhead(t *testing.T) {
	if testing.Short() {
		t.Skip("it checksums 48 MiB several times")
	}
	synctest.Test(t, func(t *testing.T) {
		const records, size = 192, 250 << 10
		w := calmWorld(t, records, size, 16<<20)
		log, store := w.slowLog(t.Context(), 256<<20)
		began := time.Now()
		for next := batch.Offset(0); next < records; {
			got, err := log.Read(t.Context(), next, records, 1<<20)
			if err != nil {
				t.Fatal(err)
			}
			next = got.Next()
		}
		// The clock is simulated. Without read-ahead each of the 48 chunks would take a round trip.
		if trips := time.Since(began) / (30 * time.Millisecond); trips > 12 {
			t.Errorf("the read took %d round trips", trips)
		}
		gets, downloaded := store.Calls(buckettest.Get, ".log"), int64(0)
		for _, c := range gets {
			downloaded += c.Length
		}
		if downloaded != w.pointer().Bytes || len(gets) > 18 || len(store.Calls(buckettest.Get, ".chunks")) != 3 {
			t.Errorf("downloaded %d of %d bytes in %d requests", downloaded, w.pointer().Bytes, len(gets))
		}

		// With more readers than download slots, a request still gets several chunks.
		log, store = w.slowLog(t.Context(), 256<<20)
		w.settings.Downloads = 1
		var readers sync.WaitGroup
		for first := batch.Offset(0); first < records; first += records / 3 {
			readers.Go(func() {
				for next, end := first, first+records/3; next < end; {
					got, err := log.Read(t.Context(), next, end, 1<<20)
					if err != nil {
						t.Error(err)
						return
					}
					next = got.Next()
				}
			})
		}
		readers.Wait()
		time.Sleep(time.Hour)
		if gets := store.Calls(buckettest.Get, ".log"); len(gets) > 18 {
			t.Errorf("three readers made %d requests", len(gets))
		}
	})
}

func TestCorruptChunkSparesTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := calmWorld(t, 3, format.ChunkBytes/2, 16<<20) // a chunk each
		_, objects := w.referenced()
		name := simPartition.Log(objects[0])
		b := w.stored(name)
		b[1000] ^= 1
		if err := w.objects.Put(t.Context(), name, bucket.Bytes(b)); err != nil {
			t.Fatal(err)
		}
		log, _ := w.slowLog(t.Context(), 256<<20)
		if _, err := log.Read(t.Context(), 0, 3, 1<<20); !errors.Is(err, ErrStore) {
			t.Errorf("the corrupt chunk: %v", err)
		}
		if got, err := log.Read(t.Context(), 1, 3, 1<<20); err != nil || got.Next() != 2 {
			t.Errorf("the next chunk: up to %d, %v", got.Next(), err)
		}
		time.Sleep(time.Hour)
	})
}

func TestAnOversizedBatchIsNotDownloaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = format.ChunkBytes + 1000
		log, store := calmWorld(t, 1, size, 16<<20).slowLog(t.Context(), 256<<20)
		for _, maxBatch := range []int{size - 1, 2 * size} {
			got, err := await(t.Context(), func(w Waker) (Records, error) { return log.TryReadWithin(0, 1, 1, maxBatch, w) })
			downloads := len(store.Calls(buckettest.Get, ".log"))
			if fits := maxBatch > size; err != nil || (got.Size() > 0) != fits || (downloads > 0) != fits {
				t.Errorf("a limit of %d: %d bytes after %d downloads, %v", maxBatch, got.Size(), downloads, err)
			}
		}
		time.Sleep(time.Hour)
	})
}

// The limit on warnings does not apply to the reports.
func TestReadersReportEveryDefect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := calmWorld(t, 3, 1, 1)
		log, reported := Log{w.reader, simPartition, w.current().log}, map[string]batch.Offset{}
		log.r.onDefect = func(end batch.Offset, names ...string) { reported[names[0]] = end }
		_, objects := w.referenced()
		for _, o := range objects {
			name := simPartition.Log(o)
			_ = w.objects.Delete(t.Context(), name)
			if _, err := log.Read(t.Context(), o.Base, o.End, 1); !errors.Is(err, ErrStore) || reported[name] != o.End {
				t.Errorf("a read of %s: %v; reported %v", name, err, reported)
			}
		}
	})
}

func TestSuspectsSurviveARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, fsys := calmWorld(t, 3, 1, 1<<10), disk.NewMem()
		l := w.current()
		l.suspect("an object")
		w.reader.known = newCheckpoint()
		if err := errors.Join(fsys.MkdirAll("/d"), l.known.flush(fsys, "/d"), w.reader.known.load(fsys, "/d")); err != nil {
			t.Fatal(err)
		}
		w.lead(l.log)
		l = w.current()
		l.outage.confirmed.Store(true)
		l.observe(time.Now(), w.tier, w.settings)
		if l.log.uploaded != 0 {
			t.Errorf("in an outage, local retention may delete up to %d", l.log.uploaded)
		}
		w.settle()
		if len(l.known.get(l.key()).Suspects) > 0 {
			t.Errorf("after a check, the checkpoint has %+v", l.known.get(l.key()))
		}
	})
}

// After a crash the checkpoint is the last complete one, without the leftover of a write. A corrupt one states nothing.
func TestCheckpointAfterACrash(t *testing.T) {
	const name = "/" + checkpointName
	fsys, at, bound := disk.NewMem(), meta.TierKey{Partition: 1}, format.TimeBound{End: 5, MaxTimestamp: 7}
	c := newCheckpoint()
	c.update(at, func(k *format.Known) { k.Times = bound })
	if err := c.flush(fsys, "/"); err != nil {
		t.Fatal(err)
	}
	fsys, c = fsys.Crash(rand.New(rand.NewPCG(1, 1)), 0), newCheckpoint()
	err := errors.Join(disk.ReplaceFile(fsys, name+disk.TmpSuffix, []byte("{")), c.load(fsys, "/"))
	if files, _ := fsys.ReadDir("/"); err != nil || c.get(at).Times != bound || len(files) != 1 {
		t.Fatalf("loaded %+v, and left %v: %v", c.get(at), files, err)
	}
	b, _ := disk.ReadFile(fsys, name, maxCheckpointBytes)
	c = newCheckpoint()
	err = errors.Join(disk.ReplaceFile(fsys, name, bytes.Replace(b, []byte(":7"), []byte(":6"), 1)), c.load(fsys, "/"))
	if !errors.Is(err, format.ErrCorrupt) || c.get(at).Times != (format.TimeBound{}) {
		t.Errorf("loaded %+v from a corrupt file: %v", c.get(at), err)
	}
}

// A new replica has not seen the timestamps of the remote records. It learns them from the manifest once it leads.
func TestNewReplicaLearnsTheTimeBound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := calmWorld(t, 3, 1, 1<<10)
		time.Sleep(time.Hour)
		w.tier.LocalBytes = 0
		w.extend(6)
		w.settle()
		w.reader.known = newCheckpoint()
		w.lead(w.current().log.replica(6))
		log, newest := Log{w.reader, simPartition, w.current().log}, w.history[2].MaxTimestamp()
		if !log.mayBeRemote(newest + 1) {
			t.Error("the replica trusts a bound that it cannot have")
		}
		w.settle()
		if !log.mayBeRemote(newest) || log.mayBeRemote(newest+1) {
			t.Errorf("the bound is %+v, want %d", log.r.known.get(log.key()).Times, newest)
		}
	})
}

// A thousand random readers share a cache of a few chunks. Some give up before their download ends (KAFKA-19763).
func TestRandomReadersStayWithinTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const records, budget = 400, 384 << 10
		w := calmWorld(t, records, 4<<10, 1)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		log, _ := w.slowLog(ctx, budget)
		var readers sync.WaitGroup
		for n := range map[bool]int{true: 100, false: 1000}[testing.Short()] {
			readers.Go(func() {
				ctx, cancel := context.WithTimeout(ctx, []time.Duration{time.Hour, time.Hour, 100 * time.Millisecond}[n%3])
				defer cancel()
				offset := batch.Offset(rand.N(records))
				got, err := log.Read(ctx, offset, records, 1)
				if (err != nil || got.Next() != offset+1) && (n%3 < 2 || !errors.Is(err, context.DeadlineExceeded)) {
					t.Errorf("reader %d at offset %d: up to %d, %v", n, offset, got.Next(), err)
				}
				if c := log.r.cache; c.size() > c.budget {
					t.Errorf("the cache has %d of %d bytes", c.size(), c.budget)
				}
			})
		}
		readers.Wait()
		time.Sleep(time.Hour)
		c := log.r.cache
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.running+len(c.queue) > 0 || c.fresh.Len()+c.used.Len()+c.kept.Len() != len(c.entries) {
			t.Errorf("%d downloads run, and %d are queued", c.running, len(c.queue))
		}
	})
}

func TestThrottle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit, began := &throttle{rate: func() int64 { return 1000 }}, time.Now()
		var requests sync.WaitGroup
		for range 11 {
			requests.Go(func() { _ = limit.wait(t.Context(), 3000) })
		}
		requests.Wait()
		if took := time.Since(began).Round(time.Second); took != 30*time.Second {
			t.Errorf("the last request started after %v of simulated time", took)
		}
	})
}

func TestExpired(t *testing.T) {
	now := time.Now()
	ago := func(hours int) int64 { return now.Add(-time.Duration(hours) * time.Hour).UnixMilli() }
	byTime, bySize := topics.Tier{RetentionTime: 5 * time.Hour}, topics.Tier{RetentionBytes: 90}
	for name, c := range map[string]struct {
		object format.Object
		tier   topics.Tier
		want   bool
	}{
		"old records":             {format.Object{MaxTimestamp: ago(6), Uploaded: ago(0)}, byTime, true},
		"recent records":          {format.Object{MaxTimestamp: ago(4), Uploaded: ago(3)}, byTime, false},
		"no timestamps":           {format.Object{MaxTimestamp: -1, Uploaded: ago(4)}, byTime, false},
		"timestamps of 9999":      {format.Object{MaxTimestamp: 1 << 48, Uploaded: ago(6)}, byTime, true},
		"a backdated upload":      {format.Object{MaxTimestamp: ago(4), Uploaded: ago(100)}, byTime, false},
		"the limit remains":       {format.Object{Size: 10}, bySize, true},
		"less would remain":       {format.Object{Size: 11}, bySize, false},
		"obsolete copies counted": {format.Object{Size: 10}, topics.Tier{RetentionBytes: 90, Compact: true}, false},
	} {
		if got := expired(c.object, c.tier, 100, clock.Func(func() time.Time { return now })); got != c.want {
			t.Errorf("%s: expired is %t", name, got)
		}
	}
}

func TestBacklogAge(t *testing.T) {
	var b backlog
	now := time.Now()
	for second := range batch.Offset(7 * 24 * 3600) {
		if second%7 == 0 {
			b.update(now.Add(time.Duration(second)*time.Second), 0, second+1, time.Minute)
		}
	}
	if now = now.Add(7 * 24 * time.Hour); b.age(now) != 7*24*time.Hour || len(b) > 200 {
		t.Errorf("after a week's outage the age is %v, with %d samples", b.age(now), len(b))
	}
	b.update(now, 6*24*3600, 7*24*3600, time.Minute)
	if age := b.age(now); age > 24*time.Hour || age < 12*time.Hour {
		t.Errorf("with a day left to upload the age is %v", age)
	}
}

// extend appends records of one byte, up to an offset.
func (w *world) extend(end batch.Offset) {
	log := w.current().log
	for log.end < end {
		w.history = append(w.history, newRecord(log.end, w.current().epoch, time.Now().UnixMilli(), 1))
		log.append(w.history[len(w.history)-1])
	}
	log.high = end
}

// settle runs rounds until none is due.
func (w *world) settle() {
	for n := 0; n < 3 || w.current().plan(time.Now().Add(time.Hour), w.settings).due(); n++ {
		w.round(w.current())
		if n == 100 {
			w.t.Fatal("the rounds do not end")
		}
	}
}

// commitUnchecked commits a pointer without checking the bucket against it.
func (w *world) commitUnchecked(_ context.Context, c decisions.PointerCommit) error {
	changes, errs := decisions.CommitPointers(w.image, []decisions.PointerCommit{c})
	w.apply(changes)
	return errs[0]
}

// Whatever the bucket loses, the leader uploads its local records again before it deletes them. Readers get an error for
// the others, until the operator puts the objects back.
func TestLostObjects(t *testing.T) {
	const uploaded, local = 3 * (format.MaxManifestObjects + 20), 3*100 + 1 // the local log starts inside an object and a page
	for _, suffix := range []string{".log", ".manifest", ".page", ""} {
		for _, how := range []string{"missing", "corrupt", "missing, and cached"} {
			t.Run(suffix+" "+how, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := newWorld(t, 1, map[string]int{})
					w.calm, w.faults, w.tier.LocalBytes = true, 0, 0
					log := w.current().log
					w.extend(uploaded)
					w.current().objectBytes = 3 * sizeOf(w.history[:1])
					if err := w.current().run(t.Context(), plan{op: decisions.Extend, upload: true, all: true}, time.Now(), uploaded); err != nil {
						t.Fatal(err)
					}
					_ = log.Trim(local)
					names, _ := w.referenced()
					saved := map[string][]byte{}
					for name, exists := range names {
						if exists && strings.HasSuffix(name, suffix) {
							saved[name] = w.stored(name)
							_ = w.objects.Delete(t.Context(), name)
							if how == "corrupt" {
								_ = w.objects.Put(t.Context(), name, bucket.Bytes([]byte("{}")))
							}
						}
					}
					if how != "missing, and cached" {
						w.lead(log)
					}
					l := w.current()
					l.commit = w.commitUnchecked
					w.tier.LocalBytes = 1
					l.observe(time.Now(), w.tier, w.settings)
					if log.uploaded > local {
						t.Fatalf("before any check, the engine may delete up to %d", log.uploaded)
					}
					w.extend(uploaded + 5)
					w.settle()
					if log.uploaded < uploaded || w.pointer().End != log.end {
						t.Fatalf("the engine may delete up to %d, and the pointer is %+v", log.uploaded, w.pointer())
					}
					_ = log.Trim(log.uploaded)
					read := func(next batch.Offset) error {
						for reader := (Log{w.newReader(&w.objects), simPartition, log}); next < log.end; {
							got, err := reader.Read(t.Context(), next, log.end, 1)
							if err != nil {
								return err
							}
							if !bytes.Equal(got.Buffers()[0], w.history[next].Batch) {
								t.Fatalf("offset %d has another batch", next)
							}
							next = got.Next()
						}
						return nil
					}
					if err := read(local); err != nil {
						t.Errorf("the records that were local: %v", err)
					}
					if err := read(0); !errors.Is(err, ErrStore) && (suffix != ".manifest" || how != "missing, and cached") {
						t.Errorf("the records that were not: %v", err)
					}
					for name, b := range saved {
						_ = w.objects.Put(t.Context(), name, bucket.Bytes(b))
					}
					if err := read(0); err != nil {
						t.Errorf("with the objects back: %v", err)
					}
					w.tier.RetentionBytes = sizeOf(w.history[1:]) - sizeOf(w.history[:2]) + 1 // too much to spare the first object
					w.lead(log)
					w.settle()
					if w.pointer().Start != 0 || w.pointer().Bytes > sizeOf(w.history) {
						t.Errorf("records count twice: of %d bytes, the pointer is %+v", sizeOf(w.history), w.pointer())
					}
					w.tier.RetentionBytes = sizeOf(w.history[local:]) // the clipped object can go too
					w.settle()
					if w.pointer().Start != local && how != "missing, and cached" {
						t.Errorf("with room for the records from %d on, the pointer is %+v", local, w.pointer())
					}
				})
			})
		}
	}
}

// The entry for a lost manifest counts the bytes below the start too. When the manifest is back, retention must not.
func TestRetentionAfterLostManifest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := calmWorld(t, 30, 1, 1)
		l, name := w.current(), simPartition.Manifest(format.Stamp(w.pointer().Manifest))
		saved := w.stored(name)
		_ = w.commit(advanceStart(l.key(), l.epoch, 20))
		_ = w.objects.Delete(t.Context(), name)
		w.lead(l.log)
		w.current().commit = w.commitUnchecked
		w.settle()
		_ = w.objects.Put(t.Context(), name, bucket.Bytes(saved))
		w.lead(l.log)
		for _, kept := range []batch.Offset{10, 4} {
			w.tier.RetentionBytes = sizeOf(from(w.history, 30-kept))
			w.settle()
			if w.pointer().Start != 30-kept || w.pointer().Bytes != w.tier.RetentionBytes {
				t.Fatalf("with room for %d records of 30, the pointer is %+v", kept, w.pointer())
			}
		}
	})
}

// A store that acknowledges an upload and keeps nothing gets no commit.
func TestUploadsAreConfirmed(t *testing.T) {
	for _, kind := range []string{".log", ".manifest"} {
		synctest.Test(t, func(t *testing.T) {
			w := calmWorld(t, 3, 1, 1<<10)
			store := buckettest.Wrap(&w.objects)
			w.current().store = store
			works := store.Inject(buckettest.Fault{Ops: buckettest.Put, Contains: kind, Drop: true})
			w.extend(6)
			for range 10 {
				w.round(w.current())
			}
			if at := w.pointer(); at.End != 3 || len(store.Calls(buckettest.Put, kind)) == 0 {
				t.Errorf("without its %s, the pointer is %+v", kind, at)
			}
			works()
			w.drain()
		})
	}
}

func TestHousekeepingInAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := calmWorld(t, 3, 1, 1<<10)
		w.tier.LocalBytes = 0
		w.extend(6)
		w.settle()
		w.lead(w.current().log) // with an empty cache
		l, store := w.current(), buckettest.Wrap(&w.objects)
		store.Inject(buckettest.Fault{Ops: buckettest.Any, Fail: true})
		l.store, w.tier.LocalBytes = store, 1
		w.extend(9)
		w.round(l)
		l.observe(time.Now(), w.tier, w.settings)
		if l.log.uploaded != 6 || !l.log.ahead {
			t.Errorf("local retention may delete up to %d; compaction continues: %t", l.log.uploaded, l.log.ahead)
		}
		l.suspect("an object")
		l.observe(time.Now(), w.tier, w.settings)
		if l.log.uploaded != 0 {
			t.Errorf("with a suspect, local retention may delete up to %d", l.log.uploaded)
		}

		time.Sleep(time.Hour)
		for retention, want := range map[time.Duration]bool{time.Minute: true, 2 * time.Hour: false} {
			l.tier.RetentionTime = retention
			if _, got := l.localRetention(); got != want {
				t.Errorf("with a retention of %v, records expire: %t", retention, got)
			}
		}
	})
}

func TestCongestion(t *testing.T) {
	c := congestion{configured: func() int { return 10 }}
	for n, step := range []struct {
		err   error
		limit int
	}{{bucket.ErrStalled, 5}, {bucket.ErrStalled, 2}, {bucket.ErrRejected, 2}, {bucket.ErrStalled, 1}, {bucket.ErrStalled, 1}, {nil, 2}} {
		c.note(step.err)
		if c.limit() != step.limit {
			t.Errorf("step %d: the limit is %d", n, c.limit())
		}
	}
}

func TestLacksMarker(t *testing.T) {
	for name, c := range map[string]struct {
		log  []engine.ProducerState
		want bool
	}{
		"the log was restarted":      {nil, true},
		"it ends before the marker":  {[]engine.ProducerState{{ID: 1, Last: 9, TxnStart: 8}}, true},
		"it has the marker":          {[]engine.ProducerState{{ID: 1, Last: 9, TxnStart: batch.NoOffset}}, false},
		"it has more of its records": {[]engine.ProducerState{{ID: 1, Last: 10, TxnStart: 8}}, true},
		"the producer has continued": {[]engine.ProducerState{{ID: 1, Last: 11, TxnStart: 11}}, false},
	} {
		if _, got := lacksMarker(c.log, format.OpenTxn{ProducerID: 1}, 10); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

func TestAFewFailuresAreNoOutage(t *testing.T) {
	o, start, busy := outage{after: 5 * time.Minute}, time.Unix(1e9, 0), errors.New("503 SlowDown")
	for _, step := range []struct {
		minute time.Duration
		err    error
		want   bool
	}{{0, busy, false}, {4, busy, false}, {5, nil, false}, {6, busy, false}, {11, busy, true}, {12, bucket.ErrNotFound, false},
		{13, busy, false}} {
		o.note(step.err, start.Add(step.minute*time.Minute))
		if o.confirmed.Load() != step.want {
			t.Errorf("after %v in minute %d, the outage is confirmed: %t", step.err, step.minute, !step.want)
		}
	}
}

// What compaction has removed leaves the bucket by max.compaction.lag.ms, however little it is and whichever broker leads. A log
// that has not been compacted since is not uploaded again.
func TestErasure(t *testing.T) {
	for _, lag := range []time.Duration{0, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 3, map[string]int{})
			w.calm, w.faults, w.tier = true, 0, topics.Tier{Enabled: true, Compact: true, MaxCompactionLag: lag}
			log := w.current().log
			after := func(d time.Duration) meta.Pointer {
				time.Sleep(d)
				w.lead(log)
				for range 3 {
					w.round(w.current())
				}
				return w.pointer()
			}
			for n, key := range []string{"a", "b", "c", "d", "a"} {
				r := newRecord(batch.Offset(n), 0, time.Now().UnixMilli(), 10)
				r.key, r.value = key, "v"
				log.append(r)
				w.history = append(w.history, r)
			}
			log.high = log.end
			uploaded := after(0)
			log.compact(log.end)
			if early := after(time.Minute); early != uploaded || uploaded.End != log.end {
				t.Fatalf("lag %v: before the deadline, pointer %+v became %+v", lag, uploaded, early)
			}
			due := after(time.Hour)
			if erased := due.Bytes == sizeOf(log.records); erased != (lag > 0) {
				t.Errorf("lag %v: the bucket has %d bytes, and the log %d", lag, due.Bytes, sizeOf(log.records))
			}
			if idle := after(2 * time.Hour); idle != due {
				t.Errorf("lag %v: an unchanged log was uploaded again", lag)
			}
		})
	}
}
