//go:build linux

package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/internal/tempdir"
)

// mkfsOptions leave no initialization to the background, where it would use the volume during a measurement.
var mkfsOptions = map[string][]string{
	"ext4": {"-q", "-m", "0", "-N", "65536", "-E", "nodiscard,assume_storage_prezeroed=1"},
	"xfs":  {"-q", "-K"},
}

// mounted is the volumes, as far as they have been set up.
type mounted struct {
	dirs []string
	undo []func() error
}

func (m *mounted) later(undo func() error) { m.undo = append(m.undo, undo) }

// remove undoes whatever mount has done.
func (m *mounted) remove() (err error) {
	for _, undo := range slices.Backward(m.undo) {
		err = errors.Join(err, undo())
	}
	return err
}

func (m *mounted) mount(q request, l limits) error {
	top, err := os.MkdirTemp(tempdir.OnDisk(), "volume-")
	if err != nil {
		return err
	}
	image, dir := filepath.Join(top, "image"), filepath.Join(top, "disk")
	m.dirs = append(m.dirs, dir)
	m.later(func() error { return errors.Join(os.Remove(dir), os.Remove(image), os.Remove(top)) })
	if err := errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(image, nil, 0o600)); err != nil {
		return err
	}
	if err := m.serve(image, q, l); err != nil {
		return err
	}
	device, err := tool("losetup", "--find", "--show", "--direct-io=on", image)
	if err != nil {
		return err
	}
	m.later(func() error { _, err := tool("losetup", "--detach", device); return err })
	for name, value := range map[string]string{"max_sectors_kb": strconv.Itoa(opBytes >> 10), "write_cache": "write through"} {
		if err := m.set(filepath.Join("/sys/block", filepath.Base(device), "queue", name), value); err != nil {
			return err
		}
	}
	if _, err := tool("mkfs."+q.fs, append(mkfsOptions[q.fs], device)...); err != nil {
		return err
	}
	if _, err := tool("mount", device, dir); err != nil {
		return err
	}
	m.later(func() error { return unmount(dir) })
	return nil
}

// serve mounts the FUSE file on image.
func (m *mounted) serve(image string, q request, l limits) error {
	if fs, err := procfs.NewDefaultFS(); err == nil {
		if info, err := fs.Meminfo(); err == nil && info.MemAvailableBytes != nil && *info.MemAvailableBytes < uint64(q.size)+1<<30 {
			return fmt.Errorf("a volume of %s does not fit the available memory: pass a smaller -size", humanize.Bytes(q.size))
		}
	}
	data, err := unix.Mmap(-1, 0, int(q.size), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return fmt.Errorf("memory for the volume: %w", err)
	}
	_ = unix.Madvise(data, unix.MADV_HUGEPAGE)
	for i := 0; i < len(data); i += unix.Getpagesize() { // so that no request waits for a page fault
		data[i] = 0
	}
	fd, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("/dev/fuse: %w", err)
	}
	if err := unix.Mount("volume", image, "fuse", 0, fmt.Sprintf("fd=%d,rootmode=100600,user_id=0,group_id=0", fd)); err != nil {
		return fmt.Errorf("mount the FUSE file: %w", err)
	}
	m.later(func() error { return unix.Unmount(image, unix.MNT_DETACH) })
	go (&server{fd, data, l}).serve()
	return nil
}

// set changes a setting of the loop device, which would outlast its use.
func (m *mounted) set(name, value string) error {
	old, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	m.later(func() error { return os.WriteFile(name, old, 0) })
	return os.WriteFile(name, []byte(value), 0)
}

// unmount retries, because the kernel closes the files of a process's io_uring after the process has ended.
func unmount(dir string) (err error) {
	for range 100 {
		if _, err = tool("umount", dir); err == nil {
			break
		}
		time.Sleep(100 * time.Millisecond)
	}
	return err
}

// tool runs a system program. This process must not wait for the volume itself, or it could not be killed.
func tool(name string, args ...string) (string, error) {
	at, err := exec.LookPath(name)
	if err != nil {
		at = filepath.Join("/usr/sbin", name)
	}
	out, err := exec.Command(at, args...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s %s: %v: %s", name, strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out)), nil
}
