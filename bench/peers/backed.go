package main

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/bench/internal/harness"
)

const hugePage = harness.HugePage

// backedBytes returns how much memory to back: enough for the page cache of the brokers' bulk loads and for their
// heaps, or what is free.
func (p *plan) backedBytes() int64 {
	if !p.fill {
		return 0
	}
	var info unix.Sysinfo_t
	_ = unix.Sysinfo(&info) // cannot fail with a valid pointer
	free := int64(info.Freeram)*int64(info.Unit) - bare.LeaveFree
	want := max(2*p.bytes, p.bytes+p.burst) + 4<<30
	if p.clustered() {
		want = replicas * (p.bytes + p.burst + 2<<30)
	}
	return max(min(want, free), 0) / hugePage * hugePage
}

// keepBacked makes a virtual machine's host back that much free memory until release is called.
//
// A host backs memory on first touch, which slows a broker that writes to the page cache. Linux also returns free
// 2 MiB blocks to the host every two seconds, which can stall the disk, and so a broker that flushes. keepBacked touches
// the memory and frees all but one page of each block. No block is then free as a whole, and the kernel allocates from
// such blocks first. Unlike bare.FillCache, this survives the deletion of topics and the reclaim of an idle page cache.
func keepBacked(bytes int64) (release func(), err error) {
	mapped, err := unix.Mmap(-1, 0, int(bytes)+hugePage, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return nil, os.NewSyscallError("mmap", err)
	}
	var pipes []int
	release = func() {
		for _, fd := range pipes {
			_ = unix.Close(fd) // nothing reads the pipes
		}
		_ = unix.Munmap(mapped) // unmapping a mapping does not fail
	}
	mem, page := harness.AlignHuge(mapped)[:bytes], os.Getpagesize()
	_ = unix.Madvise(mem, unix.MADV_HUGEPAGE) // without huge pages, blocks are only mostly contiguous
	for i := 0; i < len(mem); i += page {
		mem[i] = 1
	}
	_ = unix.Madvise(mem, unix.MADV_NOHUGEPAGE) // or khugepaged fills the blocks again
	var pipe [2]int
	for n := 0; len(mem) > 0 && err == nil; n, mem = n+1, mem[hugePage:] {
		const pipePages = 16
		if n%pipePages == 0 {
			if err = unix.Pipe2(pipe[:], unix.O_CLOEXEC); err != nil {
				break
			}
			pipes = append(pipes, pipe[:]...)
		}
		_ = unix.Madvise(mem[:page], unix.MADV_COLD) // splits the huge page, if it is one
		err = unix.Madvise(mem[page:hugePage], unix.MADV_DONTNEED)
		// Compaction cannot move a page that is in a pipe. Pipes shrink when a user has many; the page then stays movable.
		if _, e := unix.Vmsplice(pipe[1], []unix.Iovec{{Base: &mem[0], Len: 1}}, unix.SPLICE_F_NONBLOCK); !errors.Is(e, unix.EAGAIN) {
			err = errors.Join(err, e)
		}
	}
	if err != nil {
		release()
		return nil, err
	}
	return release, nil
}
