//go:build e2e && linux

package proof

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/uring"
	"github.com/streambus/streambus/engine/proof/victim"
	"github.com/streambus/streambus/tools/testenv"
)

// syncStrategy forces one way in which the engine makes batches durable.
type syncStrategy struct {
	name       string
	io         string
	cheapFlush time.Duration // the value of commit.CheapFlush
	light      bool          // the value of uring.ForceLight
	direct     bool          // large batches must be placed by direct I/O; otherwise through the page cache
	noCache    bool          // the large-batch cache is off, and with it direct I/O
	durability engine.Durability
}

var syncStrategies = []syncStrategy{
	{name: "uring-linked", io: "uring", direct: true, cheapFlush: time.Hour, light: true},
	{name: "uring-shared", io: "uring", direct: true},
	{name: "uring-buffered", io: "uring", noCache: true},
	{name: "uring-relaxed", io: "uring", durability: engine.Interval},
	{name: "threads-linked", io: "sync", direct: true, cheapFlush: time.Hour},
	{name: "threads-shared", io: "sync", direct: true},
	{name: "fallback", io: "buffered"},
	{name: "fallback-relaxed", io: "sync", durability: engine.Interval},
}

// The sizes of TestFlush.
const (
	smallBatch      = 6 << 10 // never placed
	largeBatch      = 200 << 10
	flushPlacedFrom = 64 << 10
	flushSegment    = 1 << 20
	flushCommitFile = 2 << 20
)

// flushedLogs each have a drive of their own, as have the commit log and the checkpoint.
var flushedLogs = []string{"t-0", "t-1"}

// lostData begins the message of a power cut that lost something. tools/planted looks for it.
const lostData = "the power cut lost data"

// TestFlush runs the engine's real I/O paths on drives that drop unflushed writes. It cuts the power at the moments when
// the engine has just made a promise, and recovers each image. tools/planted shows that it needs every flush.
func TestFlush(t *testing.T) {
	for _, kind := range testenv.Size([]fileSystem{ext4}, []fileSystem{ext4, xfs, btrfs}) {
		for _, s := range syncStrategies {
			t.Run(kind.kind+"/"+s.name, func(t *testing.T) {
				if r := startFlushRun(t, kind, s); s.durability == engine.Fsync {
					r.flushed()
				} else {
					r.relaxed()
				}
			})
		}
	}
}

// flushed is the history of logs that acknowledge after the flush.
func (r *flushRun) flushed() {
	for range 2 {
		r.cutAtAck("a small frame", 1, smallBatch)
	}
	r.checkpoint()
	r.cutNow("a checkpoint of frames")
	r.write(nil, 1, largeBatch) // announces that the logs place batches
	for range 3 {
		r.cutAtPlacedAck("placed batches")
	}
	r.cutAtAck("a frame after placed batches", 1, smallBatch)
	r.checkpoint()
	r.cutNow("a checkpoint of placed batches")

	r.write(nil, 1, largeBatch) // leaves the segments too full for another
	r.cutAtPlacedAck("placed batches in new segments")
	r.awaitSeals()
	r.cutNow("the seals of placed batches")
	// Recovery adopts placed batches without their frame, so only a batch inside that frame shows whether it is durable.
	r.cutAtAck("a small batch beside a placed one", 1, largeBatch, smallBatch)

	first := r.oldestCommitFile()
	for range 2 {
		r.cutAtAck("a frame of more than one write", 120, smallBatch)
	}
	for i := 0; r.oldestCommitFile() == first; i++ {
		if i == 100 {
			r.t.Fatal("the commit log was not recycled")
		}
		r.write(nil, 60, smallBatch)
	}
	r.awaitSeals()
	r.cutNow("the recycling of a commit-log file")
	for range 2 { // together they are larger than a file
		r.cutAtAck("a frame in a recycled file", 120, smallBatch)
	}
	r.close()
}

