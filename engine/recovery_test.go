package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/inspect"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/recovery/plantest"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/tools/testenv"
)

// openAsPlanned is Open, but also fails if the start differs from its plan, or if unplanned bytes disappear.
func openAsPlanned(o Options) (*Engine, error) {
	p, err := plantest.Predict(o.FS, o.Dir)
	if err != nil {
		return nil, err
	}
	e, err := Open(context.Background(), o)
	if wrong := p.Check(err, func(name string) error { _, err := e.OpenLog(name, LogOptions{}); return err }); wrong != nil {
		if err == nil {
			_ = e.Close()
		}
		return nil, wrong
	}
	return e, err
}

// restart opens a disk as planned, and returns the engine and its log output.
func restart(t *testing.T, fs disk.FS) (*Engine, *strings.Builder) {
	t.Helper()
	var said strings.Builder
	o := smallOptions(fs, "/d")
	o.Logger = slog.New(slog.NewTextHandler(&said, nil))
	e, err := openAsPlanned(o)
	must(t, err)
	t.Cleanup(func() { _ = e.Close() })
	return e, &said
}

// booted is a disk whose page cache has an identity.
type booted struct {
	disk.FS
	boot string
}

func (b booted) PageCacheID(string) string { return b.boot }

// verdictOf returns the case and the verdict of the next start for a path, or "keep".
func verdictOf(t *testing.T, fs disk.FS, name string) string {
	t.Helper()
	p, err := PlanRecovery(t.Context(), fs, "/d", Salvage{})
	must(t, err)
	for _, s := range p.Steps {
		if s.Path == name {
			return fmt.Sprint(s.Case, " ", s.Verdict)
		}
	}
	return "keep"
}

// remarks is an inspect.Sink that collects the text of all findings.
type remarks struct{ strings.Builder }

func (*remarks) Row(inspect.Row) error { return nil }

func (r *remarks) Finding(f inspect.Finding) error {
	_, err := fmt.Fprintln(r, f.What)
	return err
}

// verificationSays reports whether `log verify` has a finding, even a note, that contains a text.
func verificationSays(t *testing.T, fs disk.FS, text string) bool {
	t.Helper()
	var r remarks
	must(t, inspect.Path(inspect.ReadOnly(fs), "/d", inspect.Options{Verify: true}, &r))
	return strings.Contains(r.String(), text)
}

// salvaged opens and closes a disk with a salvage, as `log repair` does.
func salvaged(t *testing.T, fs disk.FS, s Salvage) {
	t.Helper()
	o := smallOptions(fs, "/d")
	o.Salvage = s
	must(t, mustOpen(t, o).Close())
	if found := corruptions(t, fs); len(found) > 0 {
		t.Errorf("after the salvage: %+v", found)
	}
}

// noSpaceToSetAside is a disk on which only the first write of a copy fits.
func noSpaceToSetAside(fs disk.FS) disk.FS {
	writes := 0
	return disk.Inject(fs, func(op disk.Op, name string) error {
		if op == "write" && strings.Contains(name, logdir.SetAsideDir) {
			writes++
			if writes > 1 {
				return syscall.ENOSPC
			}
		}
		return nil
	})
}

// filesBelow returns the contents of all files below a directory.
func filesBelow(fs disk.FS, dir string) (all []byte) {
	entries, _ := fs.ReadDir(dir)
	for _, e := range entries {
		b, _ := disk.ReadFile(fs, path.Join(dir, e.Name), 1<<30)
		all = slices.Concat(all, b, filesBelow(fs, path.Join(dir, e.Name)))
	}
	return all
}

// locate returns the file of a directory that holds a text, its content, and the text's position.
func locate(t *testing.T, fs disk.FS, dir, text string) (name string, content []byte, at int64) {
	t.Helper()
	entries, _ := fs.ReadDir(dir)
	for _, e := range entries {
		name = path.Join(dir, e.Name)
		content, _ = disk.ReadFile(fs, name, 1<<30)
		if i := bytes.Index(content, []byte(text)); i >= 0 {
			return name, content, int64(i)
		}
	}
	t.Fatalf("no file in %s holds %q", dir, text)
	return "", nil, 0
}

