//go:build linux && !portable && iouring

package uring

import (
	_ "unsafe" // for go:linkname

	"github.com/pawelgaczynski/giouring"
)

// sqe is a submission queue entry.
type sqe = giouring.SubmissionQueueEntry

// sharedQueues is a ring's descriptor, and the two queues that it shares with the kernel. shared_sys.go documents the
// methods.
//
// This variant uses only those parts of giouring that manage the queues' memory. The rest is unsafe: it keeps stale SQE
// flags, passes 8-byte values where the kernel reads 4, drops errors, and passes addresses of movable stack memory.
type sharedQueues struct {
	fd   int
	g    *giouring.Ring
	cqes [64]*giouring.CompletionQueueEvent // scratch space for reap
}

func setUp(entries, flags uint32) (*sharedQueues, error) {
	g := giouring.NewRing()
	if err := g.QueueInit(entries, flags); err != nil {
		return nil, err
	}
	return &sharedQueues{fd: g.RingFd(), g: g}, nil
}

func (s *sharedQueues) next() *sqe { return s.g.GetSQE() }

func (s *sharedQueues) publish() uint32 { return flushSQ(s.g) }

// flushSQ is not exported: giouring offers it only together with an ordinary system call.
//
//go:linkname flushSQ github.com/pawelgaczynski/giouring.(*Ring).internalFlushSQ
func flushSQ(*giouring.Ring) uint32

func (s *sharedQueues) ready() uint32 { return s.g.CQReady() }

func (s *sharedQueues) reap(c []completion) int {
	n := s.g.PeekBatchCQE(s.cqes[:min(len(c), len(s.cqes))])
	for i := range n {
		c[i] = completion{tag: s.cqes[i].UserData, res: s.cqes[i].Res}
	}
	s.g.CQAdvance(n) // only now may the kernel write there again
	return int(n)
}

func (s *sharedQueues) exit() { s.g.QueueExit() }
