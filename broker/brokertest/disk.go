package brokertest

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
)

// errKilled fails the disk operations that a killed broker still attempts.
var errKilled = errors.New("the broker was killed")

// fileSystem returns the disk of the broker's current run, with its faults.
func (b *Broker) fileSystem() disk.FS {
	killed := b.killed
	rule := func(disk.Op, string) error {
		if killed.Load() {
			return errKilled
		}
		return nil
	}
	if b.memory != nil {
		return b.faults.Over(disk.Inject(b.memory, rule))
	}
	below := disk.Inject(disk.OS{}, rule)
	return &realDisk{FS: b.faults.Over(below), below: below, faults: &b.faults, killed: killed}
}

// realDisk lets the engine use io_uring. The rest of the broker uses FS.
type realDisk struct {
	disk.FS
	below  disk.FS
	faults *disk.Failpoints
	killed *atomic.Bool
}

var _ engine.DiskLayers = (*realDisk)(nil)

func (d *realDisk) Below() disk.FS { return d.below }

func (d *realDisk) Above(backend disk.FS) disk.FS {
	return d.faults.Over(killableBackend{backend, d.killed})
}

// killableBackend stops the writes of a backend's queue, which io_uring makes without a method of their files.
type killableBackend struct {
	disk.FS
	killed *atomic.Bool
}

func (b killableBackend) NewQueue() disk.Queue { return killableQueue{disk.NewQueue(b.FS), b.killed} }

type killableQueue struct {
	disk.Queue
	killed *atomic.Bool
}

func (q killableQueue) Write(op *disk.WriteOp) {
	if q.killed.Load() {
		op.Err = errKilled
		return
	}
	q.Queue.Write(op)
}

func (q killableQueue) Sync(ops []disk.SyncOp) error {
	if q.killed.Load() {
		return errKilled
	}
	return q.Queue.Sync(ops)
}

// ObserveFlush lets the inner queue choose its strategy as it does in production.
func (q killableQueue) ObserveFlush(began, ended time.Time) {
	if inner, ok := q.Queue.(interface{ ObserveFlush(began, ended time.Time) }); ok {
		inner.ObserveFlush(began, ended)
	}
}