// numbered appends twelve batches of one record, each in its own frame, and returns their bytes.
func numbered(t *testing.T, e *Engine, name string, size int, o LogOptions) (l *Log, batches [][]byte) {
	t.Helper()
	w := newWatcher()
	o.Observer = w
	l = mustLog(t, e, name, o)
	must(t, e.checkpoints.await())
	for i := range 12 {
		b := makeBatch(fmt.Sprintf("%s#%02d#%s", name, i, strings.Repeat("x", size)), 1, 0)
		appendAll(t, l, w, bytes.Clone(b)) // the engine may borrow it
		b.Stamp(batch.Offset(i), 3)
		batches = append(batches, b)
	}
	return l, batches
}

func roomyOptions(fs disk.FS) Options {
	o := smallOptions(fs, "/d")
	o.WriteOnceBytes, o.CommitFileBytes, o.LargeCacheBytes = 40_000, 1<<20, 8<<20
	return o
}

// The end of the commit log reads as zeros, and the segments hold the acknowledged records that it had.
func TestLostEndOfTheCommitLog(t *testing.T) {
	for name, c := range map[string]struct {
		size    int
		segment int64
		want    string
	}{
		"small batches":                 {500, 1 << 20, "L offline"},
		"small batches, later segments": {500, 2000, "L offline"},
		"large batches, later segments": {50_000, 120_000, "L offline"},
		"large batches, one segment":    {50_000, 1 << 20, "N adopt"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem := disk.NewMem()
				e := mustOpen(t, roomyOptions(mem))
				mustLog(t, e, "other-0", LogOptions{})
				_, batches := numbered(t, e, "t-0", c.size, LogOptions{SegmentBytes: c.segment})
				time.Sleep(5 * time.Second) // the segments are written and sealed
				after := crashed(mem, 1)
				file, content, at := locate(t, after, "/d/commit", string(batches[2][:batch.HeaderSize]))
				at -= at % disk.PageSize
				overwrite(t, after, file, make([]byte, int64(len(content))-at), at)

				if got := verdictOf(t, after, "/d/t-0"); got != c.want {
					t.Fatalf("the verdict is %s, want %s", got, c.want)
				}
				if c.want == "N adopt" {
					if !verificationSays(t, after, "the commit log has lost its end") {
						t.Error("verification does not report the doubt")
					}
					e, said := restart(t, after)
					if !mustLog(t, e, "other-0", LogOptions{Replicated: true}).Suspect() || !strings.Contains(said.String(), "case=N") {
						t.Errorf("the other replica is not suspect, or the engine does not say what it keeps:\n%s", said)
					}
					holds(t, smallOptions(crashed(after, 0), "/d"), slices.Concat(batches...))
					return
				}
				for start := range 2 { // the second follows a clean shutdown
					if len(corruptions(t, after)) == 0 {
						t.Errorf("before start %d, verification finds nothing", start)
					}
					e, _ := restart(t, after)
					if _, err := e.OpenLog("t-0", LogOptions{}); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "log repair") {
						t.Errorf("start %d: %v, want ErrCorrupt and the remedy", start, err)
					}
					must(t, e.Close())
				}
				salvaged(t, after, Salvage{CommitLog: true})
				holds(t, smallOptions(after, "/d"), slices.Concat(batches...))
			})
		})
	}
}

