//go:build linux

package harness

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/wire"
)

// Conn is a connection to a server. One goroutine may read while another writes.
type Conn struct {
	net.Conn
	in   *bufio.Reader
	body []byte // of the last response
}

// Dial connects to addr.
func Dial(addr string) (*Conn, error) {
	c, err := net.Dial("tcp", strings.TrimPrefix(addr, overTLS))
	if err != nil {
		return nil, err
	}
	return NewConn(Secure(addr, c)), nil
}

// NewConn returns a Conn that owns c.
func NewConn(c net.Conn) *Conn { return &Conn{Conn: c, in: bufio.NewReaderSize(c, 64<<10)} }

// ReadFrame reads one frame, reusing buf if it is large enough, and returns its body. Unlike wire.ReadFrame, it trusts
// the size prefix and so never copies a frame.
func ReadFrame(r io.Reader, buf []byte) ([]byte, error) {
	var size [4]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return buf, err
	}
	n := int(binary.BigEndian.Uint32(size[:]))
	buf = slices.Grow(buf[:0], n)[:n]
	_, err := io.ReadFull(r, buf)
	return buf, err
}

// Frame reads the next frame and returns its body, which is valid until the next read.
func (c *Conn) Frame() (_ []byte, err error) {
	c.body, err = ReadFrame(c.in, c.body)
	return c.body, err
}

// receive decodes the next response. resp refers to the read buffer until the next read.
func (c *Conn) receive(resp wire.Message, version int16) error {
	body, err := c.Frame()
	if err == nil {
		_, body, err = wire.DecodeResponseHeader(body, resp.Key(), version)
	}
	if err != nil {
		return err
	}
	return wire.Decode(resp, version, body)
}

func appendRequest(dst []byte, m wire.Message, version int16) []byte {
	return wire.AppendRequestFrame(dst, wire.RequestHeader{Version: version, ClientID: "bench", HasClientID: true}, m)
}

// call sends a request on a connection of its own, and then has check judge the response. An error starts with what.
func call(what, addr string, req, resp wire.Message, version int16, check func() error) error {
	c, err := Dial(addr)
	if err == nil {
		defer func() { _ = c.Close() }()           // the response was read, or the call has failed
		const timeout = 3 * time.Minute            // only ends a hang
		_ = c.SetDeadline(time.Now().Add(timeout)) // after an error, the write fails too
		_, err = c.Write(appendRequest(nil, req, version))
	}
	if err == nil {
		err = c.receive(resp, version)
	}
	if err == nil {
		err = check()
	}
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// codeError returns nil if a response's error code reports success.
func codeError(code wire.ErrorCode) error {
	if code == wire.CodeNone {
		return nil
	}
	return fmt.Errorf("%v", code)
}

// Topic describes a topic to create.
type Topic struct {
	Name       string
	Partitions int
	Settings   []string // as name=value
	Replicas   []int32  // the brokers of each partition, leader first; if nil, the cluster chooses them

	ReplicationFactor int16 // without Replicas; 0 means 1
}

// CreateTopic creates a topic. Kafka responds before the partitions have leaders: see CheckLeader.
func CreateTopic(addr string, t Topic) error {
	topic := wire.CreateTopicsRequestTopic{Name: t.Name, NumPartitions: int32(t.Partitions), ReplicationFactor: max(t.ReplicationFactor, 1)}
	if t.Replicas != nil {
		topic.NumPartitions, topic.ReplicationFactor = -1, -1
		for p := range int32(t.Partitions) {
			topic.Assignments = append(topic.Assignments, wire.CreateTopicsRequestAssignment{PartitionIndex: p, BrokerIDs: t.Replicas})
		}
	}
	for _, s := range t.Settings {
		name, value, _ := strings.Cut(s, "=")
		topic.Configs = append(topic.Configs, wire.CreateTopicsRequestConfig{Name: name, Value: &value})
	}
	var resp wire.CreateTopicsResponse
	req := &wire.CreateTopicsRequest{TimeoutMs: 30_000, Topics: []wire.CreateTopicsRequestTopic{topic}}
	return call("create topic "+t.Name, addr, req, &resp, 5, func() error { return codeError(resp.Topics[0].ErrorCode) })
}

// CheckLeader returns an error unless the broker leads all partitions of a new topic.
func CheckLeader(addr string, t Topic) error {
	c := NewConsumer(t.Name, 0, t.Partitions, 1)
	c.req.MaxWaitMs = 0
	return call("topic "+t.Name, addr, &c.req, &c.resp, fetchVersion, func() error {
		_, err := c.advance()
		return err
	})
}

// DeleteTopic deletes a topic.
func DeleteTopic(addr, name string) error {
	var resp wire.DeleteTopicsResponse
	req := &wire.DeleteTopicsRequest{TimeoutMs: 30_000, TopicNames: []string{name}}
	return call("delete topic "+name, addr, req, &resp, 4, func() error { return codeError(resp.Topics[0].ErrorCode) })
}
