package broker_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/wire"
)

// faultInjector is the test's end of a broker's failpoint connection.
type faultInjector struct {
	t         *testing.T
	conn      net.Conn
	responses *bufio.Reader
}

// failpoints returns both ends of a failpoint connection, with the first command already sent.
func failpoints(t *testing.T, fault string) (*faultInjector, net.Conn) {
	t.Helper()
	syscall.ForkLock.RLock() // no child process may inherit the pair
	defer syscall.ForkLock.RUnlock()
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	var ends [2]net.Conn
	for i, fd := range pair {
		f := os.NewFile(uintptr(fd), "failpoints")
		if ends[i], err = net.FileConn(f); err != nil {
			t.Fatal(err)
		}
		_ = f.Close() // the descriptor was duplicated
	}
	b := &faultInjector{t, ends[0], bufio.NewReader(ends[0])}
	t.Cleanup(func() { _ = b.conn.Close() })
	b.send(fault)
	return b, ends[1]
}

func (b *faultInjector) send(fault string) {
	b.t.Helper()
	if _, err := fmt.Fprintf(b.conn, "1 %s\n", fault); err != nil {
		b.t.Fatal(err)
	}
}

// recv returns the response, which arrives once the fault is in effect.
func (b *faultInjector) recv() string {
	b.t.Helper()
	_ = b.conn.SetReadDeadline(time.Now().Add(testTimeout)) // the read reports any error
	line, err := b.responses.ReadString('\n')
	if err != nil {
		b.t.Fatal(err)
	}
	return strings.TrimSpace(line)
}

const healthy = "delay=0s full=false skew=0s"

// On a completely full disk, produce fails with a retriable error, acknowledged records can be read, and topics can be
// deleted. Once there is space, produce works again, with and without a restart.
func TestCompletelyFullDisk(t *testing.T) {
	t.Parallel()
	dir := memDir(t)
	b, own := failpoints(t, healthy)
	br := startWith(t, broker.Options{Failpoints: own}, dir)
	b.recv()
	c := dial(t, br.addr)
	c.create("t", 1)
	c.create("old", 1)
	produce := func() wire.ProduceResponsePartition {
		t.Helper()
		var resp wire.ProduceResponse
		c.call(9, produceRequest("t", 0, built(-1, 0, 0, strings.Repeat("x", 100_000))), &resp)
		return resp.Topics[0].Partitions[0]
	}
	if p := produce(); p.ErrorCode != wire.CodeNone {
		t.Fatal(p)
	}
	b.send("delay=0s full=true skew=0s")
	b.recv()
	taken := c.fillsUp("t", produce, 1000) // into preallocated space
	if resp, err := br.admin().DeleteTopics(within(t, testTimeout), "old"); err != nil || resp.Error() != nil {
		t.Errorf("a topic cannot be deleted: %v, %v", err, resp.Error())
	}
	resp, err := br.admin().CreateTopics(within(t, testTimeout), 1, 1, nil, "new")
	if code := resp["new"].Err; err != nil || code != kerr.KafkaStorageError {
		t.Errorf("creating a topic: %v, %v; want KAFKA_STORAGE_ERROR", err, code)
	}
	client := br.client()
	waits := make(chan error, 1)
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	go func() {
		waits <- client.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: make([]byte, 100_000)}).FirstErr()
	}()
	b.send(healthy)
	if resp := b.recv(); strings.Contains(resp, "refused=0 ") {
		t.Errorf("%q: nothing was refused", resp)
	}
	if err := <-waits; err != nil {
		t.Errorf("a client that had to wait for space: %v", err)
	}
	if p := produce(); p.ErrorCode != wire.CodeNone || p.BaseOffset != taken+1 {
		t.Errorf("with space again: %+v, want offset %d", p, taken+1)
	}
	c.create("new", 1)
	br.stop()
	if _, err := b.responses.ReadByte(); err != io.EOF {
		t.Errorf("the failpoint connection outlives the broker: %v", err)
	}
	br = start(t, dir)
	if c = dial(t, br.addr); produce().BaseOffset != taken+2 {
		t.Error("after a restart something is missing")
	}
}

// A fault that is set before startup applies from the first disk operation.
func TestFaultFromTheStart(t *testing.T) {
	t.Parallel()
	b, own := failpoints(t, "delay=1ms full=false skew=0s")
	br := startWith(t, broker.Options{Failpoints: own}, memDir(t))
	b.recv()
	b.send(healthy)
	if resp := b.recv(); strings.Contains(resp, "slowed=0 ") {
		t.Errorf("%q: startup was not slowed", resp)
	}
	if logs := br.logs.String(); !strings.Contains(logs, "FAILPOINTS ARE ON") || !strings.Contains(logs, `with failpoints"`) {
		t.Errorf("the log does not warn that failpoints are on:\n%s", logs)
	}
}