// The commit log loses its end, and the placed batches beyond it are not all as they were written. The log keeps those
// that continue it exactly, and the others are set aside.
func TestPlacedBatchesThatNoFrameLists(t *testing.T) {
	var image *disk.Mem
	var batches [][]byte
	synctest.Test(t, func(t *testing.T) {
		mem := disk.NewMem()
		e := mustOpen(t, roomyOptions(mem))
		l := mustLog(t, e, "t-0", LogOptions{})
		l.mu.Lock()
		l.ckpt.compacted = true
		l.mu.Unlock()
		must(t, e.Close())
		_, batches = numbered(t, mustOpen(t, roomyOptions(mem)), "t-0", 50_000, LogOptions{})
		image = crashed(mem, 1) // no time has passed, so no mark follows the last frame
	})
	size := int64(len(batches[0]))
	file, content, at := locate(t, image, "/d/commit", string(batches[9][:batch.HeaderSize]))
	for name, c := range map[string]struct {
		zeroFrom, flip int64 // bytes of the commit log and of the segment; 0: none
		want           string
		kept           int
	}{
		"the zeros begin inside a frame": {zeroFrom: at, want: "N adopt", kept: 12},
		"a corrupt record":               {zeroFrom: at, flip: 10*size + 300, want: "N adopt", kept: 10},
		"a corrupt first record":         {zeroFrom: at, flip: 9*size + 300, want: "O set aside", kept: 9},
		"an offset that skips others":    {zeroFrom: at, flip: 11*size + 6, want: "O set aside", kept: 9},
		"an epoch that its frame denies": {flip: 11*size + 14, want: "O set aside", kept: 11},
	} {
		t.Run(name, func(t *testing.T) {
			fs, stored := crashed(image, 1), slices.Concat(batches...)
			if c.zeroFrom > 0 {
				overwrite(t, fs, file, make([]byte, int64(len(content))-c.zeroFrom), c.zeroFrom)
			}
			if c.flip > 0 {
				stored[c.flip] ^= 4
				overwrite(t, fs, firstSegment, stored[c.flip:c.flip+1], c.flip)
			}
			if got := verdictOf(t, fs, "/d/t-0"); got != c.want || !verificationSays(t, fs, "either a crash interrupted") {
				t.Fatalf("the verdict is %s, want %s and a finding", got, c.want)
			}
			if c.want == "O set aside" {
				checkRecoveredCopy(t, crashed(fs, 1))
			}
			full, kept := crashed(fs, 1), int64(c.kept)*size
			e, said := restart(t, fs)
			if !mustLog(t, e, "t-0", LogOptions{Replicated: true}).Suspect() {
				t.Error("the replica is not suspect")
			}
			holds(t, smallOptions(crashed(fs, 0), "/d"), stored[:kept])
			if got := filesBelow(fs, "/d/set-aside"); !bytes.HasPrefix(got, stored[kept:]) || (c.kept == 12 && len(got) > 0) {
				t.Errorf("%d bytes are set aside, want %d", len(got), len(stored[kept:]))
			}
			if c.kept > 10 {
				return
			}
			if want := segment.Name(batch.Offset(c.kept)); !strings.Contains(said.String(), "/"+want+"\n") {
				t.Errorf("the copy is not named %s, so `log dump` calls it corrupt:\n%s", want, said)
			}
			_, err := Open(t.Context(), smallOptions(noSpaceToSetAside(full), "/d"))
			if !errors.Is(err, syscall.ENOSPC) || !strings.Contains(err.Error(), "another disk") {
				t.Fatalf("without space for the copy, the start returns %v", err)
			}
			full = crashed(full, 0)
			restart(t, full)
			if !bytes.Equal(filesBelow(full, "/d/set-aside"), filesBelow(fs, "/d/set-aside")) {
				t.Error("once there is space, the bytes are not set aside exactly once")
			}
		})
	}
}

// Replay heals a segment above the checkpoint, even a sealed one, so verification must not ask for a backup.
func TestDamageThatReplayHeals(t *testing.T) {
	mem := disk.NewMem()
	l, batches := numbered(t, mustOpen(t, roomyOptions(mem)), "t-0", 500, LogOptions{SegmentBytes: 2000})
	must(t, l.writePending())
	awaitSealed(t, l)
	for name, harm := range map[string]func(fs disk.FS){
		"flipped": func(fs disk.FS) { overwrite(t, fs, l.dir.File(3), []byte{0}, 300) },
		"cut":     func(fs disk.FS) { must(t, disk.ReplaceFile(fs, l.dir.File(3), batches[3])) },
		"missing": func(fs disk.FS) { must(t, fs.Remove(l.dir.File(3))) },
	} {
		after := crashed(mem, 1)
		harm(after)
		if got, found := verdictOf(t, after, "/d/t-0"), corruptions(t, after); got != "Q replay" || len(found) > 0 {
			t.Errorf("%s: the verdict is %s, and verification finds %+v", name, got, found)
		}
		holds(t, smallOptions(after, "/d"), slices.Concat(batches...))
	}
}