// relaxed is the history of logs that acknowledge first, and flush after an interval.
func (r *flushRun) relaxed() {
	r.awaitIntervalFlush(1, smallBatch)
	r.awaitIntervalFlush(1, largeBatch)
	r.awaitIntervalFlush(6, largeBatch) // rolls
	r.awaitSeals()
	for _, l := range r.logs {
		o := r.logOptions(l)
		o.FlushInterval = time.Hour
		r.must(l.SetOptions(o))
	}
	for range 2 {
		r.write(nil, 1, largeBatch)
		r.checkpoint()
		r.cutNow("a checkpoint of relaxed logs")
	}
	r.write(nil, 1, smallBatch)
	r.close()
}

// flushRun is an engine on a rack.
type flushRun struct {
	syncStrategy
	t    *testing.T
	rack *rack
	e    *engine.Engine
	logs []*flushedLog

	empty *engine.Log // see checkpoint

	// The committer waits in the observer of gate while write queues batches, so that they form one group.
	gate            *engine.Log
	entered, resume chan struct{}
}

// flushedLog is a log and its observer.
type flushedLog struct {
	*engine.Log
	sent int // batches

	mu    sync.Mutex
	end   batch.Offset // whose acknowledgement is awaited
	onAck func(error)  // called once, by the engine's goroutine
}

// nextBatch returns a batch of between 0.9*size and size bytes.
func (l *flushedLog) nextBatch(size int) batch.Batch {
	l.sent++
	for id := (victim.ID{Log: l.Name(), Seq: uint32(l.sent)}); ; id.Writer++ {
		if b := victim.Make(id, 2*size); len(b) <= size && len(b) >= size-size/10 {
			return b
		}
	}
}

func (l *flushedLog) Flushed(end batch.Offset) { l.report(end, nil) }
func (l *flushedLog) Failed(err error)         { l.report(0, err) }

func (l *flushedLog) report(end batch.Offset, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.onAck != nil && (err != nil || end >= l.end) {
		l.onAck(err)
		l.onAck = nil
	}
}

func (s syncStrategy) options(dir string) engine.Options {
	o := engine.Options{
		Dir: dir, IO: s.io, CommitFileBytes: flushCommitFile, CommitFiles: 2, WriteOnceBytes: flushPlacedFrom,
		CacheBytes: 4 << 20, LargeCacheBytes: 32 << 20, ReserveBytes: -1, ScrubInterval: -1,
	}
	if s.noCache {
		o.LargeCacheBytes = -1
	}
	return o
}

func (s syncStrategy) logOptions(o engine.Observer) engine.LogOptions {
	return engine.LogOptions{Durability: s.durability, FlushInterval: time.Millisecond, SegmentBytes: flushSegment, Observer: o}
}

func startFlushRun(t *testing.T, kind fileSystem, s syncStrategy) *flushRun {
	if err := uring.Probe(); err != nil && s.io == "uring" {
		t.Skipf("no io_uring: %v", err)
	}
	r := &flushRun{syncStrategy: s, t: t, entered: make(chan struct{}), resume: make(chan struct{})}
	shipped := commit.CheapFlush
	commit.CheapFlush, uring.ForceLight = s.cheapFlush, &s.light
	t.Cleanup(func() { commit.CheapFlush, uring.ForceLight = shipped, nil })

	seed := testenv.MemDir(t) // the engine cannot create a log on a mount point
	e, err := engine.Open(context.Background(), syncStrategy{io: "sync", noCache: true}.options(seed))
	r.must(err)
	for _, name := range flushedLogs {
		_, err := e.OpenLog(name, s.logOptions(nil))
		r.must(err)
	}
	r.must(e.Close())

	r.rack = newRack(t, kind, seed, append([]string{"commit"}, flushedLogs...)...)
	r.e, err = engine.Open(context.Background(), s.options(r.rack.dir))
	r.must(err)
	t.Cleanup(func() { close(r.resume); _ = r.e.Close() })
	r.gate, err = r.e.OpenLog("gate", s.logOptions(&watch{victim.NewWatcher(), func() { r.entered <- struct{}{}; <-r.resume }}))
	r.must(err)
	r.empty, err = r.e.OpenLog("empty", engine.LogOptions{})
	r.must(err)
	for _, name := range flushedLogs {
		l := &flushedLog{}
		l.Log, err = r.e.OpenLog(name, s.logOptions(l))
		r.must(err)
		r.logs = append(r.logs, l)
	}
	return r
}

