//go:build e2e

package protocol

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/codec"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
)

// residentMemory returns a process's resident memory in bytes; peakMemory returns its maximum.
func residentMemory(p *harness.Process) int64 { return processStatus(p, "VmRSS") }
func peakMemory(p *harness.Process) int64     { return processStatus(p, "VmHWM") }

func processStatus(p *harness.Process, name string) int64 {
	p.T.Helper()
	kib, err := p.ProcField("status", name)
	if err != nil {
		p.T.Fatal(err)
	}
	return kib << 10
}

// dialMany opens n connections to a broker.
func dialMany(t *testing.T, addr string, n int) []net.Conn {
	t.Helper()
	all := make([]net.Conn, n)
	for i := range all {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			t.Skipf("connection %d: %v (this test needs as many file descriptors: ulimit -n)", i, err)
		}
		t.Cleanup(func() { _ = c.Close() })
		all[i] = c
	}
	return all
}

// Thousands of idle connections use little memory. Resident memory includes garbage, which varies by a fifth with the
// timing of the collector and only ever adds, so the least of five brokers counts.
func TestIdleConnectionsAreSmall(t *testing.T) {
	t.Parallel()
	if testenv.Race {
		t.Skip("the race detector adds memory overhead")
	}
	const limit = 17_000
	least := int64(math.MaxInt64)
	for i := 0; i < 5 && least > limit; i++ {
		measured := false
		t.Run("broker", func(t *testing.T) { least, measured = min(least, idleConnectionBytes(t)), true })
		if !measured {
			return // it has failed or skipped
		}
	}
	if least > limit {
		t.Errorf("%d bytes for each idle connection, want at most %d", least, limit)
	}
}

// idleConnectionBytes returns the resident memory that a new broker takes for each idle connection.
func idleConnectionBytes(t *testing.T) int64 {
	const n = 5000
	b := harness.SpawnBroker(t, t.TempDir(), "PLAINTEXT://127.0.0.1:0")
	b.WaitReady()
	hello := wire.AppendRequestFrame(nil, wire.RequestHeader{Key: wire.KeyAPIVersions, Version: 3, CorrelationID: 1,
		ClientID: "crowd", HasClientID: true},
		&wire.APIVersionsRequest{ClientSoftwareName: []byte("crowd"), ClientSoftwareVersion: []byte("1")})
	resp := make([]byte, 4)
	ask := func(all []net.Conn) {
		for i, c := range all {
			_ = c.SetDeadline(time.Now().Add(harness.Timeout))
			if _, err := c.Write(hello); err != nil {
				t.Fatal(i, err)
			}
			if _, err := c.Read(resp); err != nil {
				t.Fatal(i, err)
			}
			if _, err := c.Read(make([]byte, binary.BigEndian.Uint32(resp))); err != nil {
				t.Fatal(i, err)
			}
		}
	}
	ask(dialMany(t, b.Endpoint, 50))
	before := residentMemory(b)
	ask(dialMany(t, b.Endpoint, n))
	each := (residentMemory(b) - before) / n
	t.Logf("%d bytes for each of %d idle connections", each, n)
	return each
}

// A thousand connections each announce a 100 MiB frame and send only its first bytes.
func TestClaimedFramesTakeNoMemory(t *testing.T) {
	t.Parallel()
	if testenv.Race {
		t.Skip("the race detector adds memory overhead")
	}
	b := harness.SpawnBroker(t, t.TempDir(), "PLAINTEXT://127.0.0.1:0")
	b.WaitReady()
	all := dialMany(t, b.Endpoint, 1000)
	before := residentMemory(b)
	for _, c := range all {
		frame := binary.BigEndian.AppendUint32(nil, 100<<20)
		if _, err := c.Write(append(frame, 0, 0, 0, 9, 0, 0, 0, 1)); err != nil {
			t.Fatal(err)
		}
	}
	// Once another client is served, the broker has read everything sent before.
	conn := harness.Dial(t, b.Endpoint)
	var resp wire.MetadataResponse
	conn.Call(9, &wire.MetadataRequest{}, &resp)
	grown := residentMemory(b) - before
	t.Logf("%d KiB for 1,000 frames of 100 MiB", grown>>10)
	if grown > 64<<20 {
		t.Errorf("%d MiB for 1,000 frames of 100 MiB, want at most 64", grown>>20)
	}
}

