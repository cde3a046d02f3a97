package proof

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/inspect"
	"github.com/streambus/streambus/engine/proof/victim"
	"github.com/streambus/streambus/engine/repair"
	"github.com/streambus/streambus/tools/testenv"
)

var flipsFlag = flag.Int("proof.flips", testenv.Size(3000, 20000),
	"number of random bit flips in segments and commit-log files; -1 flips every bit")

// undetected lists the corruption that the engine is known to miss, by image, file kind, corruption class and outcome.
// Any other miss fails the test. The nightly tier logs entries that no longer occur, so that they can be removed.
var undetected = map[string]string{
	// The mark after the last frame is not synced. If a power cut loses it, corruption of that frame looks like a torn
	// write (FORMAT.md).
	"crashed *.commit flip: " + lastGone:        "FORMAT.md",
	"crashed *.commit zero sector: " + lastGone: "FORMAT.md",
	// So does corruption of a batch that this frame places.
	"crashed *.log flip: " + lastGone:        "FORMAT.md",
	"crashed *.log zero sector: " + lastGone: "FORMAT.md",
	"crashed *.log zero tail: " + lastGone:   "FORMAT.md",
	"crashed *.log cut: " + lastGone:         "FORMAT.md",
	"crashed *.log delete: " + lastGone:      "FORMAT.md",
	"crashed *.log swap: " + lastGone:        "FORMAT.md",
	"crashed *.log zero: " + lastGone:        "FORMAT.md",
	// If the last frames and the mark after them are zeroed, they appear never to have been written, unless a segment
	// holds their batches.
	"crashed *.commit zero tail: " + lastGone: "FORMAT.md",
	"crashed *.commit zero tail: " + gone:     "FORMAT.md",
}

// image is a data directory and the contents that a reader must find in it.
type image struct {
	name  string // "clean" or "crashed"
	files map[string][]byte
	old   map[string][]byte // the files at an earlier time
	want  map[string][]byte // expected bytes of each log
	last  string            // the log of the last batch, which is alone in its frame
}

// flipOptions disables the cache, so that reads see the corrupted files.
func flipOptions(fs disk.FS) engine.Options {
	o := victim.Options(fs, "/d")
	o.CacheBytes = -1
	return o
}

func flipLogOptions(w engine.Observer) engine.LogOptions {
	return engine.LogOptions{Observer: w, SegmentBytes: 50_000, IndexIntervalBytes: 4096}
}

// buildImages writes about 1 MiB to three logs. It takes one image while the engine runs, as a crash would leave it,
// and one after Close. The seed alone decides how far the background work has come in the first: the engine runs on a
// fake clock, and is idle before each append.
func buildImages(t *testing.T, seed uint64) (images []*image) {
	synctest.Test(t, func(t *testing.T) { images = writeImages(t, newRand(seed, 3)) })
	return images
}

// background holds an engine's background work back, by a shortage of file descriptors.
type background struct {
	holdSeals      atomic.Bool
	holdCheckpoint atomic.Bool // the next one fails
}

func (b *background) rule(op disk.Op, name string) error {
	switch {
	case op != "create":
		return nil
	case path.Base(name) == "checkpoint.tmp" && b.holdCheckpoint.Swap(false):
		return syscall.EMFILE
	case strings.Contains(name, ".seal") && b.holdSeals.Load():
		return syscall.EMFILE
	}
	return nil
}

// settle waits until the engine is idle. A checkpoint races with the append that triggers it, so only its retry succeeds.
func (b *background) settle() {
	synctest.Wait()
	if !b.holdCheckpoint.Load() {
		time.Sleep(1500 * time.Millisecond)
		synctest.Wait()
	}
	b.holdCheckpoint.Store(true)
}

