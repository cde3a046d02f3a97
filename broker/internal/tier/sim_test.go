package tier

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/base/clock"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/testsupport/buckettest"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/tools/testenv"
)

var (
	simSeeds = flag.Int("sim.seeds", testenv.Size(40, 10_000), "number of seeds that TestTiering runs")
	simSeed  = flag.Uint64("sim.seed", 0, "the first of them")
)

// TestTiering simulates one partition with the real leader, reader, cache and commit rule, on one goroutine. Before and
// after every request and commit, anything else may happen: appends, elections, retention, compaction, garbage
// collection, and the rounds of other leaders, deposed or not.
func TestTiering(t *testing.T) {
	testenv.Costly(t)
	testenv.SkipSlowRace(t)
	seeds, seen := *simSeeds, map[string]int{}
	if testing.Short() {
		seeds = 1
	}
	for seed := range uint64(seeds) {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, *simSeed+seed, seen)
			for range 400 {
				w.step()
			}
			w.drain()
		})
	}
	t.Log(seen)
	for _, event := range []string{"merge", "rewrite", "replace", "rejected commit", "retention", "restart", "remote read", "failed read",
		"local lookup"} {
		if seen[event] == 0 && seeds >= 40 {
			t.Errorf("no seed had a %s", event)
		}
	}
}

var simPartition = format.Partition{Topic: "t", ID: meta.UUID{1}}

type world struct {
	t        *testing.T
	seed     uint64
	rand     *rand.Rand
	seen     map[string]int
	settings config.Remote
	tier     topics.Tier
	image    *meta.Image
	objects  buckettest.Memory
	written  map[string]bool
	reader   *Reader

	history []*record // all records of the current leader's lineage, including deleted and compacted ones
	leaders []*simLeader
	delayed []decisions.PointerCommit
	faults  float64 // the probability that a request fails
	depth   int     // of nested steps
	rebuilt bool    // a leader has taken its manifest for lost, and with it the remote leader epochs
	calm    bool    // nothing happens between requests
}

type simLeader struct {
	*leader
	log      *modelLog
	busy     bool
	rewrites bool // its current or last round
}

func newWorld(t *testing.T, seed uint64, seen map[string]int) *world {
	w := &world{t: t, seed: seed, rand: rand.New(rand.NewPCG(seed, 0)), seen: seen, written: map[string]bool{}, image: new(meta.Image),
		settings: config.Remote{UploadInterval: time.Second, Uploads: 1, Downloads: 4, UploadBytesPerSecond: math.MaxInt64,
			DownloadBytesPerSecond: math.MaxInt64}}
	w.tier = topics.Tier{Enabled: true, Compact: seed%3 == 0, RetentionBytes: []int64{0, 0, 6 << 10, 0}[seed%4]}
	if !w.tier.Compact {
		w.tier.LocalBytes = 1
	} else if seed%2 == 0 {
		w.tier.MaxCompactionLag = 10 * time.Second
	}
	w.faults = []float64{0, 0.05, 0.3}[w.rand.IntN(3)]
	enable, _ := meta.EnableRemoteStorage(w.image)
	w.apply(append(enable, meta.NewTopic(simPartition.ID, "t", nil, meta.Placement{Replicas: meta.Replicas{Brokers: []int32{1}}})...))
	w.reader = w.newReader(simStore{w, false})
	w.lead(new(modelLog))
	return w
}

func (w *world) newReader(s bucket.Store) *Reader {
	r := newReader(w.t.Context(), s, func() *meta.Image { return w.image }, func() config.Remote { return w.settings }, 64<<10,
		slog.New(slog.DiscardHandler))
	r.spawn, r.random = func(f func()) { f() }, w.rand.Uint64
	return r
}

func (w *world) violation(rule, format string, args ...any) {
	w.t.Helper()
	w.t.Fatalf("seed %d: violation of %s: %s; pointer %+v", w.seed, rule, fmt.Sprintf(format, args...), w.pointer())
}

