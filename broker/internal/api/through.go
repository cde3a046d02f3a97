package api

import (
	"context"
	"encoding/binary"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/wire"
)

// The socket of a data directory leads to one broker, and commands need others, too: who leads a partition, who coordinates a group. So whoever comes by it
// may say whose answers he wants on a connection (wire.Through), and his requests are passed on as they are. A broker that does not know this answers itself.

// leadsOn takes in that a connection is to lead to another broker.
func (c *session) leadsOn(r *request) {
	address, ok := strings.CutPrefix(r.client, wire.Through)
	if !ok || r.key != wire.KeyAPIVersions || r.s.Cluster == nil || r.id.Mechanism != byUnixSocket || r.id.Via != "" {
		return
	}
	for id, b := range r.s.Store.Image().Registered {
		if id != r.s.NodeID && slices.ContainsFunc(b.Endpoints, func(e meta.Endpoint) bool { return net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))) == address }) {
			c.other = &id
		}
	}
}

// passed is a request that another broker answers.
type passed struct {
	caller caller
	frame  *listen.Frame
	to     int32
}

func pass(r *request, to int32) (listen.Pending, error) {
	r.frame.Retain()
	p := &passed{r.caller, r.frame, to}
	if silent(r) { // it is done before the next one is read, as it is here: the client may hang up at once, and then nothing more is asked
		return nil, p.Finish(r.ctx, new(listen.Out))
	}
	return p, nil
}

// silent says whether a request has no answer.
func silent(r *request) bool {
	var req wire.ProduceRequest
	return r.key == wire.KeyProduce && req.Decode(r.version, r.body) == nil && req.Acks == 0
}

func (*passed) Ready() bool { return false }

// Finish implements listen.Pending. Without an answer the connection ends, as if it had been the other broker's.
func (p *passed) Finish(ctx context.Context, o *listen.Out) error {
	defer p.frame.Release()
	answer, err := p.caller.session.s.Cluster.Peers.Proxy(ctx, p.to, p.caller.forwardedBy(), p.frame.Body)
	if err != nil {
		return err
	}
	o.SetBytes(append(binary.BigEndian.AppendUint32(o.Bytes(), uint32(len(answer))), answer...))
	return nil
}