// One bit of the commit log is flipped, in a frame that was flushed. The start refuses, and a salvage keeps all records
// that are intact anywhere, also if the power fails during it.
func TestSalvageOfTheCommitLog(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipSlowRace(t)
	const all, gap, ends = "0 1 2 3 4 5 6 7 8 9 10 11", "0 1 2 3 5 6 7 8 9 10 11", "0 1 2 3"
	for name, c := range map[string]struct {
		bit     func(record int64) int64 // the byte to flip, given that of record 4
		segment int64
		written bool // the segments have survived
		gaps    bool
		want    string
	}{
		"a batch that its segment has": {bit: func(at int64) int64 { return at }, written: true, want: all},
		"the table of that frame":      {bit: func(at int64) int64 { return at/4096*4096 + 60 }, written: true, segment: 2000, want: all},
		"the header of that frame":     {bit: func(at int64) int64 { return at / 4096 * 4096 }, written: true, want: all},
		"the header of the file":       {bit: func(int64) int64 { return 25 }, want: all},
		"the only copy":                {bit: func(at int64) int64 { return at }, gaps: true, want: gap},
		"the only copy, first":         {bit: func(at int64) int64 { return at }, gaps: true, segment: 2500, want: gap},
		"the only copy, last":          {bit: func(at int64) int64 { return at }, gaps: true, segment: 3000, want: gap},
		"the only copy in a replica":   {bit: func(at int64) int64 { return at }, want: ends},
	} {
		t.Run(name, func(t *testing.T) {
			var damaged *disk.Mem
			var batches [][]byte
			synctest.Test(t, func(t *testing.T) {
				mem := disk.NewMem()
				e := mustOpen(t, roomyOptions(mem))
				w := newWatcher()
				other := mustLog(t, e, "other-0", LogOptions{Observer: w})
				_, batches = numbered(t, e, "t-0", 500, LogOptions{SegmentBytes: c.segment})
				appendAll(t, other, w, makeBatch("after the damage", 1, 0))
				damaged = crashed(mem, 0)
				if c.written {
					time.Sleep(5 * time.Second)
					damaged = crashed(mem, 1)
				}
			})
			file, content, at := locate(t, damaged, "/d/commit", "t-0#04#")
			overwrite(t, damaged, file, []byte{content[c.bit(at)] ^ 4}, c.bit(at))
			if _, err := openAsPlanned(smallOptions(damaged, "/d")); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "log repair") {
				t.Fatalf("%v, want ErrCorrupt and the remedy", err)
			}
			accept := Salvage{CommitLog: true, Gaps: c.gaps}
			for n, done := int64(0), false; !done; n += 7 {
				after, cut := crashed(damaged, 1), &cutter{}
				cut.left.Store(n)
				o := smallOptions(disk.Inject(after, cut.rule), "/d")
				o.Salvage = accept
				if e, err := Open(t.Context(), o); err == nil {
					done, _ = true, e.Close()
				}
				after = crashed(after, float64(n%2))
				salvaged(t, after, accept)
				e, _ := restart(t, after)
				var offsets []string
				for _, v := range values(t, mustLog(t, e, "t-0", LogOptions{}), 0, 1<<20) {
					offsets = append(offsets, v[:strings.Index(v, "=")])
				}
				if got := strings.Join(offsets, " "); got != c.want || mustLog(t, e, "other-0", LogOptions{}).FlushedEnd() != 1 {
					t.Fatalf("cut at operation %d: offsets %s, want %s, and a record in the other log", n, got, c.want)
				}
				if c.want == ends && !bytes.Contains(filesBelow(after, "/d/set-aside"), slices.Concat(batches[5:]...)) {
					t.Fatalf("cut at operation %d: the later batches are not set aside", n)
				}
				must(t, e.Close())
			}
		})
	}
}

