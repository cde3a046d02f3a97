package peers

import (
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/quorum"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/wire"
)

// raftTransport sends Raft messages, on one stream for each member.
type raftTransport struct {
	o    Options
	self quorum.Member

	mu        sync.Mutex
	streams   map[quorum.Member]*transport.Stream
	padded    map[quorum.Member]time.Time // when a message was last padded
	addresses map[quorum.Member]string    // as the members report them
	closed    bool
}

func (t *raftTransport) init(o Options, self quorum.Member) {
	t.o, t.self = o, self
	t.streams = map[quorum.Member]*transport.Stream{}
	t.padded = map[quorum.Member]time.Time{}
	t.addresses = map[quorum.Member]string{}
}

// SendRaft implements quorum.Options.Send. It pads one message a second (see transport.JumboBytes): if the link drops that
// one, all later messages are stuck behind it.
func (p *Peers) SendRaft(to quorum.Member, message []byte) {
	t := &p.transport
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return
	}
	if now := time.Now(); now.Sub(t.padded[to]) >= time.Second {
		message, t.padded[to] = quorum.Pad(message, transport.JumboBytes), now
	}
	s := t.streams[to]
	if s == nil {
		s = transport.NewStream(t.o.Dialer, func() transport.Target { return p.Target(to) }, func() { t.o.OnExit(to) })
		t.streams[to] = s
	}
	s.Send(&wire.PeerRequest{Call: rpc.CallRaft, Body: rpc.EncodeRaft(t.self, to, t.o.Address, message)})
}

// Contact is a Raft message from a registered broker.
type Contact struct {
	Broker   int32
	IsLeader bool // the sender leads the quorum
	IsAck    bool // this broker leads the quorum, and the sender responds to it
}

// ReceiveRaft delivers a Raft message to the quorum, and returns what it proves about its sender. It does not retain
// body.
func (p *Peers) ReceiveRaft(body []byte) (c Contact, ok bool) {
	from, to, address, message, ok := rpc.DecodeRaft(body)
	q := p.Quorum()
	if !ok || to != p.Member || q == nil {
		return c, false
	}
	p.transport.setAddress(from, address)
	s := q.State()
	c = Contact{IsLeader: s.Leader == from, IsAck: s.Leads && quorum.IsResponse(message)}
	if c.IsAck || quorum.FromLeader(message) { // not s.Leader, which a member with a stalled disk forgets
		p.lastContact.Store(time.Now().UnixNano())
	}
	q.Step(slices.Clone(message))
	b := transport.BrokerOf(p.o.Store.Image(), from)
	if b == nil {
		return c, false
	}
	c.Broker = b.ID
	return c, true
}

// Target returns where a member is. The address that it reported itself is newer than the one in the metadata.
func (p *Peers) Target(m quorum.Member) transport.Target {
	t := &p.transport
	t.mu.Lock()
	reported := t.addresses[m]
	t.mu.Unlock()
	if reported != "" {
		return transport.Target{Address: reported, Member: m}
	}
	return transport.TargetOf(transport.BrokerOf(t.o.Store.Image(), m))
}

func (t *raftTransport) setAddress(m quorum.Member, address string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.addresses[m] = address
}

func (t *raftTransport) close() {
	t.mu.Lock()
	t.closed = true
	streams := t.streams
	t.mu.Unlock()
	for _, s := range streams {
		s.Close()
	}
}