func (w *world) apply(changes []meta.Change) {
	next, err := w.image.With(w.image.Index()+1, changes...)
	if err != nil {
		w.t.Fatal(err)
	}
	w.image = next
}

func (w *world) pointer() meta.Pointer {
	p, _ := w.image.Tiers.Pointer(simPartition.ID, 0)
	return p
}

func (w *world) current() *simLeader   { return w.leaders[len(w.leaders)-1] }
func (w *world) chance(p float64) bool { return w.rand.Float64() < p }

// between returns a random offset in [lo, hi].
func (w *world) between(lo, hi batch.Offset) batch.Offset {
	return lo + batch.Offset(w.rand.Int64N(int64(max(hi-lo, 0)+1)))
}

func (w *world) lead(log *modelLog) {
	epoch := batch.Epoch(len(w.leaders))
	w.apply(meta.Place(simPartition.ID, meta.Placement{Replicas: meta.Replicas{Brokers: []int32{1}, Epoch: epoch}}))
	u := &uploader{Reader: w.newReader(simStore{w, true}), commit: w.propose, clock: clock.Func(time.Now),
		objectBytes: 16 << 10,
		congestion:  &congestion{configured: func() int { return 1 }},
		puts:        &semaphore{limit: func() int { return 1 }}, throttle: &throttle{rate: func() int64 { return math.MaxInt64 }}}
	u.known.all = maps.Clone(w.reader.known.all) // as after a restart
	w.reader.known = u.known
	if w.seed%2 == 0 {
		u.objectBytes = 2 << 10
	}
	w.leaders = append(w.leaders, &simLeader{leader: u.newLeader(simPartition, epoch, racingLog{log, w}, w.tier), log: log})
}

// racingLog is a leader's view of its log. The engine's retention runs concurrently, so it may precede any call.
type racingLog struct {
	*modelLog
	w *world
}

func (l racingLog) race() *modelLog {
	if w := l.w; !w.calm && !w.tier.Compact && len(w.leaders) > 0 && w.current().log == l.modelLog && w.chance(0.05) {
		w.cleanLocally(l.modelLog)
	}
	return l.modelLog
}

func (l racingLog) Start() batch.Offset                 { return l.race().Start() }
func (l racingLog) Ends() (high, stable batch.Offset)   { return l.race().Ends() }
func (l racingLog) BytesFrom(offset batch.Offset) int64 { return l.race().BytesFrom(offset) }
func (l racingLog) Expired(bytes int64, age time.Duration) batch.Offset {
	return l.race().Expired(bytes, age)
}
func (l racingLog) Read(offset, end batch.Offset, maxBytes int) (engine.Span, error) {
	return l.race().Read(offset, end, maxBytes)
}
func (l racingLog) Aborted(dst []engine.AbortedTxn, offset, end batch.Offset) ([]engine.AbortedTxn, error) {
	return l.race().Aborted(dst, offset, end)
}

func (w *world) step() {
	l := w.current()
	switch n := w.rand.IntN(100); {
	case n < 35:
		w.produce()
	case n < 50:
		l.log.high = w.between(l.log.high, l.log.end)
	case n < 60:
		w.cleanLocally(l.log)
	case n < 64:
		w.collect()
	case n < 66 && len(w.delayed) > 0:
		_ = w.commit(w.delayed[0])
		w.delayed = w.delayed[1:]
	case n < 67 && w.chance(0.5):
		_ = w.commit(advanceStart(l.key(), l.epoch, w.between(l.log.start/2, l.log.high/2))) // DeleteRecords
	case n < 68 && w.seed%5 > 0:
		w.elect()
	case n < 72:
		w.checkReads()
	case n < 76 && len(w.leaders) > 1:
		w.round(w.leaders[len(w.leaders)-2])
	case n < 77 && w.faults > 0 && w.depth == 0: // the controller's audit
		l.suspect(simPartition.Manifest(format.Stamp(w.pointer().Manifest)))
	default:
		w.round(l)
	}
}

