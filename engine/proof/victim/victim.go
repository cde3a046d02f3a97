package victim

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/proof/flushwatch"
)

// cacheBytes is small, so that some reads are served from memory and some from files.
const cacheBytes = 128 << 10

// Options returns engine options with small files, so that rolls, checkpoints, recycling and placed batches are
// frequent. The parent uses the same options.
func Options(fs disk.FS, dir string) engine.Options {
	return engine.Options{
		FS: fs, Dir: dir, CommitFileBytes: 64 << 10, CommitFiles: 3, GroupBytes: 16 << 10, ReserveBytes: -1,
		CacheBytes: cacheBytes, LargeCacheBytes: 2 * cacheBytes, WriteOnceBytes: 1200,
	}
}

// WritePath returns a value for engine.Options.IO: direct I/O for two in three values of n, and buffered I/O for the
// third.
func WritePath(n uint64) string { return []string{"auto", "sync", "buffered"}[n%3] }

// LogOptions returns the log options that match Options.
func LogOptions(o engine.Observer) engine.LogOptions {
	return engine.LogOptions{Observer: o, SegmentBytes: 6000, IndexIntervalBytes: 500}
}

const (
	logs    = 6
	writers = 4
	maxSize = 1500 // bytes of record values in a batch
	window  = 4    // batches that a writer has in flight
)

// Main runs the program and returns its exit status: 0 after a clean Close, 2 for invalid arguments, 3 for a violated
// guarantee and 4 for a disk failure.
func Main(args []string) int {
	f := flag.NewFlagSet("victim", flag.ContinueOnError)
	dir := f.String("dir", "", "data directory")
	life := f.Uint("life", 0, "number of this process run")
	seed := f.Uint64("seed", 1, "seed")
	batches := f.Int64("batches", 3000, "stop after this many batches")
	die := f.String("die", "", "WHEN:OP:PATTERN:N: die by SIGKILL before or after the N-th operation OP on a matching name")
	if err := f.Parse(args); err != nil || *dir == "" {
		return 2
	}
	fs, err := killingFS(*die)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 2
	}
	v := &program{life: uint32(*life), seed: *seed}
	v.left.Store(*batches)
	return v.run(fs, *dir)
}

// killingFS returns a disk that kills the process at the operation that text names. For an empty text it returns nil,
// so that the engine picks its default disk and uses io_uring if available.
func killingFS(text string) (disk.FS, error) {
	if text == "" {
		return nil, nil
	}
	part := strings.SplitN(text, ":", 4)
	if len(part) != 4 {
		return nil, fmt.Errorf("-die %q: want WHEN:OP:PATTERN:N", text)
	}
	n, err := strconv.ParseInt(part[3], 10, 64)
	if err != nil {
		return nil, fmt.Errorf("-die %q: %w", text, err)
	}
	if _, err := path.Match(part[2], ""); err != nil {
		return nil, fmt.Errorf("-die %q: %w", text, err)
	}

	var left atomic.Int64
	left.Store(n)
	return Around(disk.OS{}, func(c *Call, do func() error) error {
		matches, _ := path.Match(part[2], path.Base(c.Name)) // the pattern was validated above
		now := matches && (part[1] == "*" || part[1] == string(c.Op)) && left.Add(-1) == 0
		if now && part[0] == "before" {
			killSelf()
		}
		err := do()
		if now {
			killSelf()
		}
		return err
	}), nil
}

// killSelf sends SIGKILL to this process.
func killSelf() {
	_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
	select {} // wait for the signal
}

// program is the state of one process run.
type program struct {
	life   uint32
	seed   uint64
	left   atomic.Int64 // batches left to append
	e      *engine.Engine
	slot   [logs]slot
	status atomic.Int32 // exit status; the first nonzero value wins

	stop chan struct{}
	once sync.Once
}

// slot holds the log of one name. Appends take the read lock, and drops take the write lock.
type slot struct {
	sync.RWMutex
	name string
	inc  uint32
	log  *engine.Log
	w    *Watcher
	seq  [writers]uint32 // of each writer's next batch
}

