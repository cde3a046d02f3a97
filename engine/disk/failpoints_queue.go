package disk

import "time"

// NewQueue implements Queuer if the wrapped FS does.
func (d *failing) NewQueue() Queue {
	if inner, ok := d.FS.(Queuer); ok {
		return &failingQueue{Queue: inner.NewQueue(), p: d.p}
	}
	return Syscalls{} // the files apply the faults
}

// failingQueue applies the faults to a queue that bypasses the files' methods. Concurrent operations share one delay.
type failingQueue struct {
	Queue
	p      *Failpoints
	writes []failingWrite
	synced bool // one of the writes is durable
}

// failingWrite is an operation whose File is unwrapped while the inner queue has it.
type failingWrite struct {
	op   *WriteOp
	file *failingFile
}

func (q *failingQueue) Write(op *WriteOp) {
	f := op.File.(*failingFile)
	if len(q.writes) == 0 {
		q.p.slow()
	}
	q.synced = q.synced || op.Durable
	op.Err = f.admit(op.Off, op.Off+op.Len())
	if op.Err != nil {
		return
	}
	q.writes = append(q.writes, failingWrite{op, f})
	op.File = f.File
	q.Queue.Write(op)
}

func (q *failingQueue) Wait() {
	if q.synced {
		q.p.slow()
	}
	q.Queue.Wait()
	for _, w := range q.writes {
		w.op.File = w.file
		if w.op.Err == nil {
			w.file.grown(w.op.Off + w.op.Len())
		}
	}
	clear(q.writes)
	q.writes, q.synced = q.writes[:0], false
}

// ObserveFlush lets the inner queue choose its strategy as it does without failpoints.
func (q *failingQueue) ObserveFlush(began, ended time.Time) {
	if inner, ok := q.Queue.(interface{ ObserveFlush(began, ended time.Time) }); ok {
		inner.ObserveFlush(began, ended)
	}
}

func (q *failingQueue) Sync(ops []SyncOp) error {
	q.p.slow()
	inner := make([]SyncOp, len(ops))
	for i, op := range ops {
		inner[i] = SyncOp{unwrap(op.File), op.Off, op.Len}
	}
	return q.Queue.Sync(inner)
}
