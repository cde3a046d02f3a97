package main

import (
	"encoding/binary"
	"fmt"
	"io"
	"time"

	"github.com/streambus/streambus/wire"
)

// Per-connection limits.
const (
	defaultMaxFrame = 100 << 20 // Kafka's default socket.request.max.bytes
	maxPending      = 10_000    // requests awaiting a response
	maxIdleBuffer   = 1 << 20   // a larger buffer is released when it is empty
	minFrame        = 4         // the smallest frame is a correlation ID
)

// event is a request, a response or a problem.
type event struct {
	At          time.Time // zero if unknown
	Conn        int
	From, To    string
	Kind        string // request, response, broken, lost, unanswered
	Key         wire.Key
	Version     int16
	Correlation int32
	ClientID    *string
	Bytes       int
	Took        time.Duration // for a response, the time since its request; 0 if unknown
	Fields      wire.Message  // nil if decoding failed
	Problem     string
	Note        string // informational
}

// pendingRequest is a request that awaits its response.
type pendingRequest struct {
	key     wire.Key
	version int16
	at      time.Time
	known   bool // package wire supports this key and version
}

// conversation decodes one connection. It is not safe for concurrent use.
type conversation struct {
	id             int
	client, server string
	limit          int
	emit           func(event) error
	pending        map[int32]pendingRequest
	order          []int32 // keys of pending, oldest first; may contain stale entries
	sides          [2]framer
}

func newConversation(id int, client, server string, limit int, emit func(event) error) *conversation {
	return &conversation{id: id, client: client, server: server, limit: limit, emit: emit, pending: map[int32]pendingRequest{}}
}

// framer splits one direction into frames.
type framer struct {
	buf  []byte
	lost bool // out of sync: skip chunks until one looks like the start of a frame
	skip int64
}

// feed processes the next data, which follows a gap of lost bytes. It buffers only bytes that have arrived, up to the
// frame size limit.
func (c *conversation) feed(at time.Time, fromClient bool, lost int64, data []byte) error {
	f := c.side(fromClient)
	if lost > 0 {
		if err := c.emitProblem(at, fromClient, "lost", fmt.Sprintf("%d bytes are missing from the capture", lost), len(f.buf)); err != nil {
			return err
		}
		f.buf, f.lost = nil, true
	}
	if f.lost && len(data) > 0 {
		if !c.plausible(fromClient, data) {
			f.skip += int64(len(data))
			return nil
		}
		f.lost, f.skip = false, 0
	}
	f.buf = append(f.buf, data...)
	rest := f.buf
	for {
		frame, remaining, err := c.nextFrame(rest)
		if err != nil {
			n := len(rest)
			f.buf, f.lost = nil, true
			return c.emitProblem(at, fromClient, "broken", err.Error(), n)
		}
		if frame == nil {
			break
		}
		if err := c.frame(at, fromClient, frame); err != nil {
			return err
		}
		rest = remaining
	}
	if len(rest) == 0 && cap(f.buf) > maxIdleBuffer {
		f.buf = nil
	} else if len(rest) < len(f.buf) { // move the unconsumed bytes to the front
		f.buf = f.buf[:copy(f.buf, rest)]
	}
	return nil
}

// nextFrame returns the first frame of b without its size prefix, or nil if it is incomplete.
func (c *conversation) nextFrame(b []byte) (frame, rest []byte, err error) {
	if len(b) < wire.SizePrefixBytes {
		return nil, b, nil
	}
	size := int(int32(binary.BigEndian.Uint32(b)))
	if size < minFrame || size > c.limit {
		return nil, nil, fmt.Errorf("invalid frame size %d (want 4 to %d, see --max-frame): the traffic is not plaintext Kafka", size, c.limit)
	}
	if b = b[wire.SizePrefixBytes:]; len(b) < size {
		return nil, nil, nil
	}
	return b[:size:size], b[size:], nil
}

func (c *conversation) side(fromClient bool) *framer {
	if fromClient {
		return &c.sides[0]
	}
	return &c.sides[1]
}

// plausible reports whether data could be the start of a frame.
func (c *conversation) plausible(fromClient bool, data []byte) bool {
	if len(data) < 12 {
		return false
	}
	if size := int(int32(binary.BigEndian.Uint32(data))); size < minFrame || size > c.limit {
		return false
	}
	if fromClient {
		return wire.Supported(wire.Key(binary.BigEndian.Uint16(data[4:])), int16(binary.BigEndian.Uint16(data[6:]))) == nil
	}
	_, known := c.pending[int32(binary.BigEndian.Uint32(data[4:]))]
	return known
}

func (c *conversation) frame(at time.Time, fromClient bool, frame []byte) error {
	if fromClient {
		return c.request(at, frame)
	}
	return c.response(at, frame)
}

func (c *conversation) request(at time.Time, frame []byte) error {
	h, body, err := wire.DecodeRequestHeader(frame)
	e := event{At: at, Conn: c.id, From: c.client, To: c.server, Kind: "request", Key: h.Key, Version: h.Version,
		Correlation: h.CorrelationID, Bytes: len(frame)}
	if h.HasClientID {
		e.ClientID = &h.ClientID
	}
	expectsResponse := true
	if err == nil {
		m := wire.NewRequest(h.Key)
		if e.Problem, err = decode(m, h.Version, body); err == nil {
			e.Fields = m
			if p, ok := m.(*wire.ProduceRequest); ok && p.Acks == 0 {
				expectsResponse = false
			}
		}
	}
	if isNewerAPIVersions(h) {
		e.Note = "newer than wiredump supports; a broker that does not support it responds in version 0"
	} else if err != nil {
		e.Problem = err.Error()
	}
	if expectsResponse {
		c.expect(h, at)
	}
	return c.emit(e)
}

