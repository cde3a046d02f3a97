//go:build linux

package harness

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/engine/disk"
)

const (
	// bareGroupBytes limits a group, so that the next one arrives while it is written. It also limits a read.
	bareGroupBytes = 16 << 20
	// readRequestBytes is the body of a read request, which is a byte count. Every Produce request is longer.
	readRequestBytes = 4
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// BareServer is the baseline of every load that crosses a socket. It does the least that a durable broker must: it reads
// each frame, computes its CRC, group-commits it to one file by direct I/O, and responds with an empty frame. It serves
// reads from a cached file with sendfile. It has no protocol, partitions or index. With replicas, it sends each group to
// its followers before it writes it, and responds when all have flushed it.
type BareServer struct {
	Addr string

	file      *DirectFile
	fileBytes int64
	cached    string
	followers []*Conn
	stop      context.CancelFunc
	workers   *errgroup.Group

	mu      sync.Mutex
	changed sync.Cond
	stopped bool
	next    bareGroup // gathers frames while the other group is written
}

// bareGroup is the frames of one write.
type bareGroup struct {
	data   []byte // in one half of the file's buffer
	frames map[net.Conn]int
}

// StartBare starts a server at addr with its files in dir. After fileBytes it overwrites them, as a commit log does. The
// other replicas run in the same process. Errors: those of CreateDirect.
func StartBare(dir, addr string, fileBytes int64, certs Certificates, replicas int) (_ *BareServer, err error) {
	s := &BareServer{fileBytes: fileBytes, cached: filepath.Join(dir, "cached")}
	s.changed.L = &s.mu
	// A hole is read through the page cache like data, and costs no writes.
	if err := errors.Join(os.WriteFile(s.cached, nil, 0o600), os.Truncate(s.cached, bareGroupBytes)); err != nil {
		return nil, err
	}
	if s.file, err = CreateDirect(dir, fileBytes, 2*bareGroupBytes); err != nil {
		return nil, err
	}
	l, err := certs.listen(addr)
	if err != nil {
		s.file.Remove()
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	s.workers, ctx = errgroup.WithContext(ctx)
	s.Addr, s.stop, s.next = certs.Addr(l.Addr().String()), stop, s.newGroup(0)
	context.AfterFunc(ctx, func() {
		_ = l.Close()
		s.mu.Lock()
		defer s.mu.Unlock()
		s.stopped = true
		s.changed.Broadcast()
	})
	for range replicas - 1 {
		if err := s.addFollower(ctx, dir, certs); err != nil {
			return nil, errors.Join(err, s.Close())
		}
	}
	s.workers.Go(s.commit)
	s.workers.Go(func() error {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			context.AfterFunc(ctx, func() { _ = c.Close() })
			s.workers.Go(func() error { return s.serve(c) })
		}
		return nil
	})
	return s, nil
}

// addFollower starts another server, which ends with ctx.
func (s *BareServer) addFollower(ctx context.Context, root string, certs Certificates) error {
	dir, err := os.MkdirTemp(root, "follower-")
	if err != nil {
		return err
	}
	follower, err := StartBare(dir, "127.0.0.1:0", s.fileBytes, certs, 1)
	if err != nil {
		return err
	}
	s.workers.Go(func() error {
		<-ctx.Done()
		return errors.Join(follower.Close(), os.Remove(dir))
	})
	c, err := Dial(follower.Addr)
	if err == nil {
		context.AfterFunc(ctx, func() { _ = c.Close() })
		s.followers = append(s.followers, c)
	}
	return err
}

// Close removes the server's files. It returns the server's first error, which has closed all connections.
func (s *BareServer) Close() error {
	s.stop()
	defer s.file.Remove()
	return errors.Join(s.workers.Wait(), os.Remove(s.cached))
}

func (s *BareServer) newGroup(half int) bareGroup {
	return bareGroup{s.file.Buf[half*bareGroupBytes:][:0], map[net.Conn]int{}}
}

// serve reads a connection until it ends. The client reports a broken one.
func (s *BareServer) serve(c net.Conn) error {
	cached, err := os.Open(s.cached)
	if err != nil {
		return err
	}
	defer func() { _ = cached.Close() }() // read-only
	in := bufio.NewReaderSize(c, 64<<10)
	for frame, err := ReadFrame(in, nil); err == nil; frame, err = ReadFrame(in, frame) {
		if len(frame) == readRequestBytes {
			err = sendFile(c, cached, frame)
		} else {
			err = s.enqueue(c, frame)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// sendFile responds to a read request, whose body is the size prefix of the response.
func sendFile(c net.Conn, f *os.File, request []byte) error {
	_, err := f.Seek(0, io.SeekStart)
	if err == nil {
		_, err = c.Write(request)
	}
	if err == nil {
		_, err = io.CopyN(c, f, int64(binary.BigEndian.Uint32(request)))
	}
	return err
}

// ReadBare reads the given number of bytes from a BareServer, as one record.
func ReadBare(c *Conn, bytes int) (Fetched, error) {
	if _, err := c.Write(binary.BigEndian.AppendUint32([]byte{0, 0, 0, readRequestBytes}, uint32(bytes))); err != nil {
		return Fetched{}, err
	}
	body, err := c.Frame()
	return Fetched{Records: 1, Bytes: int64(len(body))}, err
}

// enqueue copies a frame to the next group, once that has room.
func (s *BareServer) enqueue(from net.Conn, frame []byte) error {
	if len(frame) > bareGroupBytes {
		return fmt.Errorf("a frame of %d bytes exceeds the bare server's limit of %d", len(frame), bareGroupBytes)
	}
	crc32.Checksum(frame, castagnoli)
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.next.data)+len(frame) > bareGroupBytes {
		if s.stopped {
			return nil
		}
		s.changed.Wait()
	}
	s.next.data = append(s.next.data, frame...)
	s.next.frames[from]++
	s.changed.Broadcast()
	return nil
}

// exchange waits for frames, and swaps their group with the empty one. It returns false when the server stops.
func (s *BareServer) exchange(empty *bareGroup) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.next.frames) == 0 && !s.stopped {
		s.changed.Wait()
	}
	*empty, s.next = s.next, *empty
	s.changed.Broadcast()
	return !s.stopped
}

// commit writes, flushes and acknowledges a group at a time.
func (s *BareServer) commit() error {
	var frame []byte
	for g := s.newGroup(1); s.exchange(&g); g.data = g.data[:0] {
		pages := g.data[:disk.PageUp(int64(len(g.data)))]
		if s.file.End+int64(len(pages)) > s.fileBytes {
			s.file.End = 0
		}
		for _, c := range s.followers {
			frame = append(binary.BigEndian.AppendUint32(frame[:0], uint32(len(g.data))), g.data...)
			_, _ = c.Write(frame) // after an error, the read below fails too
		}
		if err := s.file.Append(pages); err != nil {
			return err
		}
		for _, c := range s.followers {
			if _, err := c.Frame(); err != nil {
				return err
			}
		}
		for c, n := range g.frames {
			_, _ = c.Write(make([]byte, 4*n)) // n empty frames
		}
		clear(g.frames)
	}
	return nil
}

// PaceBare sends records to a BareServer at a fixed rate while more returns true. It passes each latency, from the
// scheduled time to the acknowledgement, to acked.
func PaceBare(c *Conn, rate, recordBytes int, more func() bool, acked func(time.Duration)) error {
	clock, err := bare.NewSchedule(time.Second / time.Duration(rate))
	if err != nil {
		return err
	}
	defer clock.Close()
	p := Producer{Requests: Prebuilt("t", 0, RandomBatch(1, recordBytes)), InFlight: 4096, AnyFrame: true}
	failed := p.Run(c, func() (due time.Time, ok bool) {
		due, err = clock.Next()
		return due, err == nil && more()
	}, acked)
	return errors.Join(failed, err)
}