// Thousands of connections each send one byte per second while another client works. The test asserts that the client
// is served and that memory is bounded; it only logs the latency.
func TestSlowConnectionsDoNotBlockOthers(t *testing.T) {
	t.Parallel()
	n := testenv.Size(500, 5000)
	b := harness.SpawnBroker(t, t.TempDir(), "PLAINTEXT://127.0.0.1:0")
	b.WaitReady()
	good := harness.Dial(t, b.Endpoint)
	good.CreateTopic("t", 1)
	p99 := func(what string) {
		var took []time.Duration
		for i := range 500 {
			begin := time.Now()
			var resp wire.ProduceResponse
			good.Call(9, harness.ProduceRequest("t", 0, harness.Batch(-1, -1, -1, fmt.Sprint(i))), &resp)
			if c := resp.Topics[0].Partitions[0].ErrorCode; c != wire.CodeNone {
				t.Fatal(c)
			}
			took = append(took, time.Since(begin))
		}
		slices.Sort(took)
		t.Logf("%s: p50 %v, p99 %v", what, took[len(took)/2], took[len(took)*99/100])
	}
	p99("alone")
	slow := dialMany(t, b.Endpoint, n)
	frame := binary.BigEndian.AppendUint32(nil, 1<<20)
	stop, sent := make(chan struct{}), make(chan int)
	go func() {
		beat := time.NewTicker(time.Second / 20) // a twentieth of them on each tick
		defer beat.Stop()
		for turn := 0; ; turn++ {
			select {
			case <-stop:
				sent <- turn
				return
			case <-beat.C:
			}
			for i := turn % 20; i < n; i += 20 {
				if at := turn / 20; at < len(frame) {
					_, _ = slow[i].Write(frame[at : at+1])
				} else {
					_, _ = slow[i].Write([]byte{0})
				}
			}
		}
	}()
	before := residentMemory(b)
	for range 4 {
		p99(fmt.Sprintf("beside %d slow ones", n))
	}
	close(stop)
	t.Logf("%d bytes a second were sent by each of %d for %d ticks; the broker grew by %d KiB", 1, n, <-sent, (residentMemory(b)-before)>>10)
	if grown := residentMemory(b) - before; !testenv.Race && grown > int64(n)*20_000 { // the race detector adds memory overhead
		t.Errorf("the broker grew by %d KiB, want at most 20,000 bytes for each slow connection", grown>>10)
	}
}

// TestDecompressionBombs sends, for each codec, a megabyte that expands enormously to a topic that recompresses
// records. The batch is rejected as too large and uses little memory.
func TestDecompressionBombs(t *testing.T) {
	t.Parallel()
	if testenv.Race {
		t.Skip("the race detector adds memory overhead")
	}
	cmd := harness.BrokerCommand(t, t.TempDir(), "listeners=PLAINTEXT://127.0.0.1:0")
	cmd.Env = append(cmd.Environ(), "GOMAXPROCS=1") // each processor pools a buffer of its own
	b := harness.SpawnCommand(t, cmd)
	b.WaitReady()
	c := harness.Dial(t, b.Endpoint)
	var resp wire.CreateTopicsResponse
	value := "uncompressed"
	c.Call(5, &wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopic{{Name: "t", NumPartitions: 1, ReplicationFactor: 1,
		Configs: []wire.CreateTopicsRequestConfig{{Name: "compression.type", Value: &value}}}}}, &resp)
	if e := resp.Topics[0].ErrorCode; e != wire.CodeNone {
		t.Fatal(e)
	}
	var one batch.Builder
	one.Add(time.Now(), nil, make([]byte, 64<<20))
	plain := one.Batch()
	for _, kind := range []batch.Codec{batch.Gzip, batch.Snappy, batch.LZ4, batch.Zstd} {
		packed, err := codec.Encode(make([]byte, batch.HeaderSize), kind, plain.Records())
		if err != nil {
			t.Fatal(err)
		}
		bomb := plain.Recoded(packed, kind)
		if len(bomb) > 1<<20 {
			bomb = shorter(t, kind) // snappy cannot reach that ratio
		}
		before := residentMemory(b)
		var took []time.Duration
		for range 20 {
			begin := time.Now()
			var resp wire.ProduceResponse
			c.Call(9, harness.ProduceRequest("t", 0, bomb), &resp)
			took = append(took, time.Since(begin))
			if got := resp.Topics[0].Partitions[0].ErrorCode; got != wire.CodeMessageTooLarge {
				t.Fatalf("%v: %v, want it to be too large", kind, got)
			}
		}
		slices.Sort(took)
		grown := residentMemory(b) - before
		t.Logf("codec %v: %d KiB are refused in %v (median of 20); the broker grew by %d KiB", kind, len(bomb)>>10, took[10], grown>>10)
		if grown > 48<<20 { // just over 16 MiB, plus uncollected garbage
			t.Errorf("codec %v: the broker grew by %d MiB", kind, grown>>20)
		}
	}
}

