package disk

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/tools/testenv"
)

// batchingFS is a BatchReader and BatchSyncer that records its calls.
type batchingFS struct {
	*Mem
	files [][]File // of each batch
}

func (d *batchingFS) ReadBatch(ops []ReadOp) {
	var files []File
	for i := range ops {
		files = append(files, ops[i].File)
		ops[i].N, ops[i].Err = ops[i].File.ReadAt(ops[i].P, ops[i].Off)
	}
	d.files = append(d.files, files)
}

func (d *batchingFS) SyncBatch(files []File) error {
	d.files = append(d.files, slices.Clone(files))
	return nil
}

// Failpoints preserve the wrapped disk's optional interfaces, add none, and pass it its own files.
func TestFailpointsPreserveInterfaces(t *testing.T) {
	inner := &batchingFS{Mem: NewMem()}
	d := new(Failpoints).Over(inner)
	f, g := put(t, d, "/f", []byte("first")), put(t, d, "/g", []byte("second"))
	ops := []ReadOp{{File: f, P: make([]byte, 5)}, {File: g, P: make([]byte, 3), Off: 3}}
	d.(BatchReader).ReadBatch(ops)
	if string(ops[0].P) != "first" || string(ops[1].P) != "ond" || ops[0].File != f || ops[1].File != g {
		t.Errorf("read %q and %q; files restored: %t, %t", ops[0].P, ops[1].P, ops[0].File == f, ops[1].File == g)
	}
	if err := SyncAll(d, []File{f, g}); err != nil {
		t.Error(err)
	}
	if len(inner.files) != 2 {
		t.Fatalf("the inner disk got %d batches, want a read and a sync", len(inner.files))
	}
	for _, batch := range inner.files {
		for _, f := range batch {
			if _, own := f.(*memFile); !own {
				t.Errorf("the inner disk got a wrapped file, %T", f)
			}
		}
	}
	if m := must[*Mapping](t)(Map(d, "/f")); string(m.Bytes()) != "first" || m.Close() != nil {
		t.Error("a mapping of another file")
	}
	if _, ok := new(Failpoints).Over(NewMem()).(BatchReader); ok {
		t.Error("the wrapper is a BatchReader although the inner disk is not")
	}
	name := path.Join(t.TempDir(), "f")
	disk := new(Failpoints).Over(OS{})
	cached := put(t, disk, name, make([]byte, PageSize))
	plain := must[File](t)(OS{}.Open(name))
	defer plain.Close()
	if !eventually(func() bool { return InCache(cached, 0, PageSize) == InCache(plain, 0, PageSize) }) {
		t.Error("InCache is not passed through")
	}
	if !eventually(func() bool {
		n, err := ReadCached(cached, make([]byte, 10), 0)
		m, err2 := ReadCached(plain, make([]byte, 10), 0)
		return n == m && errors.Is(err, err2)
	}) {
		t.Error("ReadCached is not passed through")
	}
	if _, ok := cached.Descriptor(); !ok {
		t.Error("the descriptor is hidden")
	}
}

// The delay applies exactly to writes and flushes.
func TestFailpointsDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay = 200 * time.Millisecond
		var p Failpoints
		for name, inner := range map[string]FS{"plain": NewMem(), "batching": &batchingFS{Mem: NewMem()}} {
			d := p.Over(inner)
			f, g := put(t, d, "/f", []byte("x")), put(t, d, "/g", []byte("x"))
			p.Set(Fault{Delay: delay})
			batch := delay
			if name == "plain" {
				batch = 2 * delay // one after the other
			}
			before, _ := p.Counts()
			count := int64(0)
			for what, c := range map[string]struct {
				do   func() error
				want time.Duration
			}{
				"write":          {func() error { return f.WriteVec([][]byte{{1}, {2}}, 0) }, delay},
				"write uncached": {func() error { return WriteVecUncached(f, [][]byte{{1}}, 0) }, delay},
				"write back":     {func() error { return WriteBack(f, 0, 1) }, delay},
				"sync":           {f.Sync, delay},
				"sync directory": {func() error { return d.SyncDir("/") }, delay},
				"sync batch":     {func() error { return SyncAll(d, []File{f, g}) }, batch},
				"read":           {func() error { return ReadFull(f, make([]byte, 1), 0) }, 0},
				"allocate":       {func() error { return f.Allocate(100) }, 0},
				"size":           {func() error { _, err := f.Size(); return err }, 0},
				"free":           {func() error { _, err := d.Free("/"); return err }, 0},
				"list":           {func() error { _, err := d.ReadDir("/"); return err }, 0},
				"rename":         {func() error { return d.Rename("/f", "/f") }, 0},
			} {
				begun := time.Now()
				if err := c.do(); err != nil {
					t.Errorf("%s, %s: %v", name, what, err)
				}
				if took := time.Since(begun); took != c.want {
					t.Errorf("%s, %s took %s longer, want %s", name, what, took, c.want)
				}
				count += int64(c.want / delay)
			}
			if now, refused := p.Counts(); now-before != count || refused != 0 {
				t.Errorf("%s: %d slowed and %d refused, want %d and none", name, now-before, refused, count)
			}
			p.Set(Fault{})
			begun := time.Now()
			if err := errors.Join(f.WriteVec([][]byte{{1}}, 0), f.Sync()); err != nil || time.Since(begun) != 0 {
				t.Errorf("%s: after clearing the fault: %v, still delayed by %s", name, err, time.Since(begun))
			}
		}
	})
}

