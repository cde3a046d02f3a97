//go:build linux

package main

import (
	"encoding/binary"
	"time"

	"golang.org/x/sys/unix"
)

// server serves one file by the protocol of linux/fuse.h. A FUSE library would take a goroutine and a timer for each
// request, on the CPUs that are being measured.
type server struct {
	fd     int // of /dev/fuse
	data   []byte
	limits limits
}

const (
	opForget, opGetattr, opSetattr, opOpen, opRead, opWrite = 2, 3, 4, 14, 15, 16
	opRelease, opFsync, opFlush, opInit                     = 18, 20, 25, 26
	opInterrupt, opBatchForget                              = 36, 42

	asyncRead, bigWrites, asyncDirect, maxPages = 1, 1 << 5, 1 << 15, 1 << 22 // of opInit
	directIO, parallelWrites                    = 1, 1 << 6                   // of opOpen

	inHeader, outHeader, writeHeader = 40, 16, 40
	maxWrite                         = 1 << 20
	maxInFlight                      = 1024
)

var native = binary.NativeEndian

type reply struct {
	unique uint64
	errno  unix.Errno
	body   []byte
	due    time.Time // zero: at once
}

// serve returns when the file is unmounted.
func (s *server) serve() {
	delayed := make(chan reply, 4*maxInFlight)
	defer close(delayed)
	go func() {
		for r := range delayed {
			for left := time.Until(r.due); left > 0; left = time.Until(r.due) {
				t := unix.NsecToTimespec(int64(left)) // Go's timers are too coarse
				_ = unix.Nanosleep(&t, nil)
			}
			s.send(r)
		}
	}()
	for in := make([]byte, 2*maxWrite); ; {
		n, err := unix.Read(s.fd, in)
		if err == unix.EINTR || err == unix.ENOENT { // the request was interrupted
			continue
		} else if err != nil {
			return
		}
		switch r, ok := s.answer(in[:n]); {
		case !ok:
		case r.due.IsZero():
			s.send(r)
		default:
			delayed <- r
		}
	}
}

func (s *server) send(r reply) {
	head := native.AppendUint32(make([]byte, 0, outHeader), uint32(outHeader+len(r.body)))
	head = native.AppendUint64(native.AppendUint32(head, uint32(-int32(r.errno))), r.unique)
	_, _ = unix.Writev(s.fd, [][]byte{head, r.body}) // fails only after an unmount
}

// answer handles one request of the kernel. ok is false for those that take no reply.
func (s *server) answer(in []byte) (r reply, ok bool) {
	arg := in[inHeader:]
	r.unique = native.Uint64(in[8:])
	switch op := native.Uint32(in[4:]); op {
	case opForget, opBatchForget, opInterrupt:
		return r, false
	case opInit:
		r.body = make([]byte, 64)
		native.PutUint32(r.body, 7) // the protocol's version
		native.PutUint32(r.body[4:], 38)
		native.PutUint32(r.body[12:], asyncRead|bigWrites|asyncDirect|maxPages)
		native.PutUint16(r.body[16:], maxInFlight) // in the background, and when that is congestion
		native.PutUint16(r.body[18:], maxInFlight)
		native.PutUint32(r.body[20:], maxWrite)
		native.PutUint16(r.body[28:], uint16(maxWrite/unix.Getpagesize()))
	case opGetattr, opSetattr:
		r.body = make([]byte, 104)
		native.PutUint64(r.body, 1<<20) // seconds for which it is valid
		native.PutUint64(r.body[16:], 1)
		native.PutUint64(r.body[24:], uint64(len(s.data)))
		native.PutUint32(r.body[76:], unix.S_IFREG|0o600)
		native.PutUint32(r.body[80:], 1)
	case opOpen:
		r.body = make([]byte, 16)
		native.PutUint32(r.body[8:], directIO|parallelWrites)
	case opRead, opWrite:
		rest := s.data[min(native.Uint64(arg[8:]), uint64(len(s.data))):]
		r.body = rest[:min(int(native.Uint32(arg[16:])), len(rest))]
		r.due = s.limits.due(time.Now(), len(r.body))
		if op == opWrite {
			r.body = native.AppendUint32(native.AppendUint32(nil, uint32(copy(r.body, arg[writeHeader:]))), 0)
		}
	case opRelease, opFsync, opFlush:
	default:
		r.errno = unix.ENOSYS
	}
	return r, true
}
