package group

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// The consumer protocol that clients embed in the classic protocol's opaque metadata. The coordinator parses it only to
// learn a group's subscriptions and to upgrade members. Source: Kafka's ConsumerProtocolSubscription and
// ConsumerProtocolAssignment, versions 0 to 3; later versions only append fields.
//
//	subscription  version i16 | topics [s] | userData bytes | from 1: owned [topic s | partitions [i32]] |
//	              from 2: generation i32 | from 3: rack s
//	assignment    version i16 | [topic s | partitions [i32]] | userData bytes
//
// s is a string with an i16 length, [x] an array with an i32 count, and bytes has an i32 length (-1 is null).

// ConsumerType is the protocol type of consumers. The metadata of other types (connect, sr) is opaque.
const ConsumerType = "consumer"

// errEmbedded is wrapped by all errors about malformed consumer metadata.
var errEmbedded = errors.New("malformed consumer metadata")

// subscription is a consumer's parsed JoinGroup metadata.
type subscription struct {
	topics     []string
	owned      []TopicPartition
	generation Generation // NoGeneration if absent
	rack       string
}

// reader consumes fields from b. After a short read, all fields are zero.
type reader struct {
	b     []byte
	short bool
}

func (d *reader) take(n int) []byte {
	if d.short || n < 0 || n > len(d.b) {
		d.short = true
		return make([]byte, 8)[:max(min(n, 8), 0)]
	}
	p := d.b[:n]
	d.b = d.b[n:]
	return p
}

func (d *reader) i16() int16     { return int16(binary.BigEndian.Uint16(d.take(2))) }
func (d *reader) i32() int32     { return int32(binary.BigEndian.Uint32(d.take(4))) }
func (d *reader) string() string { return string(d.take(int(d.i16()))) }

// count reads the length of an array whose elements take at least minSize bytes.
func (d *reader) count(minSize int) int {
	n := int(d.i32())
	if n < 0 {
		n = 0
	}
	if n > len(d.b)/minSize {
		d.short = true
		return 0
	}
	return n
}

func (d *reader) skipBytes() {
	if n := d.i32(); n > 0 {
		d.take(int(n))
	}
}

func (d *reader) partitions() (out []TopicPartition) {
	for range d.count(6) {
		topic := d.string()
		for range d.count(4) {
			out = append(out, TopicPartition{topic, d.i32()})
		}
	}
	return out
}

// parseSubscription parses a member's metadata. Errors: errEmbedded.
func parseSubscription(b []byte) (s subscription, err error) {
	d := reader{b: b}
	version := d.i16()
	for range d.count(2) {
		s.topics = append(s.topics, d.string())
	}
	d.skipBytes()
	s.generation = NoGeneration
	if version >= 1 {
		s.owned = d.partitions()
	}
	if version >= 2 {
		s.generation = Generation(d.i32())
	}
	if version >= 3 {
		if n := d.i16(); n > 0 {
			s.rack = string(d.take(int(n)))
		}
	}
	if d.short || version < 0 {
		return subscription{}, fmt.Errorf("%w: a subscription of %d bytes, version %d", errEmbedded, len(b), version)
	}
	return s, nil
}

// parseAssignment parses a member's assignment; empty input is an empty assignment. Errors: errEmbedded.
func parseAssignment(b []byte) ([]TopicPartition, error) {
	if len(b) == 0 {
		return nil, nil
	}
	d := reader{b: b}
	version := d.i16()
	all := d.partitions()
	if d.short || version < 0 {
		return nil, fmt.Errorf("%w: an assignment of %d bytes, version %d", errEmbedded, len(b), version)
	}
	return all, nil
}