func writeImages(t *testing.T, rng *rand.Rand) []*image {
	var bg background
	mem, sealedBelow := disk.NewMem(), 1<<20-rng.IntN(200_000)
	e, err := engine.Open(context.Background(), flipOptions(disk.Inject(mem, bg.rule)))
	if err != nil {
		t.Fatal(err)
	}
	logs := map[string]*engine.Log{}
	watch := map[string]*victim.Watcher{}
	crashed := &image{name: "crashed", want: map[string][]byte{}}
	size := 0
	for seq := uint32(0); size < 1<<20; seq++ {
		name := fmt.Sprintf("t-%d", rng.IntN(3))
		if logs[name] == nil {
			watch[name] = victim.NewWatcher()
			if logs[name], err = e.OpenLog(name, flipLogOptions(watch[name])); err != nil {
				t.Fatal(err)
			}
		}
		bg.settle()
		bg.holdSeals.Store(size >= sealedBelow)
		b := victim.Make(victim.ID{Log: name, Life: 1, Seq: seq}, 12_000)
		at, err := logs[name].Append(b, victim.Epoch, nil)
		if err == nil {
			err = watch[name].Wait(at.Last + 1)
		}
		if err != nil {
			t.Fatal(err)
		}
		crashed.want[name] = append(crashed.want[name], b...)
		crashed.last = name
		if size < 1<<19 && size+len(b) >= 1<<19 {
			crashed.old = mustCopy(t, mem)
		}
		size += len(b)
	}
	if rng.IntN(2) == 0 {
		time.Sleep(500 * time.Millisecond) // for the mark and the write-behind
	}
	crashed.files = mustCopy(t, mem)
	bg.settle()
	bg.holdSeals.Store(false)
	bg.holdCheckpoint.Store(false)
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	clean := *crashed
	clean.name, clean.files = "clean", mustCopy(t, mem)
	return []*image{&clean, crashed}
}

