package disk

import (
	"cmp"

	"github.com/streambus/streambus/engine/internal/parallel"
)

// WriteOp is File.WriteVec as an operation of a Queue.
type WriteOp struct {
	File    File
	Off     int64
	Bufs    [][]byte
	Durable bool  // the bytes are synced before the write completes
	Extends bool  // the write may grow the file
	Err     error // valid after Queue.Wait
}

// Len is the number of bytes in Bufs.
func (op *WriteOp) Len() (n int64) {
	for _, b := range op.Bufs {
		n += int64(len(b))
	}
	return n
}

// SyncOp makes at least the bytes [Off, Off+Len) of a file durable, and the file's size. The zero range is the whole
// file.
type SyncOp struct {
	File     File
	Off, Len int64
}

// Queue overlaps the writes and the syncs of a group commit. It belongs to one goroutine.
type Queue interface {
	// Write starts a write. The op, its buffers and its file belong to the queue until Wait returns.
	Write(op *WriteOp)
	// Wait returns when every write has completed.
	Wait()
	// Sync does all syncs concurrently. No write may be in flight. After an error nothing is known about any of the
	// files (D3).
	Sync(ops []SyncOp) error
	// Close releases the queue. No write may be in flight.
	Close()
}

// Queuer is an FS that has a better Queue than system calls.
type Queuer interface {
	NewQueue() Queue
}

// NewQueue calls Queuer.NewQueue if fs supports it, and returns Syscalls otherwise.
func NewQueue(fs FS) Queue {
	if q, ok := fs.(Queuer); ok {
		return q.NewQueue()
	}
	return Syscalls{}
}

// Syscalls is the Queue that calls the files' methods: one write after another, and syncs from several goroutines.
type Syscalls struct{}

// maxSyncers bounds the threads that one Syscalls.Sync blocks.
const maxSyncers = 8

// Write implements Queue.
func (Syscalls) Write(op *WriteOp) {
	op.Err = op.File.WriteVec(op.Bufs, op.Off)
	if op.Err == nil && op.Durable {
		op.Err = op.File.Sync()
	}
}

// Wait implements Queue.
func (Syscalls) Wait() {}

// Close implements Queue.
func (Syscalls) Close() {}

// Sync implements Queue.
func (Syscalls) Sync(ops []SyncOp) error {
	if len(ops) == 1 {
		return ops[0].File.Sync()
	}
	return cmp.Or(parallel.Each(ops, maxSyncers, func(op SyncOp) error { return op.File.Sync() })...)
}
