package cluster

import (
	"encoding/binary"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/peer"
	"github.com/streambus/streambus/broker/internal/peer/rpc"
	"github.com/streambus/streambus/broker/internal/quorum"
	"github.com/streambus/streambus/wire"
)

// MemberOf is the member of the quorum that a data directory is.
func MemberOf(directory meta.UUID) quorum.Member {
	return quorum.Member(binary.BigEndian.Uint64(directory[:])>>1 | 1) // raft keeps the largest numbers for itself, and 0 is nobody
}

// BrokerOf is the broker that a member of the quorum is; nil: none that is registered.
func BrokerOf(i *meta.Image, m quorum.Member) *meta.Broker {
	for _, b := range i.Registered {
		if MemberOf(b.Directory) == m {
			return b
		}
	}
	return nil
}

// wires are the quorum's messages on their way to other members.
type wires struct {
	*ground
	at   string // where the others reach this broker
	self quorum.Member
	gone func(quorum.Member) // nobody listens where that was

	mu      sync.Mutex
	filled  map[quorum.Member]time.Time // when a message was last as large as largest
	lines   map[quorum.Member]*peer.Line
	book    map[quorum.Member]string // where members are, as their messages say
	leading quorum.Member
	closed  bool
}

// largest is more than any packet has, jumbo frames too.
const largest = 9000

// send implements quorum.Options.Send. A link may lose large packets alone: a tunnel on the way has a smaller MTU, and nobody says so. Brokers would hear each
// other there and copy nothing, for as long as that lasts. So one message a second is large: if it is lost, all that come after it wait.
func (w *wires) send(to quorum.Member, message []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return
	}
	if now := time.Now(); now.Sub(w.filled[to]) >= time.Second {
		message, w.filled[to] = quorum.Fill(message, largest), now
	}
	l := w.lines[to]
	if l == nil {
		l = peer.NewLine(w.o.Dialer, func() string { return w.address(to) }, func() { w.gone(to) })
		w.lines[to] = l
	}
	l.Send(&wire.PeerRequest{Call: rpc.CallRaft, Body: rpc.EncodeRaft(w.self, to, w.at, message)})
}

// address is where a member is: it has said so itself, or else the metadata does, which is older.
func (w *wires) address(m quorum.Member) string {
	w.mu.Lock()
	said := w.book[m]
	w.mu.Unlock()
	if said != "" {
		return said
	}
	if b := BrokerOf(w.o.Store.Image(), m); b != nil {
		return addressOf(b)
	}
	return ""
}

// note remembers where a member is.
func (w *wires) note(m quorum.Member, address string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.book[m] = address
}

// leader is where the controller is; "": that is not known.
func (w *wires) leader() string {
	w.mu.Lock()
	m := w.leading
	w.mu.Unlock()
	if m == 0 {
		return ""
	}
	if m == w.self {
		return w.at
	}
	return w.address(m)
}

func (w *wires) led(m quorum.Member) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.leading = m
}

func (w *wires) close() {
	w.mu.Lock()
	w.closed = true
	lines := w.lines
	w.mu.Unlock()
	for _, l := range lines {
		l.Close()
	}
}
