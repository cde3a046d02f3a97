//go:build e2e && linux

package proof

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/streambus/streambus/tools/testenv"
)

// A drive with a volatile write cache is a loop device over a FUSE file. The loop device turns a cache flush into an
// fsync of that file, and only then does the FUSE server copy the cached writes to the image. So a copy of the image is
// what a power cut would leave, and a test can take many while the engine goes on.
//
// The server is a process of its own. In the test's process, a page fault on a mapped segment would block the garbage
// collector, and with it the goroutine that has to serve the fault.

// driveServerEnv makes the test binary run as the FUSE server. Its arguments are those of serveDrives.
const driveServerEnv = "STREAMBUS_PROOF_DRIVES"

func init() {
	if os.Getenv(driveServerEnv) == "" {
		return
	}
	if err := serveDrives(os.Args[1], os.Args[2], os.Args[3:]); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	os.Exit(0)
}

// writeLatency is how long a write takes, so that a sync that does not wait for its write overtakes it.
const writeLatency = time.Millisecond

// cachedDrive is the FUSE file of one drive.
type cachedDrive struct {
	fs.Inode
	power *sync.Mutex // shared by all drives, so that a cut hits them at the same moment
	image *os.File
	size  int64
	cache []cachedWrite
}

type cachedWrite struct {
	off  int64
	data []byte
}

func (d *cachedDrive) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	out.Mode, out.Size = 0o600, uint64(d.size)
	return 0
}

func (d *cachedDrive) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, fuse.FOPEN_DIRECT_IO, 0
}

func (d *cachedDrive) Read(_ context.Context, _ fs.FileHandle, p []byte, off int64) (fuse.ReadResult, syscall.Errno) {
	d.power.Lock()
	defer d.power.Unlock()
	n, err := d.image.ReadAt(p, off)
	if err != nil && err != io.EOF {
		return nil, syscall.EIO
	}
	for _, w := range d.cache {
		if lo, hi := max(off, w.off), min(off+int64(n), w.off+int64(len(w.data))); lo < hi {
			copy(p[lo-off:hi-off], w.data[lo-w.off:])
		}
	}
	return fuse.ReadResultData(p[:n]), 0
}

func (d *cachedDrive) Write(_ context.Context, _ fs.FileHandle, p []byte, off int64) (uint32, syscall.Errno) {
	d.power.Lock()
	first := len(d.cache) == 0
	d.cache = append(d.cache, cachedWrite{off, append([]byte(nil), p...)})
	d.power.Unlock()
	if first { // the loop device splits a request into many writes
		time.Sleep(writeLatency)
	}
	return uint32(len(p)), 0
}

func (d *cachedDrive) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno {
	d.power.Lock()
	defer d.power.Unlock()
	for _, w := range d.cache {
		if _, err := d.image.WriteAt(w.data, w.off); err != nil {
			return syscall.EIO
		}
	}
	d.cache = nil
	return 0
}

// serveDrives serves each image as a file of the same name under dir. Each line of the standard input names a directory
// to which it copies the images. It prints "ok" when it is ready and after each copy, and ends with its input.
// It then unmounts tree, in case the test has crashed.
func serveDrives(dir, tree string, images []string) error {
	var power sync.Mutex
	root := &fs.Inode{}
	server, err := fs.Mount(dir, root, &fs.Options{MountOptions: fuse.MountOptions{DirectMountStrict: true, MaxWrite: 1 << 20}})
	if err != nil {
		return err
	}
	defer func() { _, _ = unix.Unmount(tree, unix.MNT_DETACH), unix.Unmount(dir, unix.MNT_DETACH) }()
	if err := server.WaitMount(); err != nil {
		return err
	}
	for _, name := range images {
		d := &cachedDrive{power: &power}
		if d.image, err = os.OpenFile(name, os.O_RDWR, 0); err != nil {
			return err
		}
		if d.size, err = d.image.Seek(0, io.SeekEnd); err != nil {
			return err
		}
		root.AddChild(filepath.Base(name), root.NewPersistentInode(context.Background(), d, fs.StableAttr{}), false)
	}
	fmt.Println("ok")
	for in := bufio.NewScanner(os.Stdin); in.Scan(); fmt.Println("ok") {
		power.Lock()
		_, err := runTool("cp", append([]string{"--sparse=always", "-t", in.Text()}, images...)...)
		power.Unlock()
		if err != nil {
			return err
		}
	}
	return nil
}

// fileSystem says how to create and mount one kind of file system. The options stop periodic journal commits, which
// would hide a missing sync, and let a copy be mounted beside the original.
type fileSystem struct {
	kind    string
	size    int64
	mkfs    []string
	options string
}

var (
	ext4  = fileSystem{"ext4", 48 << 20, []string{"-b4096", "-Elazy_itable_init=0,lazy_journal_init=0"}, "commit=3600"}
	xfs   = fileSystem{"xfs", 320 << 20, nil, "nouuid"}
	btrfs = fileSystem{"btrfs", 256 << 20, nil, "commit=300"}
)

// rack is a directory tree in which some directories are on drives of their own. A flush empties the cache of a whole
// drive, and a journal commit covers a whole file system, so on one drive the sync of one file would hide that another's
// is missing.
type rack struct {
	fileSystem
	dir         string   // the mounted tree
	mountPoints []string // relative to dir; the first is "."
	scratch     string
	requests    io.Writer
	replies     *bufio.Reader
}