// interleave lets other things happen in the middle of a round.
func (w *world) interleave() {
	if l := w.current(); l.busy && l.rewrites && w.chance(0.3) { // two compactions remove a record and then its tombstone
		w.cleanLocally(l.log)
		w.cleanLocally(l.log)
	}
	for w.depth++; !w.calm && w.depth < 3 && w.chance(0.45); {
		w.step()
	}
	w.depth--
}

func (w *world) produce() {
	l := w.current()
	log, size := l.log, 50
	if w.tier.Compact {
		size = 2000
	}
	r := newRecord(log.end, l.epoch, time.Now().UnixMilli()-w.rand.Int64N(5000), size)
	switch {
	case w.tier.Compact:
		r.key, r.value = fmt.Sprint(w.rand.IntN(4)+int(log.end)/20), []string{"", fmt.Sprint(l.epoch, log.end)}[w.rand.IntN(2)]
	case log.open == nil && w.chance(0.15):
		log.open = &modelTxn{AbortedTxn: engine.AbortedTxn{ProducerID: batch.ProducerID(w.rand.Int64()), First: log.end}}
		r.txn, r.open = log.open, true
	case log.open != nil:
		r.txn, r.open = log.open, w.chance(0.7)
		if !r.open {
			log.open.Last, log.open.aborted, log.open = log.end, w.chance(0.5), nil
		}
	}
	log.append(r)
	w.history = append(w.history, r)
}

// cleanLocally does what the engine may do below the uploaded offset.
func (w *world) cleanLocally(log *modelLog) {
	_, stable := log.Ends()
	end := min(log.uploaded, stable)
	if end > max(w.pointer().End, log.start) {
		w.violation("R1", "the engine may delete up to %d", end)
	}
	if w.tier.Compact && log.ahead {
		end = stable
	}
	if end <= log.start {
		return
	}
	if w.tier.Compact {
		log.compact(end)
	} else if w.seed%5 > 0 || w.chance(0.02) { // some seeds keep enough for merges
		_ = log.Trim(w.between(log.start, end))
	}
}

// elect starts a new leader epoch. After an unclean election the new leader aligns its log as package topics does.
func (w *world) elect() {
	old, at := w.current().log, w.pointer()
	end := old.end
	if w.chance(0.5) {
		end = w.between(0, old.end)
		for rest := below(w.history, end); len(rest) > 0 && rest[len(rest)-1].open; rest = rest[:len(rest)-1] {
			end--
		}
	}
	if end >= at.End { // a replica that is not behind the bucket has what replaced its compacted records
		end = max(end, min(old.cleaned, old.end))
	}
	log := old.replica(end)
	reach := at.End
	if w.tier.Compact {
		reach = at.Start
	}
	if end < reach || end < old.start {
		w.seen["restart"]++
		end = max(reach, old.start)
		log = &modelLog{start: end, end: end, high: end}
	}
	w.history = below(w.history, end)
	if w.tier.Compact && end < old.cleaned {
		w.history = slices.Clone(log.records) // the local log wins
	}
	w.lead(log)
}

func (w *world) round(l *simLeader) {
	time.Sleep(time.Duration(w.rand.IntN(1500)) * time.Millisecond)
	if l.busy {
		l.observe(time.Now(), w.tier, w.settings)
		return
	}
	l.busy = true
	defer func() { l.busy = false }()
	Log{l.Reader, simPartition, l.log}.noteDeletions()
	l.observe(time.Now(), w.tier, w.settings)
	if start, ok := l.localRetention(); ok {
		_ = w.propose(w.t.Context(), advanceStart(l.key(), l.epoch, start))
	}
	if p := l.plan(time.Now(), w.settings); p.due() {
		l.rewrites = p.rewrite
		if err := l.run(w.t.Context(), p, time.Now(), 1+w.rand.IntN(4)); err == nil && p.rewrite && p.op == decisions.Extend {
			w.seen["rewrite"]++
		}
	}
}