// mustCopy copies a disk once the engine is idle.
func mustCopy(t *testing.T, mem *disk.Mem) map[string][]byte {
	t.Helper()
	synctest.Wait()
	files, err := copyDisk(mem.Crash(newRand(1, 1), 1), "/d")
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// The outcomes of corruption. The first three are acceptable.
const (
	refused    = "refused"
	atRead     = "found by the reader"
	unaffected = "unaffected"

	otherError   = "refused, not as ErrCorrupt"
	changedEpoch = "changed partitionLeaderEpoch"
	byOffset     = "only the reader's offset check"
	unverified   = "refused, but log verify finds nothing"
	emptyRead    = "empty read"
	lastGone     = "the last batch gone"
	gone         = "acknowledged batches gone"
)

// outcome opens the files and reads the given logs, or all logs, checking each batch and its offsets. It returns
// refused if Open, OpenLog or Read return ErrCorrupt, and atRead if a batch fails its own check.
func (im *image) outcome(files map[string][]byte, logs ...string) string {
	e, err := openAsPlanned(flipOptions(newCow(files)))
	if errors.Is(err, errUnplanned) {
		return err.Error()
	}
	if err != nil {
		return refusal(err)
	}
	defer func() { _ = e.Close() }() // a corrupt log does not affect the others
	worst := unaffected
	if len(logs) == 0 {
		logs = slices.Sorted(maps.Keys(im.want))
	}
	for _, name := range logs {
		if got := im.outcomeOf(e, name); got != unaffected && (worst == unaffected || got != refused) {
			worst = got
		}
	}
	return worst
}

func refusal(err error) string {
	if errors.Is(err, engine.ErrCorrupt) || errors.Is(err, batch.ErrCorrupt) {
		return refused
	}
	return otherError
}

func (im *image) outcomeOf(e *engine.Engine, name string) string {
	if !slices.Contains(e.Names(), name) {
		return "the log is gone"
	}
	log, err := e.OpenLog(name, flipLogOptions(nil))
	if err != nil {
		return refusal(err)
	}
	return im.compare(log, name, 0, log.FlushedEnd())
}

// compare reads [from, end) of a log and compares it with what was written.
func (im *image) compare(log *engine.Log, name string, from, end batch.Offset) string {
	want := im.want[name]
	for len(want) > 0 && batch.Batch(want).NextOffset() <= from {
		want = want[len(mustFirst(want)):]
	}
	for from < end {
		span, err := log.Read(from, end, 64<<10)
		if err != nil {
			return refusal(err)
		}
		b, err := span.AppendTo(nil)
		next := span.Next()
		span.Release()
		if err != nil {
			return refusal(err)
		}
		for len(b) > 0 {
			one, err := batch.First(b)
			if err != nil || one.Check() != nil {
				return atRead
			}
			if len(want) == 0 {
				return "more than was appended"
			}
			if w := mustFirst(want); !bytes.Equal(w, one) {
				return difference(w, one)
			}
			want, b = want[len(one):], b[len(one):]
		}
		if next <= from {
			return emptyRead
		}
		from = next
	}
	switch {
	case end < log.FlushedEnd() || len(want) == 0:
		return unaffected
	case len(mustFirst(want)) == len(want) && name == im.last:
		return lastGone
	}
	return gone
}

func mustFirst(b []byte) batch.Batch {
	one, err := batch.First(b)
	if err != nil {
		panic(fmt.Sprintf("invalid test data: %v", err))
	}
	return one
}

// difference names the field in which two valid batches differ.
func difference(want, got batch.Batch) string {
	switch {
	case got.BaseOffset() != want.BaseOffset():
		return byOffset
	case got.LeaderEpoch() != want.LeaderEpoch() && bytes.Equal(got[16:], want[16:]):
		return changedEpoch
	}
	return "changed"
}

// corruption is one modification of a file in an image.
type corruption struct {
	what string // class, for the report
	file string
	how  string
	do   func(files map[string][]byte)
}

func flip(name string, bit int) corruption {
	return corruption{"flip", name, fmt.Sprintf("bit %d", bit), func(files map[string][]byte) {
		b := slices.Clone(files[name])
		b[bit/8] ^= 1 << (bit % 8)
		files[name] = b
	}}
}

// fileCorruptions returns the corruptions of a file other than bit flips.
func (im *image) fileCorruptions(name string, rng *rand.Rand) (out []corruption) {
	add := func(what, how string, f func(b []byte) []byte) {
		out = append(out, corruption{what, name, how, func(files map[string][]byte) { files[name] = f(slices.Clone(files[name])) }})
	}
	n := len(im.files[name])
	add("zero", "all", func(b []byte) []byte { clear(b); return b })
	add("cut", "to 0 bytes", func([]byte) []byte { return nil })
	add("longer", "by 100 bytes", func(b []byte) []byte { return append(b, make([]byte, 100)...) })
	out = append(out, corruption{"delete", name, "", func(files map[string][]byte) { delete(files, name) }})
	if old, ok := im.old[name]; ok && !bytes.Equal(old, im.files[name]) {
		add("stale", "earlier version", func([]byte) []byte { return old })
	}
	for _, other := range slices.Sorted(maps.Keys(im.files)) {
		if kind(other) == kind(name) && other > name {
			out = append(out, corruption{"swap", name, "with " + other, func(files map[string][]byte) {
				files[name], files[other] = files[other], files[name]
			}})
		}
	}
	if n == 0 {
		return out
	}
	for _, at := range []int{n - 1, n / 2, rng.IntN(n), rng.IntN(n), rng.IntN(n) / 4096 * 4096} {
		add("cut", fmt.Sprintf("to %d of %d", at, n), func(b []byte) []byte { return b[:at] })
		add("zero tail", fmt.Sprintf("from %d of %d", at, n), func(b []byte) []byte { clear(b[at:]); return b })
		sector := at / 512 * 512
		add("zero sector", fmt.Sprint(sector), func(b []byte) []byte { clear(b[sector:min(len(b), sector+512)]); return b })
	}
	return out
}

// corruptions lists the cases for an image: all fileCorruptions, every bit of the small files, and flips random bits of
// the large ones, a third of them in a header. If flips is -1, it flips every bit.
func (im *image) corruptions(flips int, rng *rand.Rand) (out []corruption) {
	var large []string
	for _, name := range slices.Sorted(maps.Keys(im.files)) {
		out = append(out, im.fileCorruptions(name, rng)...)
		n := len(im.files[name])
		switch {
		case kind(name) == "*.spare": // not in use
		case flips >= 0 && kind(name) != "checkpoint" && kind(name) != "log.meta" && n > 0:
			large = append(large, name)
			if kind(name) == "*.commit" {
				for bit := range 8 * 48 { // its header
					out = append(out, flip(name, bit))
				}
			}
		default:
			for bit := range 8 * n {
				out = append(out, flip(name, bit))
			}
		}
	}
	for range flips {
		name := large[rng.IntN(len(large))]
		n := len(im.files[name])
		if rng.IntN(3) == 0 {
			n = min(n, 64)
		}
		out = append(out, flip(name, rng.IntN(8*n)))
	}
	return out
}

// TestCorruption opens copies of a data directory with one corruption each: a flipped bit, or a file that is truncated,
// zeroed, swapped, deleted or stale. Any data that the engine serves must be what was written.
func TestCorruption(t *testing.T) {
	testenv.Slow(t)
	seed, repeat := seeded(t)
	flips := *flipsFlag / 2
	if *flipsFlag < 0 {
		flips = -1
	}
	rng := newRand(seed, 4)
	found := newFindings()
	for _, im := range buildImages(t, seed) {
		if got := im.outcome(im.files); got != unaffected {
			t.Fatalf("uncorrupted %s image: %s%s", im.name, got, repeat(seed, ""))
		}
		list := im.corruptions(flips, rng)
		if !testenv.Nightly() && *flipsFlag >= 0 {
			rng.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
			list = list[:600]
		}
		im.tryAll(list, found)
		if im.name == "clean" {
			im.flipRunning(t, max(flips, testenv.Size(600, 5000)), rng, found)
		}
	}
	found.report(t, repeat(seed, ""))
}

// TestSeedDeterminesImages checks that the seed that TestCorruption prints reproduces its run.
func TestSeedDeterminesImages(t *testing.T) {
	seed, repeat := seeded(t)
	for n := range testenv.Size[uint64](3, 50) {
		seed := seed + n
		again := buildImages(t, seed)
		for i, im := range buildImages(t, seed) {
			if differ := append(differing(im.files, again[i].files), differing(im.old, again[i].old)...); len(differ) > 0 {
				t.Errorf("two %s images differ in %v%s", im.name, differ, repeat(seed, ""))
			}
		}
	}
}

// differing lists the files in which two copies of a disk differ, apart from the commit log's random generations.
func differing(a, b map[string][]byte) (names []string) {
	all := maps.Clone(a)
	maps.Copy(all, b)
	for name := range all {
		random := path.Dir(name) == "/d/commit"
		if (a[name] == nil) != (b[name] == nil) || len(a[name]) != len(b[name]) || (!random && !bytes.Equal(a[name], b[name])) {
			names = append(names, name)
		}
	}
	return names
}

// TestVerifyFindsBytesAfterAnySegment lengthens every segment. Above the checkpoint, only the frames tell where a rolled
// segment without a seal ends.
func TestVerifyFindsBytesAfterAnySegment(t *testing.T) {
	testenv.Slow(t)
	seed, repeat := seeded(t)
	found := newFindings()
	for n := range testenv.Size[uint64](4, 50) {
		im := buildImages(t, seed+n)[1]
		im.tryAll(slices.DeleteFunc(im.corruptions(0, newRand(seed, 4)), func(c corruption) bool {
			return c.what != "longer" || kind(c.file) != "*.log"
		}), found)
	}
	found.report(t, repeat(seed, ""))
}

// A batch's CRC does not cover its leader epoch. This image has a rolled segment whose sum is only in the checkpoint.
func TestVerifyFindsEpochInAnySegment(t *testing.T) {
	const epochBit = 12*8 + 1
	im := buildImages(t, 4414987507589169579)[0]
	for name, data := range im.files {
		if kind(name) != "*.log" || len(data) == 0 {
			continue
		}
		files := maps.Clone(im.files)
		flip(name, epochBit).do(files)
		if passesVerification(files) {
			t.Errorf("%s passes with another leader epoch", name)
		}
	}
}

func (im *image) tryAll(list []corruption, found *findings) {
	var next atomic.Int64
	var wg sync.WaitGroup
	for range 2 {
		wg.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(list)); i = next.Add(1) - 1 {
				d := list[i]
				files := maps.Clone(im.files)
				d.do(files)
				var only []string
				if kind(d.file) == "*.log" && d.what == "flip" && i%8 != 0 { // read the other logs in one case of eight
					only = []string{path.Base(path.Dir(d.file))}
				}
				mustFinish(d.file+" "+d.what, func() {
					got := im.outcome(files, only...)
					if (got == refused || got == atRead) && (d.what != "flip" || i%8 == 0) && passesVerification(files) {
						got = unverified
					}
					found.add(im.name, d, got)
				})
			}
		})
	}
	wg.Wait()
}

