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
	"testing"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/proof/victim"
	"github.com/streambus/streambus/tools/testenv"
)

var flipsFlag = flag.Int("proof.flips", testenv.Size(3000, 20000), "how many bits of segments and commit-log files are flipped, drawn at random; -1: every bit")

// undetected is what damage the engine does not notice today, by file kind, damage, and what came of it. The test fails when
// it finds anything else. A line that is not found any more is printed: then strike it out.
var undetected = map[string]string{
	// The mark behind the last frame is not synced: where a power cut loses it, damage of that frame looks like a torn write (FORMAT.md).
	"crashed *.commit flip: " + lastGone:        "FORMAT.md",
	"crashed *.commit zero sector: " + lastGone: "FORMAT.md",
	// So does damage of a batch that this frame places.
	"crashed *.log flip: " + lastGone:        "FORMAT.md",
	"crashed *.log zero sector: " + lastGone: "FORMAT.md",
	"crashed *.log zero tail: " + lastGone:   "FORMAT.md",
	"crashed *.log cut: " + lastGone:         "FORMAT.md",
	"crashed *.log delete: " + lastGone:      "FORMAT.md",
	"crashed *.log swap: " + lastGone:        "FORMAT.md",
	"crashed *.log zero: " + lastGone:        "FORMAT.md",
	// Frames that end the commit log, and the mark behind them, wiped: they are taken for never written, unless a segment holds more.
	"crashed *.commit zero tail: " + lastGone: "FORMAT.md",
	"crashed *.commit zero tail: " + gone:     "FORMAT.md",
}

// image is a data directory, and what a reader must find in it.
type image struct {
	name  string // how it was closed
	files map[string][]byte
	old   map[string][]byte // the small files of an earlier moment
	want  map[string][]byte // by log: its bytes
	last  string            // the log that the last batch was appended to, alone in its frame
}

// flipOptions have no cache: what is damaged is what is read.
func flipOptions(fs disk.FS) engine.Options {
	o := victim.Options(fs, "/d")
	o.CacheBytes = -1
	return o
}

func flipLogOptions(w engine.Observer) engine.LogOptions {
	return engine.LogOptions{Observer: w, SegmentBytes: 50_000, IndexIntervalBytes: 4096}
}

// buildImages writes about 1 MiB to three logs and takes one image while the engine runs, as a crash would leave it, and one
// after Close.
func buildImages(t *testing.T, seed uint64) []*image {
	mem, rng := disk.NewMem(), newRand(seed, 3)
	e, err := engine.Open(context.Background(), flipOptions(mem))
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
	crashed.files = mustCopy(t, mem)
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	clean := *crashed
	clean.name, clean.files = "clean", mustCopy(t, mem)
	return []*image{&clean, crashed}
}

// mustCopy copies a disk as it is at one moment: the engine may be at work on it.
func mustCopy(t *testing.T, mem *disk.Mem) map[string][]byte {
	t.Helper()
	files, err := copyDisk(mem.Crash(newRand(1, 1), 1), "/d")
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// The outcomes of damage. The first three are sound.
const (
	refused    = "refused"
	atRead     = "found by the reader"
	unaffected = "unaffected"

	otherError   = "refused, not as ErrCorrupt"
	changedEpoch = "changed partitionLeaderEpoch"
	byOffset     = "only the reader's offset check"
	nothing      = "a read that gives nothing"
	lastGone     = "the last batch gone"
	gone         = "acknowledged batches gone"
)

// outcome starts on the files and reads everything, as a reader that checks each batch and its offsets. It is refused when
// Open, OpenLog or Read say ErrCorrupt, atRead when the batch's own check finds it. Without logs it looks at all.
func (im *image) outcome(files map[string][]byte, logs ...string) string {
	e, err := engine.Open(context.Background(), flipOptions(newCow(files)))
	if err != nil {
		return refusal(err)
	}
	defer func() { _ = e.Close() }() // a damaged log does not matter to the others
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
			return nothing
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
		panic(fmt.Sprintf("the test's own bytes are not batches: %v", err))
	}
	return one
}

// difference names the field in which two batches differ that both pass Check.
func difference(want, got batch.Batch) string {
	switch {
	case got.BaseOffset() != want.BaseOffset():
		return byOffset
	case got.LeaderEpoch() != want.LeaderEpoch() && bytes.Equal(got[16:], want[16:]):
		return changedEpoch
	}
	return "changed"
}

// damage is one thing done to a file of an image.
type damage struct {
	what string // the class, for the table
	file string
	how  string
	do   func(files map[string][]byte)
}