// propose is a leader's commit. It may be lost, take effect late, or take effect and report a failure.
func (w *world) propose(_ context.Context, c decisions.PointerCommit) error {
	if l := w.current(); c.Op == decisions.AdvanceStart && c.Epoch == l.epoch && !w.tier.Compact {
		w.seen["retention"]++
		if w.tier.RetentionBytes == 0 || sizeOf(from(w.history, c.Pointer.Start)) < w.tier.RetentionBytes {
			w.violation("R5", "retention deletes up to %d, which leaves less than its limit", c.Pointer.Start)
		}
	}
	w.interleave()
	defer w.interleave()
	if !w.chance(w.faults) {
		return w.commit(c)
	}
	if w.chance(0.5) {
		w.delayed = append(w.delayed, c)
	} else if w.chance(0.5) {
		_ = w.commit(c)
	}
	return context.DeadlineExceeded
}

func (w *world) commit(c decisions.PointerCommit) error {
	before := w.pointer()
	changes, errs := decisions.CommitPointers(w.image, []decisions.PointerCommit{c})
	w.apply(changes)
	if errs[0] != nil {
		w.seen["rejected commit"]++
		return errs[0]
	}
	at := w.pointer()
	_, stable := w.current().log.Ends()
	switch {
	case c.Epoch != w.current().epoch || at.Manifest != before.Manifest && c.Base != before.Manifest:
		w.violation("R4", "a commit of epoch %d on top of %v replaced %v", c.Epoch, c.Base, before.Manifest)
	case at.Start < before.Start || at.End < before.End && !w.tier.Compact:
		w.violation("R5", "the pointer went back from %+v", before)
	case at.End > max(before.End, at.Start, stable):
		w.violation("R2", "uploaded above the last stable offset, %d", stable)
	case c.Op == decisions.Replace:
		w.seen["replace"]++
	}
	if c.Op != decisions.AdvanceStart {
		w.checkBucket()
	}
	return nil
}

// referenced returns the names that the pointer references, and the entries of its objects.
func (w *world) referenced() (names map[string]bool, all []format.Object) {
	at := w.pointer()
	if !at.HasManifest() {
		return nil, nil
	}
	name := simPartition.Manifest(format.Stamp(at.Manifest))
	m, err := format.DecodeManifest(format.Stamp(at.Manifest), w.stored(name))
	if err != nil {
		w.violation("R3", "%s: %v", name, err)
	}
	names = map[string]bool{name: true}
	for o, err := range objectsOf(m, 0, func(ref format.PageRef) (*format.Page, error) {
		w.rebuilt = w.rebuilt || ref.Lost
		return format.ReadPage(simPartition, ref, func(name string) ([]byte, error) {
			names[name] = true
			return w.stored(name), nil
		})
	}) {
		if err != nil {
			w.violation("R3", "%v", err)
		}
		names[simPartition.Log(o)], names[simPartition.Chunks(o)], all = true, o.TableSize > 0, append(all, o)
	}
	return names, all
}

func (w *world) stored(name string) []byte {
	b, err := bucket.ReadAll(w.t.Context(), &w.objects, name, format.MaxObjectBytes)
	if err != nil {
		w.violation("R3", "the pointer references a missing object: %v", err)
	}
	return b
}

