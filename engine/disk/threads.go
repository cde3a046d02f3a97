package disk

import "sync"

// maxWriters bounds the threads that one threads queue blocks.
const maxWriters = 32

// NewQueue implements Queuer.
func (OS) NewQueue() Queue { return &threads{writers: make(chan struct{}, maxWriters)} }

// threads is the Queue that overlaps writes without io_uring: each blocks a thread of its own.
type threads struct {
	Syscalls
	writers chan struct{} // holds a value for each write in flight
	writing sync.WaitGroup
}

// Write implements Queue.
func (q *threads) Write(op *WriteOp) {
	if op.Durable && !op.Extends { // a group's last write, for which the owner would only wait
		q.Syscalls.Write(op)
		return
	}
	q.writers <- struct{}{}
	q.writing.Go(func() {
		q.Syscalls.Write(op)
		<-q.writers
	})
}

// Wait implements Queue.
func (q *threads) Wait() { q.writing.Wait() }
