//go:build e2e

package operations

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"golang.org/x/sys/unix"
)

// The results of these tests depend on the kernel, so deploy/platforms also runs them in its guests.

func largeProduceRequest() *wire.ProduceRequest {
	return harness.ProduceRequest("t", 0, harness.Batch(batch.NoProducerID, 0, 0, strings.Repeat("v", 900_000)))
}

// produceUntilWindow produces until the broker advertises a TCP window of so many bytes, and returns the number of records.
func produceUntilWindow(t *testing.T, c *harness.RawConn, bytes uint32) (records int64) {
	t.Helper()
	raw, err := c.Conn.(*net.TCPConn).SyscallConn()
	harness.Must(t, err)
	request, info := largeProduceRequest(), new(unix.TCPInfo)
	for ; info.Snd_wnd < bytes; records++ {
		if records == 200 {
			t.Fatalf("the window stays at %d bytes, want %d", info.Snd_wnd, bytes)
		}
		c.Call(9, request, new(wire.ProduceResponse))
		harness.Must(t, raw.Control(func(fd uintptr) { info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) }))
		harness.Must(t, err)
	}
	return records
}

// If the broker sets SO_RCVBUF after the handshake, Linux 6.1 keeps the window at 64 KiB.
func TestProducerWindowGrows(t *testing.T) {
	for _, size := range []string{"-1", "200000"} { // The default of net.core.rmem_max allows no more.
		t.Run(size, func(t *testing.T) {
			p := newCgroup(t).spawn(t, t.TempDir(), "socket.receive.buffer.bytes="+size)
			for range 20 { // Idle connections must not cost others their windows.
				harness.Dial(t, p.Endpoint)
			}
			c := harness.Dial(t, p.Endpoint)
			c.CreateTopic("t", 1)
			produceUntilWindow(t, c, 100_000)
		})
	}
}

// Producers fill the socket buffers while the disk stalls. Afterwards the log must have exactly the records that were
// acknowledged, since a client retries the others. With acks=0 it must have all.
func TestDiskStallLosesAndDuplicatesNothing(t *testing.T) {
	for acks, relief := range map[int16]string{-1: "unread requests discarded", 0: "acks=0 reduced"} {
		t.Run(fmt.Sprint("acks=", acks), func(t *testing.T) {
			g, metrics := newCgroup(t), &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: freeport.Find(t, 1)[0]}
			p, faults := spawnWithFailpoints(t, g, "http.listeners=http://"+metrics.String())
			admin := harness.Dial(t, p.Endpoint)
			admin.CreateTopic("t", 1)
			request := largeProduceRequest()
			request.Acks = acks
			frame := wire.AppendRequestFrame(nil, wire.RequestHeader{Key: wire.KeyProduce, Version: 9}, request)

			var want atomic.Int64
			producers := make([]floodingProducer, 100)
			for i := range producers {
				c := harness.Dial(t, p.Endpoint)
				want.Add(produceUntilWindow(t, c, 500_000))
				if acks == 0 { // The broker learns of acks=0 only from a request.
					c.SendBytes(frame)
					harness.Must(t, harness.SendAPIVersions(c))
					want.Add(1)
				}
				producers[i] = floodingProducer{conn: c, frame: frame}
			}

			faults.Send("delay=1h full=false skew=0s")
			faults.Recv()
			var peak socketPeak
			for range 5 {
				for i := range producers {
					producers[i].offer(t)
					if i%5 == 0 { // This also keeps the test from outrunning a broker that gets no CPU time.
						peak.measure(t, g, metrics)
					}
				}
			}
			testenv.Eventually(t, relief, func() bool { return strings.Contains(p.Log.String(), relief) })
			peak.check(t)
			faults.Send(harness.NoFault)

			var finished sync.WaitGroup
			for _, producer := range producers {
				finished.Go(func() { want.Add(producer.finish(t, acks)) })
			}
			finished.Wait()
			var last wire.ProduceResponse
			admin.Call(9, largeProduceRequest(), &last)
			if got := last.Topics[0].Partitions[0].BaseOffset; got != want.Load() {
				t.Errorf("the log has %d records, want %d", got, want.Load())
			}
		})
	}
}

func spawnWithFailpoints(t *testing.T, g cgroup, set ...string) (*harness.Process, *harness.FaultInjector) {
	faults, points := harness.NewFailpoints(t, harness.NoFault)
	defer points.Close()
	inherited, err := points.(*net.UnixConn).File()
	harness.Must(t, err)
	defer inherited.Close()
	cmd := g.command(t, t.TempDir(), set...)
	cmd.Env, cmd.ExtraFiles = append(os.Environ(), "STREAMBUS_FAILPOINTS=3"), []*os.File{inherited}
	p := harness.SpawnCommand(t, cmd)
	p.WaitReady()
	faults.Recv()
	return p, faults
}

// floodingProducer repeats a request with one record, and does not wait for responses.
type floodingProducer struct {
	conn  *harness.RawConn
	frame []byte
	sent  int // bytes
}

// offer writes as much of the current request as the socket takes.
func (p *floodingProducer) offer(t *testing.T) {
	harness.Must(t, p.conn.SetWriteDeadline(time.Now().Add(5*time.Millisecond)))
	n, err := p.conn.Conn.Write(p.frame[p.sent%len(p.frame):])
	p.sent += n
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		harness.Must(t, err)
	}
}

// finish completes the current request, and returns the number of records that a client would not send again.
func (p *floodingProducer) finish(t *testing.T, acks int16) (records int64) {
	defer p.conn.Close()
	requests := int64(p.sent/len(p.frame) + 1)
	_, err := p.conn.Write(p.frame[p.sent%len(p.frame):])
	if acks == 0 {
		// This response shows that the broker has read all earlier requests.
		if err := errors.Join(err, harness.SendAPIVersions(p.conn)); err != nil {
			t.Error(err)
		}
		return requests
	}
	for ; records < requests; records++ {
		if _, err := wire.ReadFrame(p.conn, 1<<10, nil); err != nil {
			if !errors.Is(err, io.EOF) {
				t.Error(err)
			}
			break
		}
	}
	return records
}