// Requests that total many times the request budget are all read, and the broker never uses much more than the budget.
func TestRequestsStayWithinTheirMemory(t *testing.T) {
	t.Parallel()
	if testenv.Race {
		t.Skip("the race detector adds memory overhead")
	}
	const limit, size, clients = 64 << 20, 20 << 20, 16
	b := harness.SpawnBroker(t, t.TempDir(), "PLAINTEXT://127.0.0.1:0", fmt.Sprint("queued.max.request.bytes=", limit))
	b.WaitReady()
	before := peakMemory(b)
	frame := binary.BigEndian.AppendUint32(nil, size)
	frame = append(frame, 0, 0, 0, 8, 0, 0, 0, 1, 0xff, 0xff) // Produce v8 with an invalid body
	frame = append(frame, bytes.Repeat([]byte{0xff}, size+4-len(frame))...)
	var wg sync.WaitGroup
	for range clients {
		c := harness.Dial(t, b.Endpoint)
		wg.Go(func() {
			if _, err := c.Write(frame); err != nil {
				t.Error(err)
			}
			if got, err := io.ReadAll(c); len(got) > 0 || err != nil && !errors.Is(err, syscall.ECONNRESET) {
				t.Errorf("%d bytes of a response, %v", len(got), err)
			}
		})
	}
	wg.Wait()
	if grown := peakMemory(b) - before; grown > limit+16<<20 {
		t.Errorf("%d requests of %d MiB had %d MiB at a time, want at most %d", clients, size>>20, grown>>20, limit>>20)
	}
}

// shorter returns a bomb of under a megabyte that just exceeds the decompression limit.
func shorter(t *testing.T, kind batch.Codec) batch.Batch {
	t.Helper()
	var one batch.Builder
	one.Add(time.Now(), nil, make([]byte, 17<<20))
	plain := one.Batch()
	packed, err := codec.Encode(make([]byte, batch.HeaderSize), kind, plain.Records())
	if err != nil {
		t.Fatal(err)
	}
	return plain.Recoded(packed, kind)
}

// An unauthenticated connection costs little memory, whatever size it announces, and is soon closed (CVE-2022-34917 and
// similar).
func TestManyUnauthenticatedConnections(t *testing.T) {
	t.Parallel()
	if testenv.Race {
		t.Skip("the race detector adds memory overhead")
	}
	b := harness.Spawn(t, "broker", "--data-dir", t.TempDir(), "--set", "listeners=SASL_PLAINTEXT://127.0.0.1:0", "--set", "http.listeners=",
		"--set", "commit.log.file.bytes=2097152", "--set", "commit.log.files=2")
	b.WaitReady()
	before := residentMemory(b)
	all := dialMany(t, b.Endpoint, 1000)
	for i, c := range all {
		announced := uint32(100 << 20)
		if i%2 == 0 {
			announced = 60_000 // the maximum size
		}
		if _, err := c.Write(append(binary.BigEndian.AppendUint32(nil, announced), 0, 18, 0, 3, 0, 0)); err != nil &&
			!errors.Is(err, syscall.EPIPE) && !errors.Is(err, syscall.ECONNRESET) {
			t.Fatal(err)
		}
	}
	end := time.Now().Add(harness.Timeout)
	for i, c := range all {
		_ = c.SetReadDeadline(end)
		if _, err := io.Copy(io.Discard, c); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("connection %d is still open", i)
		}
	}
	if grown := peakMemory(b) - before; grown > 50<<20 {
		t.Errorf("1,000 unauthenticated connections cost %d MiB", grown>>20)
	}
}

// The broker must not allocate the 100 MiB that each of a thousand connections announces.
func TestClaimedSizesTakeNoMemory(t *testing.T) {
	t.Parallel()
	p := harness.SpawnBroker(t, t.TempDir(), "PLAINTEXT://127.0.0.1:0")
	p.WaitReady()
	before := residentMemory(p)
	claim := hex(100<<20, make([]byte, 100)...)
	for range 1000 {
		harness.Dial(t, p.Endpoint).SendBytes(claim)
	}
	var m wire.MetadataResponse
	harness.Dial(t, p.Endpoint).Call(1, &wire.MetadataRequest{}, &m)
	limit := int64(64 << 20)
	if testenv.Race {
		limit *= 4
	}
	if grown := residentMemory(p) - before; grown > limit {
		t.Errorf("the broker has grown by %d MiB", grown>>20)
	}
}

// A thousand TLS clients each announce a 100 MiB frame and send no more of it.
func TestStalledTLSConnections(t *testing.T) {
	t.Parallel()
	if testenv.Race {
		t.Skip("the race detector adds memory overhead")
	}
	dir, trusting := harness.NewCerts(t)
	b := harness.SpawnBroker(t, t.TempDir(), "SSL://127.0.0.1:0", harness.OverTLS(dir)[1:]...)
	b.WaitReady()
	connect := func() *tls.Conn {
		c, err := tls.Dial("tcp", b.Endpoint, trusting)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return c
	}
	if err := harness.SendAPIVersions(connect()); err != nil {
		t.Fatal(err)
	}
	before := residentMemory(b)
	for range 1000 {
		if _, err := connect().Write([]byte{6, 64, 0, 0, 0, 0, 0, 9, 0, 0, 0, 1}); err != nil {
			t.Fatal(err)
		}
	}
	if err := harness.SendAPIVersions(connect()); err != nil { // everything sent before has now been read
		t.Fatal(err)
	}
	grown := residentMemory(b) - before
	t.Logf("%d KiB for 1,000 connections with TLS", grown>>10)
	if grown > 64<<20 {
		t.Errorf("%d MiB for 1,000 connections with TLS, want at most 64", grown>>20)
	}
}
