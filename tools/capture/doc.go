// Package capture reassembles the TCP streams in a packet capture. It also writes captures, for a proxy that sees bytes
// but no packets.
//
// It reads only the classic pcap format (written by tcpdump -w; `editcap -F pcap` converts pcapng), with IPv4 or IPv6.
// It ignores IP fragments and checksums. Input is untrusted: every length is checked against the available bytes, each
// direction queues at most MaxPending out-of-order bytes, and at most MaxFlows connections are open at once.
//
//	file    | magic 4 | version 2+2 | zone 4 | accuracy 4 | snap length 4 | link type 4 | packets |
//	packet  | seconds 4 | fraction 4 | captured 4 | length 4 | captured bytes |
//	bytes   | link header, by type | IPv4 20.. or IPv6 40.. | TCP 20.. | payload |
//
// The magic number determines the byte order, and whether the fraction is in µs or ns.
//
// Sources: draft-ietf-opsawg-pcap; RFC 9293 (TCP), 791, 8200; tcpdump.org/linktypes.html.
package capture

import (
	"errors"
	"net/netip"
	"time"
)

// Limits and format constants.
const (
	MaxFlows         = 16 << 10 // concurrent connections
	MaxPending       = 4 << 20  // out-of-order bytes per direction
	maxPackets       = 4096     // out-of-order packets per direction
	maxPacket        = 1 << 20  // captured bytes per packet; tcpdump's limit is 256 KiB
	fileHeaderSize   = 24
	packetHeaderSize = 16
	maxSegment       = 60 << 10  // payload bytes per written packet
	windowSize       = 65535     // in written packets
	portKafka        = 9092      // the default server port
	linkRaw          = 101       // link type of written files: no link header
	snapLength       = 256 << 10 // snap length of written files
)

// ErrFormat reports a file that is not a pcap file, or is corrupt.
var ErrFormat = errors.New("not a pcap file")

// Flow is one TCP connection.
type Flow struct {
	ID     int // 1, 2, … in the order of their first packets
	Client netip.AddrPort
	Server netip.AddrPort
}

// Chunk is the next data in one direction of a connection.
type Chunk struct {
	Flow       *Flow
	At         time.Time // time of the packet that completed it
	FromClient bool
	Lost       int64  // bytes missing from the capture before Data
	Data       []byte // valid only during the callback; empty if End
	End        bool   // the connection or the file has ended
}