// passesVerification reports whether `streambus log verify` finds no corruption.
func passesVerification(files map[string][]byte) bool {
	var found repair.Findings
	err := inspect.Path(inspect.ReadOnly(newCow(files)), "/d", inspect.Options{Verify: true}, &found)
	return err == nil && len(found.Damage) == 0
}

// flipRunning flips segment bits under a running engine and reads the affected batch.
func (im *image) flipRunning(t *testing.T, flips int, rng *rand.Rand, found *findings) {
	c := newCow(im.files)
	e, err := engine.Open(context.Background(), flipOptions(c))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = e.Close() }() // nothing was appended
	logs := map[string]*engine.Log{}
	for name := range im.want {
		if logs[name], err = e.OpenLog(name, flipLogOptions(nil)); err != nil {
			t.Fatal(err)
		}
	}
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(im.files)),
		func(n string) bool { return kind(n) != "*.log" || len(im.files[n]) == 0 })
	for range flips {
		name := names[rng.IntN(len(names))]
		bit := rng.IntN(8 * len(im.files[name]))
		if rng.IntN(4) == 0 { // favor the header bytes outside the batch's CRC
			bit = rng.IntN(8 * 21)
		}
		from, end := span(im.files[name], bit/8)
		log := path.Base(path.Dir(name))
		c.flip(name, bit)
		found.add("running", flip(name, bit), im.compare(logs[log], log, from, end))
		c.flip(name, bit)
	}
}

