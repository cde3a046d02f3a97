package capture

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// pair identifies a connection regardless of direction. a is the lower address.
type pair struct{ a, b netip.AddrPort }

func pairOf(x, y netip.AddrPort) pair {
	if x.Compare(y) > 0 {
		x, y = y, x
	}
	return pair{x, y}
}

// assembler reassembles TCP streams.
type assembler struct {
	ports []uint16
	emit  func(Chunk) error
	flows map[pair]*flow
	count int
}

// flow is a connection. sides[0] is the client-to-server direction.
type flow struct {
	Flow
	sides [2]side
}

// side is the reassembly state of one direction.
type side struct {
	known   bool   // first and next are valid
	first   uint32 // sequence number of the first byte
	next    uint32 // next expected sequence number
	closed  bool   // FIN was seen
	queue   []span
	pending int // payload bytes in queue
}

// span is a segment's data at its sequence number. payload is shorter than size if the capture truncated the packet.
type span struct {
	seq     uint32
	payload []byte
	size    int
}

// segment processes the next packet.
func (a *assembler) segment(at time.Time, s segment) error {
	key := pairOf(s.from, s.to)
	f := a.flows[key]
	// not a retransmission: the ports are being reused
	if f != nil && s.syn && !s.ack && f.sides[0].known && f.sides[0].first != s.seq+1 {
		if err := a.end(at, key, f); err != nil {
			return err
		}
		f = nil
	}
	if f == nil {
		if s.rst || s.size == 0 && !s.syn {
			return nil // a trailing packet of a closed connection
		}
		if len(a.flows) >= MaxFlows {
			return fmt.Errorf("more than %d concurrent connections: narrow the capture, for example with tcpdump 'port 9092'", MaxFlows)
		}
		a.count++
		f = a.begin(s)
		a.flows[key] = f
	}
	which := 0
	if s.from != f.Client {
		which = 1
	}
	d := &f.sides[which]
	if s.syn {
		if !d.known {
			d.known, d.first, d.next = true, s.seq+1, s.seq+1
		}
		return nil
	}
	if err := a.receive(at, f, which, span{s.seq, s.payload, s.size}); err != nil {
		return err
	}
	d.closed = d.closed || s.fin
	if s.rst || f.sides[0].closed && f.sides[1].closed {
		return a.end(at, key, f)
	}
	return nil
}

// begin creates a flow. The client is the sender of the SYN, else the side without a server port, else the side with
// the higher port.
func (a *assembler) begin(s segment) *flow {
	fromClient := s.from.Port() > s.to.Port()
	switch {
	case s.syn:
		fromClient = !s.ack
	case slices.Contains(a.ports, s.to.Port()):
		fromClient = true
	case slices.Contains(a.ports, s.from.Port()):
		fromClient = false
	}
	f := &flow{Flow: Flow{ID: a.count, Client: s.from, Server: s.to}}
	if !fromClient {
		f.Client, f.Server = s.to, s.from
	}
	return f
}

// receive emits in-order data and queues out-of-order data.
func (a *assembler) receive(at time.Time, f *flow, which int, e span) error {
	d := &f.sides[which]
	if e.size == 0 {
		return nil
	}
	if !d.known { // the capture started mid-connection
		d.known, d.first, d.next = true, e.seq, e.seq
	}
	if int32(e.seq-d.next) > 0 {
		e.payload = bytes.Clone(e.payload)
		i := len(d.queue) // usually the last position
		for i > 0 && int32(d.queue[i-1].seq-e.seq) > 0 {
			i--
		}
		d.queue = slices.Insert(d.queue, i, e)
		d.pending += len(e.payload)
	} else if err := a.deliver(at, f, which, e, 0); err != nil {
		return err
	}
	return a.drain(at, f, which, d.pending > MaxPending || len(d.queue) > maxPackets)
}

// drain emits the queued segments that are now in order. With force, it skips over gaps.
func (a *assembler) drain(at time.Time, f *flow, which int, force bool) error {
	d := &f.sides[which]
	for len(d.queue) > 0 {
		e := d.queue[0]
		lost := int64(0)
		if gap := int32(e.seq - d.next); gap > 0 {
			if !force {
				return nil
			}
			lost, d.next = int64(gap), e.seq
		}
		d.queue, d.pending = d.queue[1:], d.pending-len(e.payload)
		if err := a.deliver(at, f, which, e, lost); err != nil {
			return err
		}
	}
	d.queue = nil
	return nil
}

// deliver emits a segment that starts at or before the next expected byte.
func (a *assembler) deliver(at time.Time, f *flow, which int, e span, lost int64) error {
	d := &f.sides[which]
	old := int(d.next - e.seq) // retransmitted bytes
	if old >= e.size {
		return nil
	}
	d.next = e.seq + uint32(e.size)
	data := e.payload[min(old, len(e.payload)):]
	if len(data) > 0 || lost > 0 {
		if err := a.emit(Chunk{Flow: &f.Flow, At: at, FromClient: which == 0, Lost: lost, Data: data}); err != nil {
			return err
		}
	}
	if cut := e.size - max(old, len(e.payload)); cut > 0 { // the capture truncated the packet
		return a.emit(Chunk{Flow: &f.Flow, At: at, FromClient: which == 0, Lost: int64(cut)})
	}
	return nil
}

func (a *assembler) end(at time.Time, key pair, f *flow) error {
	delete(a.flows, key)
	for which := range f.sides {
		if err := a.drain(at, f, which, true); err != nil {
			return err
		}
	}
	return a.emit(Chunk{Flow: &f.Flow, At: at, End: true})
}

// finish ends all connections, oldest first.
func (a *assembler) finish() error {
	var left []*flow
	for _, f := range a.flows {
		left = append(left, f)
	}
	slices.SortFunc(left, func(x, y *flow) int { return x.ID - y.ID })
	for _, f := range left {
		if err := a.end(time.Time{}, pairOf(f.Client, f.Server), f); err != nil {
			return err
		}
	}
	return nil
}