// checkBucket compares what a restore would get with the history.
func (w *world) checkBucket() {
	at, got := w.pointer(), []*record(nil)
	_, objects := w.referenced()
	for _, o := range objects {
		w.seen["merge"] += o.Level
		if o.TableSize > 0 {
			w.stored(simPartition.Chunks(o))
		}
		for rest := w.stored(simPartition.Log(o)); len(rest) > 0; {
			b, _ := batch.First(rest)
			rest = rest[len(b):]
			if b.BaseOffset() < at.Start || b.BaseOffset() >= o.End {
				continue
			}
			if same := from(w.history, b.BaseOffset()); len(same) > 0 && bytes.Equal(same[0].Batch, b) {
				got = append(got, same[0])
			} else {
				w.violation("R6", "the bucket has another batch at offset %d", b.BaseOffset())
			}
		}
	}
	state := func(all []*record) map[string]string {
		m := map[string]string{}
		for _, r := range all {
			m[r.key] = r.value
			if r.value == "" {
				delete(m, r.key)
			}
		}
		return m
	}
	end := at.End
	if local := w.current().log; w.tier.Compact { // a rewrite may also reflect compacted records after its last batch
		last := local.end
		if rest := from(local.records, at.End); len(rest) > 0 {
			last = rest[0].BaseOffset()
		}
		for end < last && !maps.Equal(state(got), state(below(from(w.history, at.Start), end))) {
			end++
		}
	}
	switch want := below(from(w.history, at.Start), end); {
	case w.tier.Compact && !maps.Equal(state(got), state(want)):
		w.violation("R6", "a restore would give %v, want %v", state(got), state(want))
	case !w.tier.Compact && !slices.Equal(got, want):
		w.violation("R5", "the bucket has %d of %d records", len(got), len(want))
	}
}

// collect deletes garbage as early as any horizon could.
func (w *world) collect() {
	names, _ := w.referenced()
	_ = w.objects.List(w.t.Context(), "", func(o bucket.Object) error {
		if n, _ := format.ParseName(o.Name); !names[o.Name] && n.Stamp.Compare(format.Stamp(w.pointer().Manifest)) <= 0 {
			return w.objects.Delete(w.t.Context(), o.Name)
		}
		return nil
	})
}

// checkReads consumes the partition from a random offset, and looks up a timestamp and an epoch.
func (w *world) checkReads() {
	if w.tier.Compact {
		return
	}
	local, ctx := w.current().log, w.t.Context()
	log := Log{w.reader, simPartition, local}
	start := w.pointer().Start
	_, stable := local.Ends()
	failed := func(err error) bool {
		if err != nil && (!errors.Is(err, ErrStore) || w.faults == 0) {
			w.violation("R7", "%v", err)
		}
		if err != nil {
			w.seen["failed read"]++
		}
		return err != nil
	}
	for next := w.between(start, stable); next < stable; {
		got, err := log.Read(ctx, next, stable, w.rand.IntN(3000))
		if failed(err) {
			return
		}
		if next < local.start {
			w.seen["remote read"]++
		}
		var want []byte
		for _, r := range below(from(w.history, next), got.Next()) {
			want = append(want, r.Batch...)
			if r.txn != nil && r.open && r.txn.aborted != slices.Contains(got.Aborted, r.txn.AbortedTxn) {
				w.violation("R7", "offset %d is aborted: %t; the list is %v", r.BaseOffset(), r.txn.aborted, got.Aborted)
			}
		}
		if len(want) == 0 || !bytes.Equal(bytes.Join(got.Buffers(), nil), want) {
			w.violation("R7", "a read at %d gave %d bytes up to %d, want %d", next, got.Size(), got.Next(), len(want))
		}
		next = got.Next()
		got.Release()
	}
	if c := w.reader.cache; c.size() > c.budget {
		w.violation("R9", "the cache has %d bytes", c.size())
	}
	if start < local.start {
		w.checkLookups(log, from(w.history, start), failed)
	}
}