func (r *flushRun) must(err error) {
	if err != nil {
		r.t.Helper()
		r.t.Fatal(err)
	}
}

// write appends n batches to each log as one group, and waits for their acknowledgement. The last acknowledgement calls
// atAck, if it is not nil, before the committer can do anything else. The logs take the sizes in turn.
func (r *flushRun) write(atAck func(), n int, sizes ...int) {
	_, err := r.gate.Append(victim.Make(victim.ID{Log: "gate"}, 1), victim.Epoch, nil)
	r.must(err)
	mustFinish("the gate's acknowledgement", func() { <-r.entered })
	acks := make(chan error, len(r.logs))
	for i, l := range r.logs {
		for range n {
			_, err := l.Append(l.nextBatch(sizes[i%len(sizes)]), victim.Epoch, nil)
			r.must(err)
		}
		l.mu.Lock()
		l.end, l.onAck = l.EndOffset(), func(err error) {
			if len(acks) == len(r.logs)-1 && atAck != nil {
				atAck()
			}
			acks <- err
		}
		l.mu.Unlock()
	}
	r.resume <- struct{}{}
	testenv.Eventually(r.t, "the acknowledgements", func() bool { return len(acks) == len(r.logs) })
	for range r.logs {
		r.must(<-acks)
	}
}

// cutAtAck writes a group, and cuts the power at its acknowledgement.
func (r *flushRun) cutAtAck(what string, n int, sizes ...int) {
	var images string
	var err error
	r.write(func() { images, err = r.rack.cut() }, n, sizes...)
	r.must(err)
	r.mustSurvive(what, images)
}

// cutAtPlacedAck is cutAtAck for large batches, which must be placed in the way that the strategy forces.
func (r *flushRun) cutAtPlacedAck(what string) {
	placed := func() int64 {
		if r.direct {
			return r.e.Stats().DirectBytes
		}
		return r.e.Stats().BufferedOnceBytes
	}
	before := placed()
	r.cutAtAck(what, 1, largeBatch)
	if n := placed() - before; n <= largeBatch {
		r.t.Fatalf("%s: only %d bytes were placed with direct I/O = %v; the engine uses %s", what, n, r.direct, r.e.IO())
	}
}

func (r *flushRun) cutNow(what string) {
	images, err := r.rack.cut()
	r.must(err)
	r.mustSurvive(what, images)
}

func (r *flushRun) mustSurvive(what, images string) {
	if err := r.recover(images); err != nil {
		r.t.Fatalf("%s after %s: %v", lostData, what, err)
	}
}

var errMissingBatches = errors.New("acknowledged batches are missing")

// recover starts an engine on the images of a cut. It must find every batch that was sent, and no corruption.
func (r *flushRun) recover(images string) error {
	var found error
	r.must(r.rack.boot(images, func(dir string) error { // a failure to mount is not the engine's
		found = r.checkLogs(dir)
		return nil
	}))
	return found
}

func (r *flushRun) checkLogs(dir string) (err error) {
	e, err := openAsPlanned(syncStrategy{io: "sync", noCache: true}.options(dir))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, e.Close()) }()
	for _, want := range r.logs {
		l, err := e.OpenLog(want.Name(), r.logOptions(nil))
		if err != nil {
			return err
		}
		found, err := readAll(l)
		if err != nil {
			return err
		}
		if len(found) != want.sent || l.EndOffset() != want.EndOffset() {
			return fmt.Errorf("%w: %s has %d of %d", errMissingBatches, l.Name(), len(found), want.sent)
		}
	}
	if corrupt, err := e.Verify(func(int) error { return nil }); err != nil || len(corrupt) > 0 {
		return fmt.Errorf("verification found %v: %v", corrupt, err)
	}
	return nil
}