// An operation that is being delayed follows changes of the delay.
func TestFailpointsDelayChangesInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct{ first, then, want time.Duration }{
			{time.Hour, 0, time.Second}, {time.Hour, 3 * time.Second, 3 * time.Second},
			{time.Hour, time.Millisecond, time.Second}, {2 * time.Second, time.Minute, time.Minute},
		} {
			var p Failpoints
			f := put(t, p.Over(NewMem()), "/f", nil)
			p.Set(Fault{Delay: c.first})
			begun, took := time.Now(), make(chan time.Duration)
			go func() {
				if err := f.Sync(); err != nil {
					t.Error(err)
				}
				took <- time.Since(begun)
			}()
			time.Sleep(time.Second)
			p.Set(Fault{Delay: c.then})
			if got := <-took; got != c.want {
				t.Errorf("%s, and after a second %s: it took %s, want %s", c.first, c.then, got, c.want)
			}
		}
	})
}

// A full disk fails with ENOSPC only the operations that need new space.
func TestFailpointsFull(t *testing.T) {
	var p Failpoints
	everywhereOver(t, &p, func(t *testing.T, d FS, dir string) {
		at := func(name string) string { return path.Join(dir, name) }
		log := put(t, d, at("log"), make([]byte, 100))
		space := int64(5000)
		if reserved, err := Reserve(log, space); errors.Join(err, d.MkdirAll(at("dir"))) != nil {
			t.Fatal(err)
		} else if !reserved { // the portable backend
			space = 100
		}
		p.Set(Fault{Full: true})
		defer p.Set(Fault{})
		before := refusals(&p)
		for what, do := range map[string]func() error{
			"create":         func() error { _, err := d.Create(at("new")); return err },
			"new directory":  func() error { return d.MkdirAll(at("dir/deep")) },
			"write beyond":   func() error { return log.WriteVec([][]byte{make([]byte, 1000)}, 4001) },
			"write uncached": func() error { return WriteVecUncached(log, [][]byte{{1}}, 5000) },
			"reserve":        func() error { return log.Allocate(5001) },
			"replace file":   func() error { return ReplaceFile(d, at("log"), []byte("new")) },
		} {
			if err := do(); !errors.Is(err, syscall.ENOSPC) {
				t.Errorf("%s: %v, want ENOSPC", what, err)
			}
		}
		if n := refusals(&p) - before; n != 6 {
			t.Errorf("%d refusals are counted, want 6", n)
		}
		if free, err := d.Free(dir); free != 0 || err != nil {
			t.Errorf("%d bytes free, %v", free, err)
		}
		if size := must[int64](t)(log.Size()); size != 100 {
			t.Errorf("the rejected writes left %d bytes", size)
		}
		for _, step := range []struct {
			what string
			do   func() error
		}{
			{"overwrite", func() error { return log.WriteVec([][]byte{make([]byte, 100)}, 0) }},
			{"write into preallocated space", func() error { return log.WriteVec([][]byte{make([]byte, 60), make([]byte, space-60)}, 0) }},
			{"write nothing", func() error { return log.WriteVec(nil, 9999) }},
			{"preallocate again", func() error { return log.Allocate(space) }},
			{"sync", log.Sync},
			{"existing directory", func() error { return d.MkdirAll(at("dir")) }},
			{"rename", func() error { return d.Rename(at("log"), at("other")) }},
			{"sync directory", func() error { return d.SyncDir(dir) }},
			{"truncate", func() error { return log.Truncate(10) }},
			{"overwrite after truncation", func() error { return log.WriteVec([][]byte{make([]byte, 10)}, 0) }},
			{"read", func() error { return ReadFull(log, make([]byte, 10), 0) }},
			{"remove directory", func() error { return d.Remove(at("dir")) }},
		} {
			if err := step.do(); err != nil {
				t.Errorf("%s: %v", step.what, err)
			}
		}
		if err := log.WriteVec([][]byte{make([]byte, 11)}, 0); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("write into truncated space: %v, want ENOSPC", err)
		}
		again := must[File](t)(d.Open(at("other")))
		defer again.Close()
		if err := again.WriteVec([][]byte{make([]byte, 10)}, 0); err != nil {
			t.Errorf("overwriting a file that was opened on the full disk: %v", err)
		}
		p.Set(Fault{})
		if err := errors.Join(log.WriteVec([][]byte{make([]byte, 99)}, 0), put(t, d, at("new"), []byte("x")).Sync(),
			d.MkdirAll(at("dir/deep"))); err != nil {
			t.Errorf("after clearing the fault: %v", err)
		}
		if free, err := d.Free(dir); free == 0 || err != nil {
			t.Errorf("after clearing the fault: %d bytes free, %v", free, err)
		}
	})
}

