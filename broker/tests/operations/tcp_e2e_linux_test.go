//go:build e2e

package operations

import (
	"errors"
	"fmt"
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

// Idle connections hold no bytes, so they must not cost a new producer its window, however large their buffers have grown.
// If the broker sets SO_RCVBUF after the handshake, Linux 6.1 keeps the window at 64 KiB.
func TestProducerWindowGrows(t *testing.T) {
	for name, c := range map[string]struct {
		set    []string
		window uint32
	}{
		"autotuned": {[]string{"socket.receive.buffer.bytes=-1"}, 1_000_000},
		"default":   {nil, 102_400}, // the size of Kafka's buffer
	} {
		t.Run(name, func(t *testing.T) {
			p := newCgroup(t).spawn(t, t.TempDir(), c.set...)
			harness.Dial(t, p.Endpoint).CreateTopic("t", 1)
			for range 500 {
				harness.Must(t, harness.SendAPIVersions(harness.Dial(t, p.Endpoint)))
			}
			for range 20 {
				produceUntilWindow(t, harness.Dial(t, p.Endpoint), c.window)
			}
		})
	}
}

// stallMemory is the broker's memory limit in the tests of a disk stall. Only the full size brings it near its cgroup's limit.
func stallMemory() int { return testenv.Size(cgroupLimit/4, cgroupLimit) }

// producersPerGiB is how many stalled producers docs/reference/limits.md promises for each GiB of the memory limit.
const producersPerGiB = 1000

// Producers fill the socket buffers while the disk stalls. Each must keep its connection, and the log must get each record once.
func TestDiskStallLosesAndDuplicatesNothing(t *testing.T) {
	for _, acks := range []int16{-1, 0} {
		t.Run(fmt.Sprint("acks=", acks), func(t *testing.T) {
			s := newStalledBroker(t, acks, stallMemory()/(4<<20), largeProduceRequest())
			for _, p := range s.producers {
				for range 3 { // This would make the kernel enlarge an autotuned buffer. KafkaJS can change acks on a connection.
					p.conn.Call(9, largeProduceRequest(), new(wire.ProduceResponse))
					s.records.Add(1)
				}
			}
			s.flood(t)
			s.checkRecords(t)
			produceUntilWindow(t, s.producers[0].conn, 100_000)
		})
	}
	t.Run("many producers", func(t *testing.T) {
		request := harness.ProduceRequest("t", 0, harness.Batch(batch.NoProducerID, 0, 0, strings.Repeat("v", 60_000)))
		s := newStalledBroker(t, 0, stallMemory()*producersPerGiB>>30, request)
		for _, p := range s.producers {
			harness.Must(t, p.conn.Conn.(*net.TCPConn).SetWriteBuffer(200_000))
		}
		s.flood(t)
		s.checkRecords(t)
	})
}

// stalledBroker is a broker whose disk stalls, with producers that have filled its sockets.
type stalledBroker struct {
	*harness.Process
	faults    *harness.FaultInjector
	admin     *harness.RawConn
	cgroup    cgroup
	metrics   net.Addr
	acks      int16
	frame     []byte
	producers []floodingProducer
	records   atomic.Int64 // that no client would send again
	peak      socketPeak
}

// newStalledBroker starts a broker with the default receive buffers, and connects the producers.
func newStalledBroker(t *testing.T, acks int16, producers int, request *wire.ProduceRequest) *stalledBroker {
	g, metrics := newCgroup(t), &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: freeport.Find(t, 1)[0]}
	s := &stalledBroker{acks: acks, cgroup: g, metrics: metrics}
	set := []string{"http.listeners=http://" + metrics.String()}
	if acks == 0 { // More of the requests then stay in the sockets.
		set = append(set, "queued.max.request.bytes=4194304")
	}
	s.Process, s.faults = spawnWithFailpoints(t, g, set...)
	s.admin = harness.Dial(t, s.Endpoint)
	s.admin.CreateTopic("t", 1)
	request.Acks = acks
	s.frame = wire.AppendRequestFrame(nil, wire.RequestHeader{Key: wire.KeyProduce, Version: 9}, request)
	for range producers {
		p := floodingProducer{conn: harness.Dial(t, s.Endpoint), frame: s.frame}
		harness.Must(t, harness.SendAPIVersions(p.conn))
		s.producers = append(s.producers, p)
	}
	return s
}

// flood stalls the disk, has each producer send up to five requests, and checks the sockets' memory.
func (s *stalledBroker) flood(t *testing.T) {
	s.faults.Send("delay=1h full=false skew=0s")
	s.faults.Recv()
	for range 5 {
		s.offer(t)
	}
	testenv.Eventually(t, "the broker has measured its sockets", func() bool {
		s.peak.measure(t, s.cgroup, s.metrics)
		return s.peak.counted > 0
	})
	s.peak.check(t, float64(stallMemory()/2))
}

func (s *stalledBroker) offer(t *testing.T) {
	for i := range s.producers {
		s.producers[i].offer(t)
		if i%(len(s.producers)/4) == 0 { // This also keeps the test from outrunning a broker that gets no CPU time.
			s.peak.measure(t, s.cgroup, s.metrics)
		}
	}
}

// checkRecords ends the stall, and compares the log with what the producers know.
func (s *stalledBroker) checkRecords(t *testing.T) {
	s.faults.Send(harness.NoFault)
	var finished sync.WaitGroup
	for _, producer := range s.producers {
		finished.Go(func() { s.records.Add(producer.finish(t, s.acks)) })
	}
	finished.Wait()
	var last wire.ProduceResponse
	s.admin.Call(9, largeProduceRequest(), &last)
	if got := last.Topics[0].Partitions[0].BaseOffset; got != s.records.Load() {
		t.Errorf("the log has %d records, want %d", got, s.records.Load())
	}
}

func spawnWithFailpoints(t *testing.T, g cgroup, set ...string) (*harness.Process, *harness.FaultInjector) {
	faults, points := harness.NewFailpoints(t, harness.NoFault)
	defer points.Close()
	inherited, err := points.(*net.UnixConn).File()
	harness.Must(t, err)
	defer inherited.Close()
	cmd := g.command(t, t.TempDir(), set...)
	cmd.Env = append(os.Environ(), "STREAMBUS_FAILPOINTS=3", fmt.Sprint("GOMEMLIMIT=", stallMemory()))
	cmd.ExtraFiles = []*os.File{inherited}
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
			t.Error(err)
			break
		}
	}
	return records
}
