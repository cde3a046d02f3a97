package listen

import "sync/atomic"

// RequestKind says what a client may lose if the server closes its connection. Later kinds have more to lose.
type RequestKind int32

const (
	// Handshake is a request that only sets up the connection.
	Handshake RequestKind = iota
	// ordinary is a request whose kind the Session does not declare.
	ordinary
	// Produce is a produce request. With acks=0 the client never retries it, and otherwise a retry may duplicate the records.
	Produce
)

// Declare sets the kind of a request, unless it has one. A Session calls it in Serve, before the request takes effect.
func (buf *RequestBuffer) Declare(kind RequestKind) {
	if buf.from != nil && kind > buf.from.kind() {
		buf.from.highest.Store(int32(kind))
	}
	buf.from = nil
}

// traffic is the highest kind among a connection's requests. Only the reader changes it.
type traffic struct{ highest atomic.Int32 }

func (t *traffic) kind() RequestKind { return RequestKind(t.highest.Load()) }