// isNewerAPIVersions reports whether h is an ApiVersions request in a version newer than ours, which is normal in
// version negotiation.
func isNewerAPIVersions(h wire.RequestHeader) bool {
	return h.Key == wire.KeyAPIVersions && h.Version > newestAPIVersions()
}

func newestAPIVersions() int16 {
	for _, r := range wire.Codecs() {
		if r.Key == wire.KeyAPIVersions {
			return r.Max
		}
	}
	return 0
}

// expect tracks a request until its response arrives. At the limit it evicts the oldest request.
func (c *conversation) expect(h wire.RequestHeader, at time.Time) {
	for len(c.pending) >= maxPending || len(c.order) >= 2*maxPending {
		delete(c.pending, c.order[0])
		c.order = c.order[1:]
	}
	if _, again := c.pending[h.CorrelationID]; !again {
		c.order = append(c.order, h.CorrelationID)
	}
	c.pending[h.CorrelationID] = pendingRequest{h.Key, h.Version, at, wire.Supported(h.Key, h.Version) == nil}
}

func (c *conversation) response(at time.Time, frame []byte) error {
	id := int32(binary.BigEndian.Uint32(frame))
	e := event{At: at, Conn: c.id, From: c.server, To: c.client, Kind: "response", Key: -1, Correlation: id, Bytes: len(frame)}
	q, ok := c.pending[id]
	delete(c.pending, id)
	for len(c.order) > 0 { // drop completed requests from the front
		if _, due := c.pending[c.order[0]]; due {
			break
		}
		c.order = c.order[1:]
	}
	if !ok {
		e.Problem = "no matching request"
		return c.emit(e)
	}
	e.Key, e.Version = q.key, q.version
	if !at.IsZero() && !q.at.IsZero() {
		e.Took = at.Sub(q.at)
	}
	if q.key == wire.KeyAPIVersions {
		e.Version, e.Fields, e.Problem = decodeAPIVersions(q.version, frame)
		return c.emit(e)
	}
	if !q.known {
		e.Problem = fmt.Sprintf("no codec for %s %d", q.key, q.version)
		return c.emit(e)
	}
	e.Fields, e.Problem = decodeResponse(e.Key, e.Version, frame)
	return c.emit(e)
}

// decodeAPIVersions decodes an ApiVersions response in the requested version, capped at the newest known. It falls back
// to version 0, which brokers use to reject a version.
func decodeAPIVersions(asked int16, frame []byte) (version int16, m wire.Message, problem string) {
	version = min(asked, newestAPIVersions())
	if m, problem = decodeResponse(wire.KeyAPIVersions, version, frame); m == nil {
		if old, oldProblem := decodeResponse(wire.KeyAPIVersions, 0, frame); old != nil {
			return 0, old, oldProblem
		}
	}
	return version, m, problem
}

// decodeResponse returns the decoded response, or nil and the reason.
func decodeResponse(k wire.Key, version int16, frame []byte) (m wire.Message, problem string) {
	_, body, err := wire.DecodeResponseHeader(frame, k, version)
	if err == nil {
		m = wire.NewResponse(k)
		problem, err = decode(m, version, body)
	}
	if err != nil {
		return nil, err.Error()
	}
	return m, problem
}

// decode decodes a message and reports trailing bytes, which brokers ignore, as a problem.
func decode(m wire.Message, version int16, body []byte) (problem string, err error) {
	left, err := wire.DecodePrefix(m, version, body)
	if err == nil && left > 0 {
		problem = fmt.Sprintf("%d trailing bytes", left)
	}
	return problem, err
}

// end reports incomplete frames, skipped bytes and unanswered requests.
func (c *conversation) end(at time.Time) error {
	for _, fromClient := range []bool{true, false} {
		f := c.side(fromClient)
		if len(f.buf) > 0 {
			if err := c.emitProblem(at, fromClient, "broken",
				io.ErrUnexpectedEOF.Error()+": the connection or capture ends inside a frame", len(f.buf)); err != nil {
				return err
			}
		}
		if f.skip > 0 {
			if err := c.emitProblem(at, fromClient, "lost",
				fmt.Sprintf("skipped %d bytes while looking for a frame boundary", f.skip), 0); err != nil {
				return err
			}
		}
	}
	if len(c.pending) > 0 {
		return c.emitProblem(at, false, "unanswered", fmt.Sprintf("%d requests have no response", len(c.pending)), 0)
	}
	return nil
}

func (c *conversation) emitProblem(at time.Time, fromClient bool, kind, problem string, n int) error {
	e := event{At: at, Conn: c.id, From: c.client, To: c.server, Kind: kind, Key: -1, Bytes: n, Problem: problem}
	if !fromClient {
		e.From, e.To = c.server, c.client
	}
	return c.emit(e)
}