// newRack copies the tree seed to new drives, one for its root and one for each of the subdirectories. It skips the
// test if the machine cannot do that.
func newRack(t *testing.T, kind fileSystem, seed string, subdirectories ...string) *rack {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("mounting needs root")
	}
	for _, device := range []string{"/dev/fuse", "/dev/loop-control"} {
		if f, err := os.OpenFile(device, os.O_RDWR, 0); err != nil || f.Close() != nil {
			t.Skipf("a drive with a volatile cache needs %s: %v", device, err)
		}
	}
	if _, err := tool("mkfs." + kind.kind); err != nil {
		t.Skipf("%v: install it to run this test (Debian: e2fsprogs, xfsprogs, btrfs-progs)", err)
	}
	r := &rack{fileSystem: kind, scratch: testenv.MemDir(t), mountPoints: append([]string{"."}, subdirectories...)}
	r.dir = filepath.Join(r.scratch, "live")
	var images []string
	for i := range r.mountPoints {
		image := imageIn(r.scratch, i)
		err := errors.Join(os.WriteFile(image, nil, 0o600), os.Truncate(image, kind.size))
		if err == nil {
			_, err = runTool("mkfs."+kind.kind, append([]string{"-q", image}, kind.mkfs...)...)
		}
		images = append(images, image)
		if err != nil {
			t.Fatal(err)
		}
	}
	served := filepath.Join(r.scratch, "fuse")
	r.startServer(t, served, images)
	unmount, err := r.mount(served, r.dir)
	t.Cleanup(func() {
		if err := unmount(); err != nil {
			t.Error(err)
		}
	})
	if errors.Is(err, unix.ENODEV) {
		t.Skipf("the kernel lacks %s", kind.kind)
	}
	if err == nil {
		err = os.CopyFS(r.dir, os.DirFS(seed))
	}
	for _, p := range r.mountPoints {
		if err == nil {
			_, err = runTool("sync", "-f", filepath.Join(r.dir, p))
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func imageIn(dir string, drive int) string { return filepath.Join(dir, fmt.Sprintf("%d.img", drive)) }

func (r *rack) startServer(t *testing.T, dir string, images []string) {
	cmd := exec.Command(os.Args[0], append([]string{dir, r.dir}, images...)...)
	cmd.Env, cmd.Stderr = append(os.Environ(), driveServerEnv+"=1"), os.Stderr
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, os.Mkdir(dir, 0o700), cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(in.Close(), cmd.Wait()); err != nil {
			t.Errorf("the FUSE server: %v", err)
		}
	})
	r.requests, r.replies = in, bufio.NewReader(out)
	if err := r.reply(); err != nil {
		t.Fatal(err)
	}
}

func (r *rack) reply() error {
	if line, err := r.replies.ReadString('\n'); line != "ok\n" {
		return fmt.Errorf("the FUSE server answered %q: %v", strings.TrimSpace(line), err)
	}
	return nil
}

// cut returns a directory with the images that a power cut would leave now. The drives keep running.
func (r *rack) cut() (images string, err error) {
	if images, err = os.MkdirTemp(r.scratch, "cut"); err != nil {
		return "", err
	}
	if _, err := fmt.Fprintln(r.requests, images); err != nil {
		return "", err
	}
	return images, r.reply()
}

// boot mounts the images of a cut, calls check with the tree, and deletes the images.
func (r *rack) boot(images string, check func(dir string) error) error {
	dir := filepath.Join(images, "tree")
	unmount, err := r.mount(images, dir)
	if err == nil {
		err = check(dir)
	}
	if failed := unmount(); failed != nil {
		return errors.Join(err, failed)
	}
	return errors.Join(err, os.RemoveAll(images))
}

// mount mounts the images of a directory as a tree. The caller calls unmount even after an error.
func (r *rack) mount(images, dir string) (unmount func() error, err error) {
	volumes := make([]*volume, len(r.mountPoints))
	mount := func(i int) error {
		v := &volume{dir: filepath.Join(dir, r.mountPoints[i])}
		volumes[i] = v
		if err := os.MkdirAll(v.dir, 0o700); err != nil {
			return err
		}
		loop, err := attachLoop(imageIn(images, i))
		if err != nil {
			return err
		}
		defer func() { _ = loop.Close() }() // the mount holds the device
		if err := unix.Mount(loop.Name(), v.dir, r.kind, unix.MS_NOATIME, r.options); err != nil {
			return &os.PathError{Op: "mount", Path: v.dir, Err: err}
		}
		v.mounted = true
		return os.RemoveAll(filepath.Join(v.dir, "lost+found"))
	}
	subdirectories := func(f func(i int) error) error { // concurrently, because the kernel mostly waits
		var g errgroup.Group
		for i := 1; i < len(volumes); i++ {
			g.Go(func() error { return f(i) })
		}
		return g.Wait()
	}
	if err := mount(0); err != nil {
		return volumes[0].unmount, err
	}
	return func() error {
		return errors.Join(subdirectories(func(i int) error { return volumes[i].unmount() }), volumes[0].unmount())
	}, subdirectories(mount)
}

// attachLoop opens a new loop device for an image. The kernel detaches it when its last user is gone.
func attachLoop(name string) (*os.File, error) {
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = control.Close() }()
	image, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = image.Close() }()
	config := unix.LoopConfig{Fd: uint32(image.Fd()), Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR}}
	for range 1000 { // others compete for the free device
		n, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return nil, os.NewSyscallError("LOOP_CTL_GET_FREE", err)
		}
		loop, err := os.OpenFile(fmt.Sprintf("/dev/loop%d", n), os.O_RDWR, 0)
		if err != nil {
			return nil, err
		}
		if err = unix.IoctlLoopConfigure(int(loop.Fd()), &config); err == nil {
			return loop, nil
		}
		_ = loop.Close()
		if err != unix.EBUSY {
			return nil, os.NewSyscallError("LOOP_CONFIGURE", err)
		}
		time.Sleep(time.Millisecond)
	}
	return nil, errors.New("no loop device is free")
}
