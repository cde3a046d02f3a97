//go:build e2e && linux

package proof

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/proof/victim"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// mountAt mounts a file system without a device on a new directory, until the test ends.
func mountAt(t *testing.T, kind, options string) string {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("mounting needs root")
	}
	dir := t.TempDir()
	must(t, unix.Mount(kind, dir, kind, 0, options))
	t.Cleanup(func() { must(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	return dir
}

// thinVolume is a volume whose pool can run out. Writes to blocks without backing then fail, and all others work.
type thinVolume struct {
	*volume
	pool string
}

func newThinVolume(t *testing.T, kind string, size int64, options ...string) thinVolume {
	pool := mountAt(t, "tmpfs", "size=400m")
	v := thinVolume{newVolumeIn(t, pool, kind, size, options...), pool}
	image, err := os.OpenFile(v.image, os.O_RDWR, 0)
	must(t, err)
	must(t, errors.Join(unix.Fallocate(int(image.Fd()), 0, 0, size), image.Close()))
	return v
}

// fiemap is the argument of FS_IOC_FIEMAP.
type fiemap struct {
	start, length           uint64
	flags, mapped, count, _ uint32
	extents                 [64]struct {
		logical, physical, length, _, _ uint64
		flags                           uint32
		_                               [3]uint32
	}
}

// exhaust takes the backing from the blocks that a file has preallocated and not written, and leaves the pool no room.
func (v thinVolume) exhaust(t *testing.T, name string) {
	const ioctlFiemap, syncFirst, unwritten = 0xC020660B, 1, 0x800
	file, err := os.Open(name)
	must(t, err)
	defer func() { _ = file.Close() }() // read-only
	image, err := os.OpenFile(v.image, os.O_RDWR, 0)
	must(t, err)
	defer func() { _ = image.Close() }() // nothing is written
	m := fiemap{length: 1 << 40, flags: syncFirst, count: uint32(len(fiemap{}.extents))}
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, file.Fd(), ioctlFiemap, uintptr(unsafe.Pointer(&m))); errno != 0 {
		t.Fatal(errno)
	}
	for _, x := range m.extents[:m.mapped] {
		if x.flags&unwritten != 0 {
			must(t, unix.Fallocate(int(image.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, int64(x.physical), int64(x.length)))
		}
	}
	total, free, err := disk.Usage(v.pool)
	must(t, err)
	v.resize(t, total-free)
}

func (v thinVolume) resize(t *testing.T, size int64) {
	must(t, unix.Mount("tmpfs", v.pool, "tmpfs", unix.MS_REMOUNT, "size="+strconv.FormatInt(size, 10)))
}

// appendAcknowledged appends batches of the first run to a log, and records them in the ledger.
func appendAcknowledged(t *testing.T, l *ledger, log *engine.Log, w *victim.Watcher, batches uint32) {
	t.Helper()
	for seq := range batches {
		id := victim.ID{Log: log.Name(), Life: 1, Seq: seq}
		at, err := log.Append(victim.Make(id, 1000), victim.Epoch, nil)
		must(t, err)
		must(t, w.Wait(at.Last+1))
		must(t, l.acknowledged(id, at.Base))
	}
}

// TestRestartAfterAWriteError lets the device fail the write-back of a segment, restarts on the repaired device with the
// same page cache, and checks the acknowledged batches again after a remount.
func TestRestartAfterAWriteError(t *testing.T) {
	for _, kind := range []fileSystem{ext4, xfs} {
		t.Run(kind.kind, func(t *testing.T) {
			v := newThinVolume(t, kind.kind, kind.size, slices.Clone(kind.mkfs)...)
			dir, l, w := filepath.Join(v.dir, "data"), newLedger(), victim.NewWatcher()
			o := victim.Options(nil, dir)
			o.CommitFileBytes, o.WriteOnceBytes = 2<<20, -1
			e, err := engine.Open(context.Background(), o)
			must(t, err)
			defer func() { _ = e.Close() }() // after a failure of the test
			l.run = 1
			l.creating("t-0")
			log, err := e.OpenLog("t-0", engine.LogOptions{Observer: w})
			must(t, err)
			segment := filepath.Join(dir, "t-0", "00000000000000000000.log")
			_, err = runTool("fallocate", "--keep-size", "--length", "1M", segment)
			must(t, err)
			v.exhaust(t, segment)
			appendAcknowledged(t, l, log, w, 100)
			if err := e.Close(); !errors.Is(err, engine.ErrFailed) {
				t.Fatalf("Close returns %v, although the segment cannot be written", err)
			}
			v.resize(t, 400<<20)
			e, err = engine.Open(context.Background(), o)
			must(t, err)
			must(t, errors.Join(l.compare(e), e.Close()))
			must(t, errors.Join(v.unmount(), v.mount()))
			must(t, l.check(disk.OS{}, dir))
		})
	}
}

// TestSeededImage drops one log and sets another aside, both in a lower layer of overlayfs.
func TestSeededImage(t *testing.T) {
	v, l := newVolume(t, "ext4", 48<<20), newLedger()
	layer := func(name string) string {
		must(t, os.Mkdir(filepath.Join(v.dir, name), 0o700))
		return filepath.Join(v.dir, name)
	}
	lower := layer("lower")
	e, err := engine.Open(context.Background(), victim.Options(nil, lower+"/data"))
	must(t, err)
	l.run = 1
	for _, name := range []string{"t-0", "t-1", "t-2"} {
		w := victim.NewWatcher()
		log, err := e.OpenLog(name, victim.LogOptions(w))
		must(t, err)
		appendAcknowledged(t, l, log, w, 20)
	}
	must(t, e.Close())
	root := mountAt(t, "overlay", "redirect_dir=off,lowerdir="+lower+",upperdir="+layer("upper")+",workdir="+layer("work"))
	e, err = engine.Open(context.Background(), victim.Options(nil, root+"/data"))
	must(t, err)
	kept, err := e.RemoveLog("t-1", engine.Removal{Copy: engine.KeptCopy})
	must(t, errors.Join(err, e.Drop("t-0"), e.Close()))
	l.dropped("t-0", incarnation{1, 0})
	l.dropped("t-1", incarnation{1, 0})
	must(t, l.check(disk.OS{}, root+"/data"))
	_, err = runTool("diff", "--recursive", "--exclude=log.keep", lower+"/data/t-1", kept)
	must(t, err)
}
