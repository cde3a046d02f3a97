package harness

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
)

// RawConn is a connection that sends and receives raw protocol frames.
type RawConn struct {
	net.Conn
	T    *testing.T
	next int32
}

// Dial opens a connection that is closed with the test.
func Dial(t *testing.T, addr string) *RawConn {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return &RawConn{Conn: c, T: t}
}

// Read renews the deadline on each call, because a test may send thousands of requests.
func (c *RawConn) Read(b []byte) (int, error) {
	_ = c.SetReadDeadline(time.Now().Add(Timeout)) // the read reports any error
	return c.Conn.Read(b)
}

// Write renews the deadline as Read does.
func (c *RawConn) Write(b []byte) (int, error) {
	_ = c.SetWriteDeadline(time.Now().Add(Timeout))
	return c.Conn.Write(b)
}

// Send writes a request and returns its correlation ID.
func (c *RawConn) Send(version int16, m wire.Message) int32 {
	c.T.Helper()
	c.next++
	h := wire.RequestHeader{Key: m.Key(), Version: version, CorrelationID: c.next, ClientID: "raw", HasClientID: true}
	c.SendBytes(wire.AppendRequestFrame(nil, h, m))
	return c.next
}

// SendBytes writes bytes as they are.
func (c *RawConn) SendBytes(b []byte) {
	c.T.Helper()
	if _, err := c.Write(b); err != nil {
		c.T.Fatal(err)
	}
}

// Recv reads the response to a request of that key, version and correlation id.
func (c *RawConn) Recv(version int16, corr int32, m wire.Message) {
	c.T.Helper()
	frame, err := wire.ReadFrame(c, 64<<20, nil)
	if err != nil {
		c.T.Fatalf("%v %d: %v", m.Key(), version, err)
	}
	got, body, err := wire.DecodeResponseHeader(frame, m.Key(), version)
	if err != nil || got != corr {
		c.T.Fatalf("%v %d: response %d, want %d; %v", m.Key(), version, got, corr, err)
	}
	if err := wire.Decode(m, version, body); err != nil {
		c.T.Fatal(err)
	}
}

// Call sends a request and reads its response.
func (c *RawConn) Call(version int16, req, resp wire.Message) {
	c.T.Helper()
	c.Recv(version, c.Send(version, req), resp)
}

// WantClosed waits for the broker to close the connection without a response.
func (c *RawConn) WantClosed() {
	c.T.Helper()
	b, err := io.ReadAll(c)
	if err != nil && !errors.Is(err, syscall.ECONNRESET) || len(b) > 0 {
		c.T.Errorf("the broker responded with %x, %v; want it to close", b, err)
	}
}

// CreateTopic creates a topic with one replica.
func (c *RawConn) CreateTopic(topic string, partitions int32) {
	c.T.Helper()
	var resp wire.CreateTopicsResponse
	c.Call(5, &wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopic{{Name: topic, NumPartitions: partitions,
		ReplicationFactor: 1}}}, &resp)
	if e := resp.Topics[0].ErrorCode; e != wire.CodeNone {
		c.T.Fatal(e)
	}
}

// ProduceRequest returns a request with acks=all for one partition.
func ProduceRequest(topic string, partition int32, records []byte) *wire.ProduceRequest {
	return &wire.ProduceRequest{Acks: -1, TimeoutMs: 1000, Topics: []wire.ProduceRequestTopic{
		{Name: []byte(topic), Partitions: []wire.ProduceRequestPartition{{PartitionIndex: partition, Records: records}}}}}
}

// FetchRequest returns a request that waits Forever for the first byte of one partition.
func FetchRequest(topic string, partition int32, offset int64) *wire.FetchRequest {
	r := new(wire.FetchRequest)
	r.Default()
	r.MinBytes, r.MaxWaitMs = 1, int32(Forever.Milliseconds())
	p := wire.FetchRequestPartition{}
	p.Default()
	p.PartitionIndex, p.FetchOffset, p.PartitionMaxBytes = partition, offset, 1<<20
	r.Topics = []wire.FetchRequestTopic{{Name: []byte(topic), Partitions: []wire.FetchRequestPartition{p}}}
	return r
}

// ListOffsetsRequest returns a consumer's request for one partition.
func ListOffsetsRequest(topic string, partition int32, timestamp int64) *wire.ListOffsetsRequest {
	return &wire.ListOffsetsRequest{ReplicaID: -1, Topics: []wire.ListOffsetsRequestTopic{{Name: topic,
		Partitions: []wire.ListOffsetsRequestPartition{{PartitionIndex: partition, CurrentLeaderEpoch: -1, Timestamp: timestamp}}}}}
}

// The special timestamps of ListOffsets.
const (
	EarliestOffset = -2
	MaxTimeOffset  = -3
	EarliestLocal  = -4
	LatestTiered   = -5
	EarliestUpload = -6
)

// OffsetAt returns the result of ListOffsets, which is -1 after an error.
func (c *RawConn) OffsetAt(topic string, partition int32, timestamp int64) int64 {
	c.T.Helper()
	var resp wire.ListOffsetsResponse
	c.Call(11, ListOffsetsRequest(topic, partition, timestamp), &resp)
	return resp.Topics[0].Partitions[0].Offset
}

// AwaitOffset waits until OffsetAt returns want.
func (c *RawConn) AwaitOffset(topic string, partition int32, timestamp, want int64) {
	c.T.Helper()
	testenv.Eventually(c.T, fmt.Sprintf("ListOffsets(%d) of %s-%d is %d", timestamp, topic, partition, want), func() bool {
		return c.OffsetAt(topic, partition, timestamp) == want
	})
}

// Latest returns the end offset and leader epoch of partition 0.
func (c *RawConn) Latest(topic string) (end int64, epoch int32) {
	c.T.Helper()
	req := &wire.ListOffsetsRequest{ReplicaID: -1,
		Topics: []wire.ListOffsetsRequestTopic{{Name: topic,
			Partitions: []wire.ListOffsetsRequestPartition{{CurrentLeaderEpoch: -1, Timestamp: -1}}}}}
	var resp wire.ListOffsetsResponse
	c.Call(5, req, &resp)
	p := resp.Topics[0].Partitions[0]
	if p.ErrorCode != wire.CodeNone {
		c.T.Fatal(p.ErrorCode)
	}
	return p.Offset, p.LeaderEpoch
}

// FetchCode returns the error code of a fetch from partition 0.
func (c *RawConn) FetchCode(topic string, offset int64) wire.ErrorCode {
	c.T.Helper()
	var resp wire.FetchResponse
	c.Call(12, FetchRequest(topic, 0, offset), &resp)
	return resp.Topics[0].Partitions[0].ErrorCode
}

// SendAPIVersions sends the smallest possible request.
func SendAPIVersions(c net.Conn) error {
	if _, err := c.Write([]byte{0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 255, 255}); err != nil {
		return err
	}
	size := make([]byte, 4)
	if _, err := io.ReadFull(c, size); err != nil {
		return err
	}
	_, err := io.ReadFull(c, make([]byte, binary.BigEndian.Uint32(size)))
	return err
}