func (w *world) checkLookups(log Log, live []*record, failed func(error) bool) {
	ctx, r := w.t.Context(), live[w.rand.IntN(len(live))]
	want, _, _ := findTime(live, r.MaxTimestamp())
	if !log.mayBeRemote(r.MaxTimestamp()) && w.pointer().MaxTimestamp >= r.MaxTimestamp() {
		w.seen["local lookup"]++
	}
	if got, _, err := log.OffsetForTime(ctx, r.MaxTimestamp()); !failed(err) && got != want {
		w.violation("R7", "found %+v by time, want %+v", got, want)
	}
	want, _, _ = findNewest(live)
	if got, _, err := log.MaxTimestamp(ctx); !failed(err) && got != want {
		w.violation("R7", "the newest record is %+v, want %+v", got, want)
	}
	end := w.current().log.end
	if n := slices.IndexFunc(live, func(x *record) bool { return x.LeaderEpoch() > r.LeaderEpoch() }); n >= 0 {
		end = live[n].BaseOffset()
	}
	if epoch, got, _, err := log.EpochEnd(ctx, r.LeaderEpoch()); !failed(err) && !w.rebuilt &&
		(epoch != r.LeaderEpoch() || got != end) {
		w.violation("R7", "epoch %d ends at %d in epoch %d, want %d", r.LeaderEpoch(), got, epoch, end)
	}
}

// drain ends the faults, and checks that everything gets uploaded and no orphan stays.
func (w *world) drain() {
	l := w.current()
	for w.produce(); l.log.open != nil; {
		w.produce()
	}
	w.calm, w.faults, l.log.high = true, 0, l.log.end
	time.Sleep(2 * errorTime)
	for n := 0; w.pointer().End != l.log.end || l.plan(time.Now(), w.settings).due(); n++ {
		w.round(l)
		if n == 200 {
			w.violation("R5", "the backlog up to %d does not drain", l.log.end)
		}
	}
	w.checkReads()
	w.collect()
	names, objects := w.referenced()
	stored, _ := bucket.Objects(w.t.Context(), &w.objects, "")
	for _, o := range stored {
		if n, _ := format.ParseName(o.Name); !names[o.Name] {
			w.violation("R4", "%s, of epoch %d, is never collected", o.Name, n.Stamp.Epoch)
		}
	}
	if len(objects) > 0 && objects[0].End <= w.pointer().Start {
		w.violation("R4", "the manifest keeps the deleted object %+v", objects[0])
	}
}

// simStore is the bucket as one broker sees it.
type simStore struct {
	*world
	interleaves bool
}

func (s simStore) pause() {
	if s.interleaves {
		s.interleave()
	}
}

func (s simStore) Put(ctx context.Context, name string, body bucket.Body) error {
	if s.written[name] {
		s.violation("R3", "%s is written twice", name)
	}
	s.written[name] = true
	s.pause()
	defer s.pause()
	fails := s.chance(s.faults)
	if fails && s.chance(0.5) {
		return buckettest.ErrInjected
	}
	b, err := io.ReadAll(body.Reader)
	if err != nil {
		return err
	}
	if err := s.objects.Put(ctx, name, bucket.Bytes(b)); err != nil || !fails { // like a store that ignores the MD5
		return err
	}
	return buckettest.ErrInjected
}

func (s simStore) Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	if length == 2 && !s.chance(0.05) { // there is a confirmation for each object, so most are uneventful
		return s.objects.Get(ctx, name, offset, length)
	}
	s.pause()
	r, err := s.objects.Get(ctx, name, offset, length)
	if err != nil || !s.chance(s.faults) {
		return r, err
	}
	b, _ := io.ReadAll(r)
	switch at := s.rand.IntN(len(b)); s.rand.IntN(3) {
	case 0:
		return nil, fmt.Errorf("%s: %w", name, bucket.ErrNotFound)
	case 1:
		b = b[:at]
	default:
		b[at] ^= 1
	}
	return io.NopCloser(bytes.NewReader(b)), nil
}

func (simStore) List(context.Context, string, func(bucket.Object) error) error {
	panic("the data path never lists")
}
func (simStore) Delete(context.Context, string) error { panic("the data path never deletes") }