// Damage that a power cut could have caused takes an unlogged log offline if only the process ended, even across a later
// reboot. Otherwise the log is shortened, with a warning.
func TestFlippedBitOfAnUnloggedLog(t *testing.T) {
	mem := disk.NewMem()
	_, batches := numbered(t, mustOpen(t, smallOptions(booted{mem, "first"}, "/d")), "t-0", 500, LogOptions{Durability: PageCache})
	damaged := crashed(mem, 1)
	file, content, at := locate(t, damaged, "/d/t-0", "t-0#04#")
	overwrite(t, damaged, file, []byte{content[at] ^ 1}, at)

	e, said := restart(t, booted{crashed(damaged, 1), "second"})
	want := fmt.Sprintf(`level=WARN msg="discarding bytes after the end of a log" path=%s from_byte=%d to_byte=%d end_offset=4 case=J`,
		file, 4*len(batches[0]), len(content))
	if end := mustLog(t, e, "t-0", LogOptions{}).FlushedEnd(); end != 4 || !strings.Contains(said.String(), want) {
		t.Errorf("after a reboot the log ends at %d, and the engine logs:\n%s", end, said)
	}

	for _, boot := range []string{"first", "second", "third"} {
		fs := booted{damaged, boot}
		if got := verdictOf(t, fs, "/d/t-0"); got != "I offline" || len(corruptions(t, fs)) == 0 {
			t.Fatalf("%s boot: the verdict is %s, and verification finds %+v", boot, got, corruptions(t, fs))
		}
		e, _ := restart(t, fs)
		must(t, e.Close())
	}
	restored := crashed(damaged, 1)
	overwrite(t, restored, file, content, 0)
	holds(t, smallOptions(restored, "/d"), slices.Concat(batches...))

	salvaged(t, damaged, Salvage{GiveUp: []string{"t-0"}})
	holds(t, smallOptions(damaged, "/d"), slices.Concat(batches[:4]...))
	if !bytes.Contains(filesBelow(damaged, "/d/set-aside"), slices.Concat(batches[5:]...)) {
		t.Error("the later batches are not set aside")
	}
}

// The seal of the previous segment proves that the missing one existed, so its offsets must not be reused.
func TestLostLastSegmentOfAnUnloggedLog(t *testing.T) {
	for _, compacted := range []bool{false, true} {
		mem := disk.NewMem()
		e := mustOpen(t, smallOptions(mem, "/d"))
		w := newWatcher()
		l := mustLog(t, e, "t-0", LogOptions{Observer: w, Durability: PageCache, SegmentBytes: 120_000})
		l.mu.Lock()
		l.ckpt.compacted = compacted
		l.mu.Unlock()
		must(t, e.checkpoints.await())
		all := appendLarge(t, l, w, 2)
		appendLarge(t, l, w, 1)
		awaitSealed(t, l)
		after := crashed(mem, 1)
		must(t, after.Remove(l.dir.File(4)))
		if got := verdictOf(t, after, "/d/t-0"); got != "H offline" {
			t.Fatalf("compacted %t: the verdict is %s", compacted, got)
		}
		salvaged(t, after, Salvage{GiveUp: []string{"t-0"}})
		holds(t, smallOptions(after, "/d"), all)
	}
}