func flip(name string, bit int) damage {
	return damage{"flip", name, fmt.Sprintf("bit %d", bit), func(files map[string][]byte) {
		b := slices.Clone(files[name])
		b[bit/8] ^= 1 << (bit % 8)
		files[name] = b
	}}
}

// whole are the damages to a file as a whole.
func (im *image) whole(name string, rng *rand.Rand) (out []damage) {
	add := func(what, how string, f func(b []byte) []byte) {
		out = append(out, damage{what, name, how, func(files map[string][]byte) { files[name] = f(slices.Clone(files[name])) }})
	}
	n := len(im.files[name])
	add("zero", "all", func(b []byte) []byte { clear(b); return b })
	add("cut", "to nothing", func([]byte) []byte { return nil })
	add("longer", "by 100 bytes", func(b []byte) []byte { return append(b, make([]byte, 100)...) })
	out = append(out, damage{"delete", name, "", func(files map[string][]byte) { delete(files, name) }})
	if old, ok := im.old[name]; ok && !bytes.Equal(old, im.files[name]) {
		add("stale", "as it was", func([]byte) []byte { return old })
	}
	for _, other := range slices.Sorted(maps.Keys(im.files)) {
		if kind(other) == kind(name) && other > name {
			out = append(out, damage{"swap", name, "with " + other, func(files map[string][]byte) {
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

// damages lists what is done to an image: everything to each file as a whole, every bit of small files flipped, and of the
// others as many bits as flips says, one in three of them in a header; -1 is every bit.
func (im *image) damages(flips int, rng *rand.Rand) (out []damage) {
	var large []string
	for _, name := range slices.Sorted(maps.Keys(im.files)) {
		out = append(out, im.whole(name, rng)...)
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

// TestDamage starts on damaged copies of a data directory, one damage each: flipped bits, and files cut off, zeroed, swapped,
// deleted, taken from an earlier time. What the engine serves as good must be what was written.
func TestDamage(t *testing.T) {
	seed, repeat := seeded(t)
	flips := *flipsFlag / 2
	if *flipsFlag < 0 {
		flips = -1
	}
	rng := newRand(seed, 4)
	found := newFindings()
	for _, im := range buildImages(t, seed) {
		if got := im.outcome(im.files); got != unaffected {
			t.Fatalf("the %s image without damage: %s%s", im.name, got, repeat(seed, ""))
		}
		list := im.damages(flips, rng)
		if !testenv.Nightly() && *flipsFlag >= 0 {
			rng.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
			list = list[:1500]
		}
		im.tryAll(list, found)
		if im.name == "clean" {
			im.flipRunning(t, max(flips, testenv.Size(1500, 5000)), rng, found)
		}
	}
	found.report(t, repeat(seed, ""))
}

func (im *image) tryAll(list []damage, found *findings) {
	var next atomic.Int64
	var wg sync.WaitGroup
	for range 2 {
		wg.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(list)); i = next.Add(1) - 1 {
				d := list[i]
				files := maps.Clone(im.files)
				d.do(files)
				var only []string
				if kind(d.file) == "*.log" && d.what == "flip" && i%8 != 0 { // the other logs now and then
					only = []string{path.Base(path.Dir(d.file))}
				}
				must(d.file+" "+d.what, func() { found.add(im.name, d, im.outcome(files, only...)) })
			}
		})
	}
	wg.Wait()
}

// flipRunning flips bits of segments under an engine that runs, and reads the place.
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
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(im.files)), func(n string) bool { return kind(n) != "*.log" || len(im.files[n]) == 0 })
	for range flips {
		name := names[rng.IntN(len(names))]
		bit := rng.IntN(8 * len(im.files[name]))
		if rng.IntN(4) == 0 { // more often in a header, outside the batch's CRC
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

// span gives the offsets of the batch that holds a byte of a segment.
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

// findings counts outcomes by class of damage.
type findings struct {
	mu    sync.Mutex
	table map[string]map[string]int // "clean *.log flip" -> outcome -> times
	first map[string]string         // of each outcome that is not sound: one case
}

func newFindings() *findings {
	return &findings{table: map[string]map[string]int{}, first: map[string]string{}}
}

func (f *findings) add(state string, d damage, outcome string) {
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
	t.Logf("%d damages; by state, file, damage: outcomes%s", total, b.String())
	for _, key := range slices.Sorted(maps.Keys(f.first)) {
		if why, known := undetected[key]; known {
			t.Logf("undetected, known: %s (%s); for example %s", key, why, f.first[key])
		} else {
			t.Errorf("undetected: %s; for example %s%s", key, f.first[key], repeat)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(undetected)) {
		if f.first[key] == "" && testenv.Nightly() {
			t.Logf("not found any more, or not drawn this time: %s", key)
		}
	}
}