// checkpoint waits for a checkpoint that covers every batch, and causes no other sync on the logs' drives.
func (r *flushRun) checkpoint() {
	before := r.e.Stats().Checkpoints
	r.must(r.empty.BeginInitialSync(victim.Epoch)) // which a checkpoint records
	if r.e.Stats().Checkpoints == before {
		r.t.Fatal("the engine wrote no checkpoint")
	}
}

// awaitIntervalFlush writes a group, and cuts the power until it survives. A checkpoint flushes it too, so the attempt
// counts only if there was none. The second attempt has all the time until the next.
func (r *flushRun) awaitIntervalFlush(n, size int) {
	for range 2 {
		before := r.e.Stats().Checkpoints
		r.write(nil, n, size)
		for pause := 5 * time.Millisecond; r.e.Stats().Checkpoints == before; pause = min(2*pause, 5*time.Second) {
			time.Sleep(pause)
			images, err := r.rack.cut()
			r.must(err)
			counts := r.e.Stats().Checkpoints == before
			if err := r.recover(images); err == nil && counts {
				return
			} else if err != nil && !errors.Is(err, errMissingBatches) {
				r.t.Fatalf("%s during the flush of relaxed logs: %v", lostData, err)
			}
		}
	}
	r.t.Fatalf("%s: relaxed logs were not flushed before the next checkpoint", lostData)
}

// awaitSeals waits until every segment but each log's last is sealed.
func (r *flushRun) awaitSeals() {
	testenv.Eventually(r.t, "the seals", func() bool {
		s := r.e.Stats()
		return s.Sealed >= len(r.logs) && s.Sealed == s.Segments-s.Logs
	})
}

func (r *flushRun) oldestCommitFile() string {
	names, err := filepath.Glob(filepath.Join(r.rack.dir, "commit", "*.commit"))
	r.must(err)
	if len(names) == 0 {
		r.t.Fatal("the commit log has no file")
	}
	return names[0]
}

func (r *flushRun) close() {
	r.must(r.e.Close())
	r.cutNow("a clean shutdown")
}

// TestDriveDropsUnflushedWrites is the control of TestFlush: a direct write that has completed is lost until its own
// drive is flushed.
func TestDriveDropsUnflushedWrites(t *testing.T) {
	seed := t.TempDir()
	if err := os.Mkdir(filepath.Join(seed, "other"), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"file", "other/file"} {
		if err := os.WriteFile(filepath.Join(seed, name), make([]byte, disk.PageSize), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	r := newRack(t, ext4, seed, "other")
	must := (&flushRun{t: t}).must
	page, err := disk.NewArena(disk.PageSize)
	must(err)
	defer func() { must(page.Free()) }()
	page.Bytes()[0] = 1
	write := func(name string) disk.File {
		f, err := disk.OpenDirect(disk.OS{}, filepath.Join(r.dir, name))
		must(err)
		t.Cleanup(func() { must(f.Close()) })
		must(f.WriteVec([][]byte{page.Bytes()[:disk.PageSize]}, 0))
		return f
	}
	expect := func(when string, want byte) {
		images, err := r.cut()
		must(err)
		must(r.boot(images, func(dir string) error {
			b, err := os.ReadFile(filepath.Join(dir, "file"))
			if err == nil && b[0] != want {
				err = fmt.Errorf("%s, the file begins with %d, want %d", when, b[0], want)
			}
			return err
		}))
	}
	f := write("file")
	must(write("other/file").Sync())
	expect("after the flush of another drive", 0)
	must(f.Sync())
	expect("after its own flush", 1)
}
