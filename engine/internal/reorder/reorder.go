// Package reorder is a disk for crash tests whose queue completes writes out of order, as a ring may.
package reorder

import (
	"slices"

	"github.com/streambus/streambus/engine/disk"
)

// FS completes queued writes last to first, so a frame is durable before the batches that it places are written.
type FS struct{ disk.FS }

// OpenDirect implements disk.DirectOpener if the wrapped disk does.
func (r FS) OpenDirect(name string) (disk.File, error) { return disk.OpenDirect(r.FS, name) }

// NewQueue implements disk.Queuer.
func (FS) NewQueue() disk.Queue { return new(queue) }

type queue struct {
	disk.Syscalls
	ops []*disk.WriteOp
}

func (q *queue) Write(op *disk.WriteOp) { q.ops = append(q.ops, op) }

func (q *queue) Wait() {
	for _, op := range slices.Backward(q.ops) {
		q.Syscalls.Write(op)
	}
	q.ops = nil
}