func refusals(p *Failpoints) int64 {
	_, n := p.Counts()
	return n
}

func everywhereOver(t *testing.T, p *Failpoints, f func(t *testing.T, d FS, dir string)) {
	for name, inner := range map[string]FS{"os": OS{}, "mem": NewMem()} {
		t.Run(name, func(t *testing.T) {
			d, dir := p.Over(inner), t.TempDir()
			if err := d.MkdirAll(dir); err != nil {
				t.Fatal(err)
			}
			f(t, d, dir)
		})
	}
}

// TestFailpointsFullUsesNoSpace runs random operations. On a full disk none may use space, and all that need none must
// succeed.
func TestFailpointsFullUsesNoSpace(t *testing.T) {
	rng := testenv.Rand(t)
	inner := NewMem()
	inner.Capacity = 1 << 30
	var p Failpoints
	d := p.Over(inner)
	type open struct {
		f         File
		allocated int64 // the file's known allocation
	}
	var files []*open
	full, next := false, 0
	for step := range 20_000 {
		what := fmt.Sprintf("step %d, full %t", step, full)
		free := must[int64](t)(inner.Free("/"))
		var err error
		needs := false
		off, n := rng.Int64N(5000), rng.Int64N(2000)
		kind := rng.IntN(12)
		if len(files) == 0 {
			kind = 0
		}
		switch kind {
		case 0:
			var f File
			if f, err = d.Create(fmt.Sprint("/", next)); err == nil {
				files = append(files, &open{f: f})
			}
			next, needs = next+1, true
		case 1:
			full = rng.IntN(2) == 0
			p.Set(Fault{Full: full})
		case 2:
			if len(files) > 5 {
				i := rng.IntN(len(files))
				err = d.Remove(files[i].f.(*failingFile).name)
				files = slices.Delete(files, i, i+1)
			}
		default:
			o := files[rng.IntN(len(files))]
			size := must[int64](t)(o.f.Size())
			switch kind {
			case 3:
				o.f = must[File](t)(d.Open(o.f.(*failingFile).name))
				o.allocated = size // only the old handle knows the preallocation
			case 4:
				if err = o.f.Truncate(min(off, size)); err == nil {
					o.allocated = min(o.allocated, off, size)
				}
			case 5, 6:
				needs = off > o.allocated
				if err = o.f.Allocate(off); err == nil {
					o.allocated = max(o.allocated, off)
				}
			default:
				off = min(off, size) // no holes
				needs = n > 0 && off+n > o.allocated
				if err = o.f.WriteVec([][]byte{make([]byte, n/2), make([]byte, n-n/2)}, off); err == nil {
					o.allocated = max(o.allocated, off+n)
				}
			}
			what = fmt.Sprintf("%s, file of %d bytes with %d allocated, kind %d, [%d, %d)", what, size, o.allocated, kind, off, off+n)
		}
		if full != (inner.Capacity > 0 && must[int64](t)(d.Free("/")) == 0) {
			t.Fatalf("%s: Free disagrees", what)
		}
		if refused := errors.Is(err, syscall.ENOSPC); refused != (needs && full) || err != nil && !refused {
			t.Fatalf("%s: %v; needs space: %t", what, err, needs)
		}
		if full && must[int64](t)(inner.Free("/")) < free {
			t.Fatalf("%s: used space on the full disk", what)
		}
	}
	if refusals(&p) < 100 {
		t.Errorf("too little coverage: only %d rejections", refusals(&p))
	}
}

// eventually retries cond, because the kernel may briefly lock or evict a page.
func eventually(cond func() bool) bool {
	for range 100 {
		if cond() {
			return true
		}
	}
	return false
}
