//go:build linux

package bare

import (
	"errors"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/streambus/streambus/internal/cputime"
)

// Partitioned is GroupCommit for a program that also checksums each record, and keeps each partition in a file of its own. A
// broker does that so that consumers read sequentially and retention deletes files. It costs either a second write of every
// byte or a sync for every partition, so Partitioned runs both ways for d, and returns the faster. A writer belongs to one
// partition, and the files in dir are removed afterwards.
func Partitioned(f *File, dir string, partitions, writers, inFlight, size int, d time.Duration) (Run, error) {
	l := load{writers: writers, inFlight: inFlight, size: size, checksums: true}
	once, err := writeOnce(dir, partitions, l, d)
	if err == nil {
		err = Flush(dir)
	}
	if err != nil {
		return once, err
	}
	twice, err := writeTwice(f, dir, partitions, l, d)
	if err == nil && once.MBPerSecond() > twice.MBPerSecond() {
		return once, nil
	}
	return twice, err
}

// writeTwice commits to one file, while a second goroutine appends each record to its partition's, in the page cache.
func writeTwice(f *File, dir string, partitions int, l load, d time.Duration) (Run, error) {
	logs, err := newLogs(dir, partitions, 0)
	if err != nil {
		return Run{}, err
	}
	journal, step := newJournal(f), min(writeBehindStep, writeBehindBytes/partitions)
	full, free := make(chan piece, writeBehindBytes/writeBehindStep), make(chan []byte, writeBehindBytes/writeBehindStep)
	var behind sync.WaitGroup
	var failed error
	behind.Go(func() {
		for p := range full {
			failed = errors.Join(failed, p.log.writeBehind(p.bytes))
			select {
			case free <- p.bytes[:0]:
			default:
			}
		}
	})
	r, err := l.run(d, func(group []*record) error {
		for _, r := range group {
			log := logs[r.writer%partitions]
			if log.pending = append(log.pending, r.p...); len(log.pending) < step {
				continue
			}
			full <- piece{log, log.pending}
			select {
			case log.pending = <-free:
			default:
				log.pending = make([]byte, 0, step+l.size)
			}
		}
		return journal.commit(group)
	})

	// The run ends when the partitions' files are durable too.
	cpu, begin := cputime.Used(), time.Now()
	close(full)
	behind.Wait()
	errs := make([]error, partitions)
	for i, log := range logs {
		behind.Go(func() { errs[i] = errors.Join(log.writeBehind(log.pending), log.sync()) })
	}
	behind.Wait()
	r.Elapsed, r.CPU = r.Elapsed+time.Since(begin), r.CPU+cputime.Used()-cpu
	return r, errors.Join(err, failed, errors.Join(errs...), logs.remove())
}

// The size of a partition's write, and the memory for all that wait for theirs.
const writeBehindStep, writeBehindBytes = 64 << 10, 16 << 20

type piece struct {
	log   *log
	bytes []byte
}

// writeOnce has no common file. It appends a group's records to their partitions' files with direct I/O, padded to a page,
// and syncs those concurrently.
func writeOnce(dir string, partitions int, l load, d time.Duration) (Run, error) {
	logs, err := newLogs(dir, partitions, unix.O_DIRECT)
	if err != nil {
		return Run{}, err
	}
	most := pageUp((l.writers + partitions - 1) / partitions * l.inFlight * l.size)
	aligned, err := unix.Mmap(-1, 0, most*partitions, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return Run{}, errors.Join(err, logs.remove())
	}
	for i, log := range logs {
		log.pending = aligned[i*most : i*most : (i+1)*most]
	}
	errs := make([]error, partitions)
	r, err := l.run(d, func(group []*record) error {
		for _, r := range group {
			log := logs[r.writer%partitions]
			log.pending = append(log.pending, r.p...)
		}
		var syncs sync.WaitGroup
		for i, log := range logs {
			if len(log.pending) > 0 {
				syncs.Go(func() { errs[i] = log.writeThrough() })
			}
		}
		syncs.Wait()
		return errors.Join(errs...)
	})
	return r, errors.Join(err, unix.Munmap(aligned), logs.remove())
}

// log is a partition's file.
type log struct {
	File
	end     int64
	pending []byte
}

type logs []*log

// newLogs opens the files with further flags, unless the file system refuses those.
func newLogs(dir string, n, flags int) (all logs, err error) {
	for range n {
		f, err := os.CreateTemp(dir, "log-")
		if err != nil {
			return nil, errors.Join(err, all.remove())
		}
		all = append(all, &log{File: File{f: f, fd: int(f.Fd())}})
		_, _ = unix.FcntlInt(f.Fd(), unix.F_SETFL, flags)
	}
	return all, nil
}

func (all logs) remove() (err error) {
	for _, l := range all {
		err = errors.Join(err, l.Close(), os.Remove(l.f.Name()))
	}
	return err
}

// writeBehind appends p, and starts the writeback of each full step, as the engine does.
func (l *log) writeBehind(p []byte) error {
	const step = 256 << 10
	from, err := l.end/step*step, l.write(p, l.end)
	l.end += int64(len(p))
	if to := l.end / step * step; err == nil && to > from {
		err = unix.SyncFileRange(l.fd, from, to-from, unix.SYNC_FILE_RANGE_WRITE)
	}
	return err
}

// writeThrough durably appends the pending bytes.
func (l *log) writeThrough() error {
	p := l.pending[:pageUp(len(l.pending))]
	l.pending = p[:0]
	if l.end+int64(len(p)) > l.size {
		if err := l.allocate(0, 16*int64(len(p))); err != nil { // so that few writes extend the file
			return err
		}
	}
	err := l.write(p, l.end)
	l.end += int64(len(p))
	return errors.Join(err, l.sync())
}

// allocate reserves more bytes, if the file system can.
func (l *log) allocate(mode uint32, more int64) error {
	l.size += more
	if err := unix.Fallocate(l.fd, mode, 0, l.size); err != unix.EOPNOTSUPP {
		return os.NewSyscallError("fallocate", err)
	}
	return nil
}