// A segment of a compacted log may end below the next one, so without its seal only other evidence shows that it was cut.
func TestCutSegmentOfACompactedLog(t *testing.T) {
	mem := disk.NewMem()
	e := mustOpen(t, smallOptions(mem, "/d"))
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 3000, IndexIntervalBytes: 100})
	l.mu.Lock()
	l.ckpt.compacted = true
	l.mu.Unlock()
	for i := range int64(8) {
		var b batch.Builder
		b.Add(time.Now().Add(time.Duration(i)*time.Second), nil, make([]byte, 500))
		appendAll(t, l, w, b.Batch())
	}
	awaitSealed(t, l)
	must(t, e.checkpoints.await())
	running := crashed(mem, 1)
	must(t, e.Close())
	side := strings.TrimSuffix(firstSegment, ".log")
	content, err := disk.ReadFile(mem, firstSegment, 1<<20)
	must(t, err)
	first, err := batch.SizeOf(content)
	must(t, err)

	const complete, offline, damaged, doubtful = "complete", "offline", "damaged", "doubtful"
	for name, c := range map[string]struct {
		image  *disk.Mem
		seal   string // "missing", "corrupt", or "repaired"
		remove []string
		want   string
	}{
		"not cut":                    {mem, "missing", []string{".index", ".timeindex"}, complete},
		"the offset index remains":   {running, "missing", []string{".timeindex"}, offline},
		"the time index remains":     {running, "missing", []string{".index"}, offline},
		"the seal is corrupt":        {mem, "corrupt", nil, offline},
		"no index, a clean shutdown": {mem, "missing", []string{".index", ".timeindex"}, damaged},
		"no index, a repair":         {mem, "repaired", []string{".index", ".timeindex"}, doubtful},
		"no index, a crash":          {running, "missing", []string{".index", ".timeindex"}, doubtful},
	} {
		t.Run(name, func(t *testing.T) {
			fs := crashed(c.image, 1)
			switch c.seal {
			case "missing":
				must(t, fs.Remove(side+".seal"))
			case "corrupt":
				overwrite(t, fs, side+".seal", []byte{0xff}, 30)
			case "repaired":
				must(t, fs.Rename(side+".seal", side+".seal"+logdir.DamagedSuffix))
			}
			for _, suffix := range c.remove {
				must(t, fs.Remove(side+suffix))
			}
			if c.want != complete {
				must(t, disk.ReplaceFile(fs, firstSegment, content[:2*first]))
			}
			found := corruptions(t, fs)
			if slices.ContainsFunc(found, func(f inspect.Finding) bool { return f.File == firstSegment }) != (c.want == offline || c.want == damaged) {
				t.Errorf("verification finds %+v", found)
			}
			unproven := c.want == damaged || c.want == doubtful
			if verificationSays(t, fs, "has lost its seal") != unproven {
				t.Errorf("verification reports the lost seal: %t", !unproven)
			}
			if c.want == doubtful { // a clean shutdown that has not opened the log adds no evidence
				unopened := crashed(fs, 1)
				e, _ := restart(t, unopened)
				must(t, e.Close())
				if found := corruptions(t, unopened); len(found) > 0 {
					t.Errorf("after a clean shutdown, verification finds %+v", found)
				}
				e, _ = restart(t, unopened)
				mustLog(t, e, "t-0", LogOptions{})
			}
			e, said := restart(t, fs)
			l, err := e.OpenLog("t-0", LogOptions{Replicated: true})
			if errors.Is(err, ErrCorrupt) != (c.want == offline) {
				t.Fatalf("opening the log returns %v", err)
			}
			if err == nil && (l.Suspect() != unproven || strings.Contains(said.String(), "has lost its seal") != unproven) {
				t.Errorf("the replica is suspect: %t; the engine logs:\n%s", l.Suspect(), said)
			}
		})
	}
}

// The start recycles the commit log, so records that only it holds must go somewhere, even those of an offline log.
func TestOfflineLogKeepsTheRecordsOfItsFrames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // no time passes, so no segment is written
		mem := disk.NewMem()
		_, batches := numbered(t, mustOpen(t, roomyOptions(mem)), "t-0", 500, LogOptions{})
		all := slices.Concat(batches...)

		renamed := crashed(mem, 0)
		must(t, renamed.Rename("/d/t-0", "/d/t-0.old"))
		e, _ := restart(t, renamed)
		must(t, errors.Join(e.Close(), renamed.Rename("/d/t-0.old", "/d/t-0")))
		holds(t, smallOptions(renamed, "/d"), all)

		lost := crashed(mem, 0)
		must(t, logdir.In(lost, "/d", "t-0").Delete())
		full := crashed(lost, 1)
		restart(t, lost)
		if !bytes.Equal(filesBelow(lost, "/d/set-aside"), all) {
			t.Error("the batches of the log without a directory are not set aside")
		}
		if _, err := Open(t.Context(), smallOptions(noSpaceToSetAside(full), "/d")); !errors.Is(err, syscall.ENOSPC) {
			t.Fatalf("without space for the copy, the start returns %v", err)
		}
		restart(t, full)
		if !bytes.Equal(filesBelow(full, "/d/set-aside"), all) {
			t.Error("once there is space, the batches are not set aside exactly once")
		}
	})
}

