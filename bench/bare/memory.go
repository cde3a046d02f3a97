//go:build linux

package bare

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// HugePage is the size of a transparent huge page.
const HugePage = 2 << 20

// AlignHuge returns mem from its first huge page boundary.
func AlignHuge(mem []byte) []byte { return mem[-uintptr(unsafe.Pointer(&mem[0]))%HugePage:] }

// KeepBacked makes a virtual machine's host back up to want bytes of free memory, until release is called.
//
// A host backs memory on first touch, which slows a broker that writes to the page cache. Linux also returns free
// 2 MiB blocks to the host every two seconds, which can stall the disk, and so a broker that flushes. KeepBacked touches
// the memory and frees all but one page of each block. No block is then free as a whole, and the kernel allocates from
// such blocks first. Unlike a filled page cache, this survives the deletion of topics and the reclaim of an idle page cache.
func KeepBacked(want int64) (bytes int64, release func(), err error) {
	const leaveFree = 512 << 20
	var info unix.Sysinfo_t
	_ = unix.Sysinfo(&info) // cannot fail with a valid pointer
	bytes = max(min(want, int64(info.Freeram)*int64(info.Unit)-leaveFree), 0) / HugePage * HugePage

	mapped, err := unix.Mmap(-1, 0, int(bytes)+HugePage, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return 0, nil, os.NewSyscallError("mmap", err)
	}
	var pipes []int
	release = func() {
		for _, fd := range pipes {
			_ = unix.Close(fd) // nothing reads the pipes
		}
		_ = unix.Munmap(mapped) // unmapping a mapping does not fail
	}
	mem, page := AlignHuge(mapped)[:bytes], os.Getpagesize()
	_ = unix.Madvise(mem, unix.MADV_HUGEPAGE) // without huge pages, blocks are only mostly contiguous
	for i := 0; i < len(mem); i += page {
		mem[i] = 1
	}
	_ = unix.Madvise(mem, unix.MADV_NOHUGEPAGE) // or khugepaged fills the blocks again
	var pipe [2]int
	for n := 0; len(mem) > 0 && err == nil; n, mem = n+1, mem[HugePage:] {
		const pipePages = 16
		if n%pipePages == 0 {
			if err = unix.Pipe2(pipe[:], unix.O_CLOEXEC); err != nil {
				break
			}
			pipes = append(pipes, pipe[:]...)
		}
		_ = unix.Madvise(mem[:page], unix.MADV_COLD) // splits the huge page, if it is one
		err = unix.Madvise(mem[page:HugePage], unix.MADV_DONTNEED)
		// Compaction cannot move a page that is in a pipe. Pipes shrink when a user has many; the page then stays movable.
		if _, e := unix.Vmsplice(pipe[1], []unix.Iovec{{Base: &mem[0], Len: 1}}, unix.SPLICE_F_NONBLOCK); !errors.Is(e, unix.EAGAIN) {
			err = errors.Join(err, e)
		}
	}
	if err != nil {
		release()
		return 0, nil, err
	}
	return bytes, release, nil
}

// Fill backs memory for the page cache until the process exits, if Filling. Only the first call does anything.
var Fill = sync.OnceValue(func() (err error) {
	if Filling() {
		_, _, err = KeepBacked(8 << 30)
	}
	return err
})

// Settle flushes the file system that holds dir, and waits until small syncs there have not stalled for the given time.
// It gives up with a warning after ten times as long.
//
// Linux reports free pages to a virtual machine's host two seconds after they were freed, and the host may serve the
// disk slowly while it unmaps them. Deleting one side's files would otherwise stall the next side, but only if that one
// flushes.
func Settle(ctx context.Context, dir string, quiet time.Duration) error {
	const stall, pause = 40 * time.Millisecond, 10 * time.Millisecond
	if err := Flush(dir); err != nil {
		return err
	}
	f, err := os.CreateTemp(dir, "probe")
	if err != nil {
		return err
	}
	defer func() { _, _ = f.Close(), os.Remove(f.Name()) }() // it holds no data
	begin := time.Now()
	for stalled := begin; time.Since(stalled) < quiet && ctx.Err() == nil; time.Sleep(pause) {
		if time.Since(begin) > 10*quiet {
			fmt.Fprintf(os.Stderr, "warning: syncs in %s keep taking more than %v; measuring anyway\n", dir, stall)
			break
		}
		at := time.Now()
		if _, err := f.WriteAt([]byte{0}, 0); err != nil {
			return err
		}
		if err := f.Sync(); err != nil {
			return err
		}
		if time.Since(at) > stall {
			stalled = time.Now()
		}
	}
	return ctx.Err()
}
