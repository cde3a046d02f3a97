package main

import (
	"context"
	"hash/crc32"
	"io"
	"net"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/engine/disk"
)

// bareServer does the least that a broker must do before it acknowledges: it reads each request from a loopback
// connection, computes its CRC, and group-commits it to one file by direct I/O, without a copy. It has no protocol,
// partitions or index. Unlike the raw device it shares the CPUs with its clients, and with a virtual disk's host.
type bareServer struct {
	shape
	file     *directFile
	requests int64 // in total
	queue    chan bareRequest
}

// bareRequest is a request that waits for its group.
type bareRequest struct {
	bytes []byte
	from  net.Conn
}

// bareGroupBytes limits a group, so that the next one arrives while it is written.
const bareGroupBytes = 16 << 20

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// serveBare runs a bulk load against a bareServer, and returns its MB/s. Errors: those of createDirect.
func serveBare(ctx context.Context, dir string, load shape, bytes int64) (float64, error) {
	values := load.requestRecords() * valueBytes
	size := disk.PageUp(values) // the padding does not count, like a batch's overhead
	s := &bareServer{shape: load, requests: max(bytes/values, 1), queue: make(chan bareRequest, load.producers*inFlight)}
	var err error
	if s.file, err = createDirect(dir, s.requests*size, cap(s.queue)*int(size)); err != nil {
		return 0, err
	}
	defer s.file.remove()
	begin := time.Now()
	err = s.run(ctx, bare.Payload(int(size)))
	return float64(s.requests*values) / 1e6 / time.Since(begin).Seconds(), err
}

// run returns when every request is acknowledged. The first error closes all connections.
func (s *bareServer) run(ctx context.Context, request []byte) error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer func() { _ = l.Close() }() // every connection was accepted
	g, ctx := errgroup.WithContext(ctx)
	var left atomic.Int64
	left.Store(s.requests)
	for i := range s.producers {
		client, server, err := connect(ctx, l)
		if err != nil {
			g.Go(func() error { return err })
			return g.Wait()
		}
		each := inFlight * len(request)
		g.Go(func() error { return sendBare(client, request, &left) })
		g.Go(func() error { return s.receive(server, s.file.buf[i*each:][:each]) })
	}
	g.Go(func() error { return s.commit(ctx) })
	return g.Wait()
}

// connect returns both ends of a new connection, which are closed when ctx ends.
func connect(ctx context.Context, l net.Listener) (client *net.TCPConn, server net.Conn, err error) {
	if client, err = net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr)); err != nil {
		return nil, nil, err
	}
	context.AfterFunc(ctx, func() { _ = client.Close() })
	if server, err = l.Accept(); err != nil {
		return nil, nil, err
	}
	context.AfterFunc(ctx, func() { _ = server.Close() })
	return client, server, nil
}

// sendBare keeps inFlight requests unacknowledged until none is left.
func sendBare(c *net.TCPConn, request []byte, left *atomic.Int64) error {
	ack := make([]byte, 1)
	for sent := 0; left.Add(-1) >= 0; sent++ {
		if sent >= inFlight {
			if _, err := c.Read(ack); err != nil {
				return err
			}
		}
		if _, err := c.Write(request); err != nil {
			return err
		}
	}
	return c.CloseWrite()
}

// receive reads requests into the inFlight parts of buf in turn. A part is free when the client sends the next request
// for it.
func (s *bareServer) receive(c net.Conn, buf []byte) error {
	size := len(buf) / inFlight
	for n := 0; ; n++ {
		request := buf[n%inFlight*size:][:size]
		if _, err := io.ReadFull(c, request); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		crc32.Checksum(request, castagnoli)
		s.queue <- bareRequest{request, c} // it has room for all that are in flight
	}
}

// commit writes, flushes and acknowledges the requests, a group at a time.
func (s *bareServer) commit(ctx context.Context) error {
	var group []net.Conn
	var bufs [][]byte
	for left := s.requests; left > 0; left -= int64(len(group)) {
		group, bufs = group[:0], bufs[:0]
		for size := 0; size == 0 || len(s.queue) > 0 && size < bareGroupBytes; {
			select {
			case r := <-s.queue:
				group, bufs, size = append(group, r.from), append(bufs, r.bytes), size+len(r.bytes)
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		if err := s.file.append(bufs...); err != nil {
			return err
		}
		for _, c := range group {
			if _, err := c.Write([]byte{0}); err != nil {
				return err
			}
		}
	}
	return nil
}