// A killed process loses nothing that was acknowledged. Whatever else can explain the same files makes replicas suspect.
func TestKilledProcessMakesNoReplicaSuspect(t *testing.T) {
	var killed, failed *disk.Mem
	synctest.Test(t, func(t *testing.T) { // no time passes, so no mark follows the last frame
		mem := disk.NewMem()
		e := mustOpen(t, roomyOptions(booted{mem, "first"}))
		numbered(t, e, "relaxed-0", 500, LogOptions{Durability: PageCache, Replicated: true})
		l, _ := numbered(t, e, "t-0", 50_000, LogOptions{Replicated: true})
		killed = crashed(mem, 1)
		_ = l.e.vol.Fail(syscall.EIO)
		synctest.Wait()
		failed = crashed(mem, 1)
	})
	tearPlaced := func(fs disk.FS) {
		file, _, at := locate(t, fs, "/d/t-0", "t-0#11#")
		overwrite(t, fs, file, []byte{0}, at)
	}
	flipFrame := func(fs disk.FS) {
		file, content, _ := locate(t, fs, "/d/commit", "SBFR")
		overwrite(t, fs, file, []byte{0xff}, int64(bytes.LastIndex(content, []byte("SBFR")))+60)
	}
	for name, c := range map[string]struct {
		image          *disk.Mem
		boot           string
		harm           func(disk.FS)
		relaxed, fsync bool // suspect
	}{
		"killed":                      {killed, "first", func(disk.FS) {}, false, false},
		"killed during a write":       {killed, "first", tearPlaced, false, false},
		"killed, and a corrupt frame": {killed, "first", flipFrame, true, true},
		"the disk failed":             {failed, "first", func(disk.FS) {}, true, false},
		"rebooted":                    {killed, "second", func(disk.FS) {}, true, false},
		"rebooted during a write":     {killed, "second", tearPlaced, true, true},
	} {
		fs := booted{crashed(c.image, 1), c.boot}
		c.harm(fs)
		e, _ := restart(t, fs)
		if got := e.UnflushedAtCrash(); slices.Contains(got, "relaxed-0") != c.relaxed {
			t.Errorf("%s: unflushed at the crash: %v", name, got)
		}
		for log, want := range map[string]bool{"relaxed-0": c.relaxed, "t-0": c.fsync} {
			if got := mustLog(t, e, log, LogOptions{Replicated: true}).Suspect(); got != want {
				t.Errorf("%s: %s is suspect: %t", name, log, got)
			}
		}
		if strings.HasSuffix(name, "during a write") { // corruption of an acknowledged batch leaves the same files
			copies, err := fs.ReadDir(path.Join("/d", logdir.SetAsideDir))
			if err != nil || len(copies) != 1 {
				t.Errorf("%s: set aside %v, %v; want the damaged batch", name, copies, err)
			}
		}
	}
}

// On a real file system, the file that tells a kill from a power cut is valid only where it was written.
func TestCopyOfARunningEngineCountsAsAPowerCut(t *testing.T) {
	dir, copied := t.TempDir(), t.TempDir()
	if disk.PageCacheID(disk.OS{}, dir) == "" {
		t.Skip("this file system cannot identify its page cache")
	}
	o := smallOptions(nil, dir)
	e := mustOpen(t, o)
	name := path.Join(dir, logdir.RunningFile)
	content, err := os.ReadFile(name)
	must(t, errors.Join(err, os.WriteFile(path.Join(copied, logdir.RunningFile), content, 0o600)))
	if id := strings.TrimSpace(string(content)); id != disk.PageCacheID(disk.OS{}, name) ||
		id == disk.PageCacheID(disk.OS{}, path.Join(copied, logdir.RunningFile)) {
		t.Errorf("%q does not identify the file, or also identifies its copy", id)
	}
	must(t, e.Close())
	if _, err := os.Stat(name); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("after Close: %v", err)
	}
}

