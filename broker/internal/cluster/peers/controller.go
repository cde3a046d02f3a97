package peers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/internal/sleep"
	"github.com/streambus/streambus/wire"
)

// ErrNoController means that no broker is known to lead the quorum.
var ErrNoController = errors.New("the metadata quorum has no known leader")

// ControllerID returns the broker that leads the quorum, or meta.NoBroker. Raft never tells a learner that the leader
// is lost, so a leader counts only while it is in contact.
func (p *Peers) ControllerID() int32 {
	q := p.Quorum()
	if q == nil || p.CutOff() {
		return meta.NoBroker
	}
	if b := transport.BrokerOf(p.o.Store.Image(), q.State().Leader); b != nil {
		return b.ID
	}
	return meta.NoBroker
}

// CutOff reports whether this broker has had no contact with a controller for a session timeout, so that its metadata
// may be stale.
func (p *Peers) CutOff() bool {
	return !p.o.Store.IsController() && time.Since(time.Unix(0, p.lastContact.Load())) > p.o.Session
}

// leader returns the last known leader of the quorum, or the zero Target.
func (p *Peers) leader() transport.Target {
	q := p.Quorum()
	if q == nil {
		return transport.Target{}
	}
	switch m := q.State().Leader; m {
	case 0:
		return transport.Target{}
	case p.Member:
		return transport.Target{Address: p.Address, Member: m}
	default:
		return p.Target(m)
	}
}

// CallController makes an idempotent call to the controller, and retries until ctx ends. Errors: transport.RemoteError,
// meta.ErrNotController with the context's.
func (p *Peers) CallController(ctx context.Context, call int8, request, response rpc.Message) error {
	body, _, err := p.callController(ctx, call, rpc.Encode(request))
	if err != nil {
		return err
	}
	if err := rpc.Decode(body, response); err != nil {
		return fmt.Errorf("decode the controller's response to call %d: %w", call, err)
	}
	return nil
}

// Change is CallController for a call that changes the metadata. It returns when the local metadata has the change.
func (p *Peers) Change(ctx context.Context, call int8, request rpc.Message) error {
	var r rpc.MetadataIndex
	if err := p.CallController(ctx, call, request, &r); err != nil {
		return err
	}
	return p.o.Store.Await(ctx, r.Index)
}

// Forward sends a client's request to the controller, and returns when the local metadata has the change. If ctx ends
// before that, it returns the response together with the context's error. retried reports that an earlier controller
// was lost before it responded, and may have made the change already. Errors without a response: meta.ErrNotController.
func (p *Peers) Forward(ctx context.Context, caller rpc.Caller, request []byte) (response []byte, retried bool, err error) {
	body, retried, err := p.callController(ctx, rpc.CallForward, rpc.EncodeForward(caller, request))
	if err != nil {
		return nil, retried, err
	}
	index, response, ok := rpc.DecodeForwardResult(body)
	if !ok {
		return nil, retried, fmt.Errorf("%w: its response has only %d bytes", meta.ErrNotController, len(body))
	}
	return response, retried, p.o.Store.Await(ctx, index)
}

func (p *Peers) callController(ctx context.Context, call int8, body []byte) (response []byte, retried bool, err error) {
	for {
		response, err := p.tryController(ctx, call, body)
		var remote *transport.RemoteError
		if err == nil || errors.As(err, &remote) && remote.Code != wire.CodeNotController {
			return response, retried, err
		}
		retried = retried || errors.Is(err, transport.ErrNoResponse)
		if sleep.For(ctx, RetryBackoff) != nil {
			return nil, retried, fmt.Errorf("%w: %w: %w", meta.ErrNotController, context.Cause(ctx), err)
		}
	}
}

func (p *Peers) tryController(ctx context.Context, call int8, body []byte) ([]byte, error) {
	if p.o.Store.IsController() {
		return p.o.Local(ctx, call, body)
	}
	to := p.leader()
	if to.Address == "" || p.CutOff() {
		to = cmp.Or(p.discoverLeader(ctx), to)
	}
	if to.Address == "" {
		return nil, ErrNoController
	}
	if call == rpc.CallForward { // the only call that is not idempotent
		return p.pool.CallOnce(ctx, to, p.request(call, body))
	}
	return p.pool.Call(ctx, to, p.request(call, body))
}

// discoverLeader asks all known addresses for the leader, concurrently because any of them may hang. It returns the
// first leader of this cluster that responds itself, or the zero Target.
func (p *Peers) discoverLeader(ctx context.Context) transport.Target {
	addresses := slices.DeleteFunc(p.Addresses(), func(a string) bool { return a == p.Address })
	ctx, cancel := context.WithCancel(ctx)
	found := make(chan transport.Target, len(addresses))
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	for _, address := range addresses {
		wg.Go(func() {
			g, err := p.Greet(ctx, transport.Target{Address: address})
			if err == nil && g.Leader != "" && g.Leader != g.Address {
				g, err = p.Greet(ctx, transport.Target{Address: g.Leader})
			}
			own := p.o.Store.Image().ClusterID
			if err != nil || g.Leader != g.Address || own != (meta.UUID{}) && g.Cluster != own {
				found <- transport.Target{}
				return
			}
			found <- transport.Target{Address: g.Address, Member: transport.MemberOf(g.Directory)}
		})
	}
	for range addresses {
		if leader := <-found; leader.Address != "" {
			return leader
		}
	}
	return transport.Target{}
}

// ProducerIDs gets a block of producer IDs from the controller, for meta.Store.IDsFrom.
func (p *Peers) ProducerIDs(ctx context.Context) (first, end batch.ProducerID, err error) {
	var b rpc.ProducerIDBlock
	err = p.CallController(ctx, rpc.CallProducerIDs, rpc.Empty{}, &b)
	return b.First, b.End, err
}

// LoginSecret returns meta.Image.LoginSecret. The controller creates it on first use.
func (p *Peers) LoginSecret(ctx context.Context) (meta.UUID, error) {
	if i := p.o.Store.Image(); i.LoginSecret != (meta.UUID{}) {
		return i.LoginSecret, nil
	}
	err := p.Change(ctx, rpc.CallLoginSecret, rpc.Empty{})
	return p.o.Store.Image().LoginSecret, err
}

// FirstUsers is meta.Users.FirstUsers on the controller.
func (p *Peers) FirstUsers(ctx context.Context, users []meta.ScramUpsert) (created bool, err error) {
	var r rpc.FirstUsersResult
	if err := p.CallController(ctx, rpc.CallFirstUsers, rpc.FromCredentials(users), &r); err != nil {
		return false, err
	}
	return r.Made, p.o.Store.Await(ctx, r.Index)
}