func (c *cow) flip(name string, bit int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f := c.files[name]
	f.own()
	f.data[bit/8] ^= 1 << (bit % 8)
}

// span returns the offset range of the batch that holds byte at of a segment.
func span(b []byte, at int) (from, end batch.Offset) {
	for {
		one := mustFirst(b)
		if at < len(one) {
			return one.BaseOffset(), one.NextOffset()
		}
		at -= len(one)
		b = b[len(one):]
	}
}

// findings counts outcomes by corruption class.
type findings struct {
	mu    sync.Mutex
	table map[string]map[string]int // "clean *.log flip" -> outcome -> count
	first map[string]string         // one example of each unacceptable outcome
}

func newFindings() *findings {
	return &findings{table: map[string]map[string]int{}, first: map[string]string{}}
}

func (f *findings) add(state string, d corruption, outcome string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	class := fmt.Sprintf("%s %s %s", state, kind(d.file), d.what)
	if f.table[class] == nil {
		f.table[class] = map[string]int{}
	}
	f.table[class][outcome]++
	if outcome != refused && outcome != atRead && outcome != unaffected {
		if key := class + ": " + outcome; f.first[key] == "" {
			f.first[key] = d.file + " " + d.how
		}
	}
}

func (f *findings) report(t *testing.T, repeat string) {
	var b strings.Builder
	total := 0
	for _, class := range slices.Sorted(maps.Keys(f.table)) {
		fmt.Fprintf(&b, "\n  %-36s", class)
		for _, outcome := range slices.Sorted(maps.Keys(f.table[class])) {
			fmt.Fprintf(&b, "  %s %d", outcome, f.table[class][outcome])
			total += f.table[class][outcome]
		}
	}
	t.Logf("%d corruptions; outcomes by state, file and class:%s", total, b.String())
	for _, key := range slices.Sorted(maps.Keys(f.first)) {
		if why, known := undetected[key]; known {
			t.Logf("undetected, known: %s (%s); for example %s", key, why, f.first[key])
		} else {
			t.Errorf("undetected: %s; for example %s%s", key, f.first[key], repeat)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(undetected)) {
		if f.first[key] == "" && testenv.Nightly() {
			t.Logf("no longer occurs, or was not sampled: %s", key)
		}
	}
}
