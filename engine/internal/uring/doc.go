// Package uring is a disk.FS on io_uring, for reads and for the committer's writes and syncs. The syncs of a batch, and
// the reads of StartRead, wait in a ring instead of in one thread each. On other systems than Linux, Open returns
// an error.
//
//	f, err := uring.Open(disk.OS{}, 256)
//	f.OnFailure(func(err error) { log.Warn("io_uring failed; falling back to system calls", "err", err) })
//	q := f.NewQueue()            // disk.Queuer
//	f.StartRead(op, done)        // disk.ReadStarter
//	err = f.SyncBatch(files)     // fdatasync of many files at once
//
// NewQueue gives the committer its own ring for direct writes and their syncs. All other operations pass through to the
// wrapped FS, because a buffered write costs more through a ring. The package has no cache, buffers or policy.
//
// # Structure
//
//	caller: SyncBatch         one ring, COOP_TASKRUN        reaper (one goroutine)
//	 a slot for each sync, ──▶ requests in flight,     ──▶   parked in the runtime's poller on the ring's descriptor;
//	 prepare, submit once      at most one per slot          routes completions to slots, resubmits interrupted syncs,
//	 wait                  ◀──────────────────────────────   and wakes the caller when its last sync is done
//
//	fs.go     FS, SyncBatch, Close, failure; tested on an in-memory ring too
//	commit.go the committer's queue, which submits and reaps by itself
//	alone.go  a group's only write: system calls, or under light load the ring
//	stream.go StartRead: a ring whose one thread submits, reaps and runs the callbacks
//	file.go   the files of FS
//	slots.go  the slot table and the handling of completions; pure
//	ring.go   the kernel's ring behind the queue interface: its requests and system calls
//	shared_*  the two queues in the memory that the ring shares with the kernel
//
// Only the shared queues have two implementations. With the build tag iouring, which make build and the releases set,
// giouring maps them. It links only with -ldflags=-checklinkname=0, which an importer cannot be asked to pass, so every
// other build maps them with x/sys.
//
// # Buffers
//
// A ring may read into Go memory that is neither moved nor freed. Stacks move; the heap does not. StartRead stores each
// buffer in a slot, which is on the heap, so a local array escapes and stays referenced until its completion is
// reaped. Nothing is copied. Buffers outside the heap (disk.Arena) work too. user_data never holds a Go pointer, and
// the address in an SQE is never the only reference.
//
// # Invariants
//
//	U1  A slot references its buffer and file from before the SQE is prepared until the completion is reaped.
//	U2  In the ring of FS, user_data is a slot and a generation, which changes with every submission, so a completion
//	    is accepted once. In the other two rings it is an index, which is not reused while its request is in flight.
//	U3  Requests in flight never exceed the slots or the SQ entries, so neither queue overflows.
//	U4  Only completions carry results. A system call's result says only how many SQEs were consumed.
//	U5  Every byte of an SQE is cleared before it is prepared, so no request inherits the flags of an earlier one.
//	U6  A failed read is retried with File.ReadAt, whose result is returned. A failed write or sync is final
//	    (disk.D3).
//	U7  Nothing is submitted to a failed ring. Requests in flight are awaited, because the kernel could otherwise write
//	    into reused memory, and all others use system calls. If those of FS do not complete within drainTimeout, the
//	    process exits. The committer's queue and the stream wait without a limit.
//	U8  A descriptor is used only while its file is held; Close of the file waits for that.
//	U9  A ring that writes holds the fence of the directory's lock, so that the next process waits for the writes that a
//	    killed one has left in flight (disk.D5).
//	U10 A thread with requests in flight runs no other goroutine. The kernel delivers a completion through the thread that
//	    submitted the request, so a system call that blocks that thread would hide it.
//
// Lock order: FS.mu, then file.mu. No lock is held across I/O, except FS.mu across the non-blocking submission.
package uring
