package transport

import (
	"encoding/binary"
	"net"
	"strconv"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/quorum"
)

// Target is a broker to connect to. The zero value is a broker whose address is unknown.
type Target struct {
	Address string        // of its inter-broker listener
	Member  quorum.Member // its identity; 0 accepts any broker, as bootstrapping must
}

// TargetOf returns the target of a registered broker, or the zero Target if b is nil or has no inter-broker listener.
func TargetOf(b *meta.Broker) Target {
	if b == nil {
		return Target{}
	}
	e := b.Endpoint(b.PeerListener)
	if e == nil {
		return Target{}
	}
	return Target{Address: net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))), Member: MemberOf(b.Directory)}
}

// MemberOf returns the Raft ID of a data directory. It is never 0 and has the top bit clear: raft reserves both.
func MemberOf(directory meta.UUID) quorum.Member {
	return quorum.Member(binary.BigEndian.Uint64(directory[:])>>1 | 1)
}

// BrokerOf returns the registered broker with a Raft ID, or nil.
func BrokerOf(i *meta.Image, m quorum.Member) *meta.Broker {
	for _, b := range i.Registered {
		if MemberOf(b.Directory) == m {
			return b
		}
	}
	return nil
}