func report(format string, a ...any) {
	_, _ = os.Stdout.WriteString(fmt.Sprintf(format, a...) + "\n") // fails only if the parent is gone
}

func (p *program) end(status int32, format string, a ...any) {
	if p.status.CompareAndSwap(0, status) {
		report(format, a...)
	}
	p.once.Do(func() { close(p.stop) })
}

func (p *program) run(fs disk.FS, dir string) int {
	p.stop = make(chan struct{})
	o := Options(fs, dir)
	o.IO = WritePath(p.seed)
	e, err := engine.Open(context.Background(), o)
	if err != nil {
		report("x Open: %v", err)
		return 3
	}
	p.e = e
	for i := range p.slot {
		p.slot[i].name = fmt.Sprintf("t-%d", i)
	}
	report("ready")
	var wg, rest sync.WaitGroup
	for w := range writers {
		wg.Go(func() { p.write(uint32(w), rand.New(rand.NewPCG(p.seed, uint64(w)))) })
	}
	rest.Go(func() { p.read(rand.New(rand.NewPCG(p.seed, 100))) })
	wg.Wait()
	p.once.Do(func() { close(p.stop) })
	rest.Wait()
	if err := e.Close(); err != nil {
		p.fault("Close", err)
	} else if p.status.Load() == 0 {
		report("closed")
	}
	return int(p.status.Load())
}

// fault reports an error as either a disk failure or a violation, and stops the program.
func (p *program) fault(what string, err error) {
	if errors.Is(err, engine.ErrFailed) || errors.Is(err, syscall.EIO) || p.e.Err() != nil {
		p.end(4, "f %s: %v", what, err)
		return
	}
	p.end(3, "x %s: %v", what, err)
}

func (p *program) stopped() bool {
	select {
	case <-p.stop:
		return true
	default:
		return false
	}
}

// sent is a batch that awaits its acknowledgement.
type sent struct {
	id   ID
	base batch.Offset
	next batch.Offset
	w    *Watcher
}

func (p *program) write(writer uint32, rng *rand.Rand) {
	var inFlight []sent
	for !p.stopped() && p.left.Add(-1) >= 0 {
		s := &p.slot[rng.IntN(logs)]
		if rng.IntN(150) == 0 && !p.drop(s) {
			return
		}
		one, ok := p.appendTo(s, writer, rng)
		if !ok {
			return
		}
		inFlight = append(inFlight, one)
		if len(inFlight) == window || rng.IntN(2) == 0 {
			if !p.confirm(inFlight) {
				return
			}
			inFlight = inFlight[:0]
		}
	}
	p.confirm(inFlight)
}

func (p *program) appendTo(s *slot, writer uint32, rng *rand.Rand) (out sent, ok bool) {
	for {
		if !p.open(s) {
			return out, false
		}
		s.RLock()
		if s.log != nil {
			break
		}
		s.RUnlock() // another writer just dropped it
	}
	defer s.RUnlock()
	id := ID{Log: s.name, Life: p.life, Inc: s.inc, Writer: writer, Seq: s.seq[writer]}
	b := Make(id, rng.IntN(maxSize))
	at, err := s.log.Append(b, Epoch, Scribbler(b))
	if err != nil {
		p.fault("Append", err)
		return out, false
	}
	s.seq[writer]++
	return sent{id: id, base: at.Base, next: at.Last + 1, w: s.w}, true
}

// open opens the slot's log if necessary.
func (p *program) open(s *slot) bool {
	s.RLock()
	have := s.log != nil
	s.RUnlock()
	if have {
		return true
	}
	s.Lock()
	defer s.Unlock()
	if s.log != nil {
		return true
	}
	report("c %s %d", s.name, s.inc)
	s.w = NewWatcher()
	l, err := p.e.OpenLog(s.name, LogOptions(s.w))
	if err != nil {
		p.fault("OpenLog "+s.name, err)
		return false
	}
	s.log = l
	return true
}

