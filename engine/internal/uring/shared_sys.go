//go:build linux && !portable && !iouring

package uring

import (
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// sqe is a submission queue entry, struct io_uring_sqe. Its fields have giouring's names, so that one function fills
// either type.
type sqe struct {
	OpCode, Flags    uint8
	_                uint16
	Fd               int32
	Off, Addr        uint64
	Len, OpcodeFlags uint32
	UserData         uint64
	_                [3]uint64
}

// cqe is a completion queue entry, struct io_uring_cqe.
type cqe struct {
	userData uint64
	res      int32
	_        uint32
}

// setupParams is struct io_uring_params. In sq and cq, the kernel returns the offsets of each queue's parts.
type setupParams struct {
	sqEntries, cqEntries, flags uint32
	_                           [7]uint32
	sq                          struct{ head, tail, _, _, _, _, array, _, _, _ uint32 }
	cq                          struct{ head, tail, _, _, _, cqes, _, _, _, _ uint32 }
}

// The offsets at which a ring's descriptor maps its three regions.
const (
	sqOffset   = 0
	cqOffset   = 0x8000000
	sqesOffset = 0x10000000
)

// sharedQueues is a ring's descriptor, and the two queues that it shares with the kernel. One goroutine at a time may
// use each queue.
//
// The producer of a queue advances its tail, and the consumer its head. Both counters wrap around, and a queue's length is
// a power of two. Their atomic loads and stores order the accesses to the entries.
type sharedQueues struct {
	fd      int
	regions [][]byte

	sqHead, sqTail *atomic.Uint32
	sqes           []sqe
	prepared       uint32 // the tail after the next publish

	cqHead, cqTail *atomic.Uint32
	cqes           []cqe
}

// setUp creates a ring with the flags of io_uring_setup(2). Its error is an errno.
func setUp(entries, flags uint32) (*sharedQueues, error) {
	p := setupParams{flags: flags}
	fd, _, errno := unix.Syscall(unix.SYS_IO_URING_SETUP, uintptr(entries), uintptr(unsafe.Pointer(&p)), 0)
	if errno != 0 {
		return nil, errno
	}

	s := &sharedQueues{fd: int(fd)}
	for _, r := range []struct{ offset, size uint32 }{
		{sqOffset, p.sq.array + 4*p.sqEntries},
		{cqOffset, p.cq.cqes + uint32(unsafe.Sizeof(cqe{}))*p.cqEntries},
		{sqesOffset, uint32(unsafe.Sizeof(sqe{})) * p.sqEntries},
	} {
		region, err := unix.Mmap(s.fd, int64(r.offset), int(r.size), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED|unix.MAP_POPULATE)
		if err != nil {
			s.exit()
			return nil, err
		}
		s.regions = append(s.regions, region)
	}

	sq, cq, sqes := s.regions[0], s.regions[1], s.regions[2]
	s.sqHead, s.sqTail = at[atomic.Uint32](sq, p.sq.head), at[atomic.Uint32](sq, p.sq.tail)
	s.cqHead, s.cqTail = at[atomic.Uint32](cq, p.cq.head), at[atomic.Uint32](cq, p.cq.tail)
	s.sqes, s.cqes = unsafe.Slice(at[sqe](sqes, 0), p.sqEntries), unsafe.Slice(at[cqe](cq, p.cq.cqes), p.cqEntries)

	// The submission queue holds indexes of SQEs. They are used in order, so each position always names the same one.
	for i := range p.sqEntries {
		*at[uint32](sq, p.sq.array+4*i) = i
	}
	return s, nil
}

func at[T any](region []byte, offset uint32) *T { return (*T)(unsafe.Pointer(&region[offset])) }

// next returns an SQE to prepare, with its old contents, or nil if the queue is full.
func (s *sharedQueues) next() *sqe {
	size := uint32(len(s.sqes))
	if s.prepared-s.sqHead.Load() == size {
		return nil
	}
	e := &s.sqes[s.prepared&(size-1)]
	s.prepared++
	return e
}

// publish makes the prepared SQEs visible to the kernel, and returns how many it has yet to consume.
func (s *sharedQueues) publish() uint32 {
	s.sqTail.Store(s.prepared)
	return s.prepared - s.sqHead.Load()
}

// ready returns the number of completions that wait.
func (s *sharedQueues) ready() uint32 { return s.cqTail.Load() - s.cqHead.Load() }

// reap moves completions to c, and returns their number.
func (s *sharedQueues) reap(c []completion) int {
	head, n := s.cqHead.Load(), min(uint32(len(c)), s.ready())
	for i := range n {
		e := &s.cqes[(head+i)&uint32(len(s.cqes)-1)]
		c[i] = completion{tag: e.userData, res: e.res}
	}
	s.cqHead.Store(head + n) // only now may the kernel write there again
	return int(n)
}

// exit destroys the ring.
func (s *sharedQueues) exit() {
	for _, region := range s.regions {
		_ = unix.Munmap(region) // unmapping a mapping does not fail
	}
	_ = unix.Close(s.fd) // no result depends on it (U4)
}
