package api

import (
	"context"
	"encoding/binary"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// A data directory's Unix socket reaches one broker, but commands also need others, such as a partition's leader or a
// group's coordinator. So a client of the socket may name a target broker for its connection (wire.Through), and its
// requests are proxied unchanged. An older broker ignores this and responds itself. The console's in-process
// connections do the same.

// selectProxyTarget sets the connection's target broker, if the request names one.
func (c *session) selectProxyTarget(r *request) {
	address, ok := strings.CutPrefix(r.client, wire.Through)
	local := r.id.Mechanism == byUnixSocket || r.id.Listener == WebListener
	if !ok || r.key != wire.KeyAPIVersions || !local || r.id.Via != "" {
		return
	}
	for id, b := range r.s.Store.Image().Registered {
		if id != r.s.NodeID && slices.ContainsFunc(b.Endpoints,
			func(e meta.Endpoint) bool { return net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))) == address }) {
			c.proxyTo = &id
		}
	}
}

// proxiedRequest is a request that another broker handles.
type proxiedRequest struct {
	caller caller
	buffer *listen.RequestBuffer
	to     int32
	send   func(context.Context, int32, rpc.Caller, []byte) ([]byte, error)
}

// proxy passes a request to another broker. The request is sent when its response is awaited.
func proxy(r *request, to int32) (listen.Pending, error) {
	r.buffer.Retain()
	peers := r.s.Cluster.Peers
	p := &proxiedRequest{r.caller, r.buffer, to, peers.Proxy}
	if table[r.key].forwarding.pooled {
		p.send = peers.ProxyIdempotent
	}
	// A request without a response finishes before the next read, as a local append would, because the client may
	// disconnect at once.
	if hasNoResponse(r) {
		p.send = peers.ProxyUnacknowledged
		return nil, p.Finish(r.ctx, new(listen.Out))
	}
	return p, nil
}

// hasNoResponse reports whether the request is a produce with acks=0.
func hasNoResponse(r *request) bool {
	var req wire.ProduceRequest
	return r.key == wire.KeyProduce && req.Decode(r.version, r.body) == nil && req.Acks == 0
}

func (*proxiedRequest) Ready() bool { return false }

// Finish implements listen.Pending. A failure closes the connection, as if it had been to the target broker.
func (p *proxiedRequest) Finish(ctx context.Context, o *listen.Out) error {
	defer p.buffer.Release()
	resp, err := p.send(ctx, p.to, p.caller.asForwarded(), p.buffer.Body)
	if err != nil {
		return err
	}
	o.SetBytes(append(binary.BigEndian.AppendUint32(o.Bytes(), uint32(len(resp))), resp...))
	return nil
}