// Every start reports the logs that were unflushed at a crash, until the broker has recorded that and they are not suspect.
func TestUnflushedAtCrashLastsUntilForgotten(t *testing.T) {
	mem := disk.NewMem()
	e := mustOpen(t, smallOptions(mem, "/d"))
	mustLog(t, e, "flushed-0", LogOptions{})
	mustLog(t, e, "local-0", LogOptions{Durability: PageCache})
	l := committedLog(t, e)
	must(t, e.Close())
	e = mustOpen(t, smallOptions(mem, "/d"))
	mustLog(t, e, "t-0", LogOptions{Durability: PageCache, Replicated: true})
	var local *Log
	for _, step := range []struct {
		name string
		do   func()
		want []string
	}{
		{"a crash", func() {}, []string{"local-0", "t-0"}},
		{"a clean shutdown", func() { must(t, e.Close()) }, []string{"local-0", "t-0"}},
		{"an amendment", func() { must(t, e.checkpoints.awaitLog(local)) }, []string{"local-0", "t-0"}},
		{"the record", func() { e.ForgetUnflushed() }, []string{"t-0"}},
		{"the election", func() { l.ClearSuspect(); e.ForgetUnflushed() }, nil},
	} {
		step.do()
		mem = crashed(mem, 0)
		e = mustOpen(t, smallOptions(mem, "/d"))
		if got := e.UnflushedAtCrash(); !slices.Equal(got, step.want) {
			t.Fatalf("after %s: %v, want %v", step.name, got, step.want)
		}
		local, l = mustLog(t, e, "local-0", LogOptions{}), mustLog(t, e, "t-0", replicated())
	}
}

// TestWhatAStartServesIsOnTheDisk kills a process during a flush, so that the next run finds records that are only in
// the page cache. It may serve them, so they must survive a power cut from then on (KAFKA-10101).
func TestWhatAStartServesIsOnTheDisk(t *testing.T) {
	testenv.SkipSlowRace(t)
	found := 0
	for seed := range uint64(60) {
		rng := rand.New(rand.NewPCG(seed, 1))
		mem, left, over := disk.NewMem(), int64(5+rng.IntN(20)), atomic.Bool{}
		var syncs atomic.Int64
		ends := func(op disk.Op, _ string) error {
			if op == "sync" && syncs.Add(1) > left {
				over.Store(true)
			}
			if over.Load() {
				return errPowerCut
			}
			return nil
		}
		if e, err := Open(context.Background(), crashOptions(disk.Inject(mem, ends))); err == nil {
			if l, err := e.OpenLog("t-0", LogOptions{SegmentBytes: 2000}); err == nil {
				for err == nil {
					_, err = l.Append(makeBatch("x", 1+rng.IntN(5), 0), 1, nil)
				}
			}
			_ = e.Close() // nothing reaches the disk any more
		}
		durable := open(t, mem.Crash(rng, 0)) // the state if the power had failed too
		served := open(t, mem)
		if served > durable {
			found++
		}
		if left := open(t, mem.Crash(rng, 0)); left < served {
			t.Fatalf("seed %d: %d records were there after a start, %d after a power cut", seed, served, left)
		}
	}
	t.Logf("%d times there was more than was flushed", found)
	if found < 5 {
		t.Errorf("only %d times there was more than was flushed", found)
	}
}

// open starts an engine and returns its record count. It leaves the engine running.
func open(t *testing.T, fs disk.FS) int64 {
	t.Helper()
	l := mustLog(t, mustOpen(t, crashOptions(fs)), "t-0", LogOptions{SegmentBytes: 2000})
	return int64(l.FlushedEnd())
}