func (p *program) drop(s *slot) bool {
	s.Lock()
	defer s.Unlock()
	if s.log == nil {
		return true
	}
	report("d %s %d", s.name, s.inc)
	if err := p.e.Drop(s.name); err != nil {
		p.fault("Drop "+s.name, err)
		return false
	}
	report("D %s %d", s.name, s.inc)
	s.log, s.w, s.seq = nil, nil, [writers]uint32{}
	s.inc++
	return true
}

// confirm waits for acknowledgements and reports them to the parent.
func (p *program) confirm(list []sent) bool {
	for _, s := range list {
		if err := s.w.Wait(s.next); err != nil {
			p.fault("flush", err)
			return false
		}
		report("a %s %d %d %d %d %d", s.id.Log, s.id.Life, s.id.Inc, s.id.Writer, s.id.Seq, s.base)
	}
	return true
}

// read reads flushed batches at random offsets until the writers finish.
func (p *program) read(rng *rand.Rand) {
	for !p.stopped() {
		s := &p.slot[rng.IntN(logs)]
		s.RLock()
		l := s.log
		s.RUnlock()
		if l == nil {
			continue
		}
		end := l.FlushedEnd()
		if end == 0 {
			continue
		}
		if err := Read(l, batch.Offset(rng.Int64N(int64(end))), end, 4096, nil); err != nil && !errors.Is(err, engine.ErrClosed) {
			p.fault("Read "+s.name, err)
			return
		}
	}
}

// Read reads one span and checks that its batches are contiguous and identical to what was appended. each may be nil.
func Read(l *engine.Log, from, end batch.Offset, maxBytes int, each func(ID, batch.Batch)) error {
	span, err := l.Read(from, end, maxBytes)
	if err != nil {
		return err
	}
	defer span.Release()
	b, err := span.AppendTo(nil)
	if err != nil {
		return err
	}

	at := batch.NoOffset
	for len(b) > 0 {
		one, err := batch.First(b)
		if err != nil {
			return fmt.Errorf("log %s at offset %d: %w", l.Name(), max(at, from), err)
		}
		id, err := Check(l.Name(), one)
		if err != nil {
			return fmt.Errorf("log %s: %w", l.Name(), err)
		}
		if (at == batch.NoOffset && one.BaseOffset() > from) || (at != batch.NoOffset && one.BaseOffset() != at) {
			return fmt.Errorf("log %s: batch at offset %d, want %d", l.Name(), one.BaseOffset(), max(at, from))
		}
		if each != nil {
			each(id, one)
		}
		at = one.NextOffset()
		b = b[len(one):]
	}

	if at != batch.NoOffset && at != span.Next() {
		return fmt.Errorf("log %s: the span ends at offset %d, but its last batch ends at %d", l.Name(), span.Next(), at)
	}
	if at == batch.NoOffset && from < end {
		return fmt.Errorf("log %s: nothing at offset %d, flushed up to %d", l.Name(), from, end)
	}
	return nil
}

// Scribbler overwrites a batch on release, so that any later use stores garbage.
type Scribbler batch.Batch

// Release implements engine.Owner.
func (s Scribbler) Release() {
	for i := range s {
		s[i] = 0xDB
	}
}

// Watcher is an Observer that lets a goroutine wait for a flush.
type Watcher struct{ watcher *flushwatch.Watcher }

// NewWatcher returns a Watcher at offset 0. For a log with records, the first Flushed call sets the end.
func NewWatcher() *Watcher { return &Watcher{flushwatch.New()} }

// Flushed implements engine.Observer.
func (w *Watcher) Flushed(end batch.Offset) {
	if was := w.End(); end < was {
		panic(fmt.Sprintf("flushed end went back from %d to %d", was, end))
	}
	w.watcher.Flushed(end)
}

// Failed implements engine.Observer.
func (w *Watcher) Failed(err error) { w.watcher.Failed(err) }

// Wait blocks until all offsets below end are flushed, or returns the error that prevents it.
func (w *Watcher) Wait(end batch.Offset) error { return w.watcher.Wait(end) }

// End returns the flushed end offset.
func (w *Watcher) End() batch.Offset { return w.watcher.End() }
